package systemd

import "testing"

func TestLastError(t *testing.T) {
	const exited = "a.service: Main process exited, code=exited, status=1/FAILURE\na.service: Failed with result 'exit-code'.\nStarted a.\n"
	for journal, want := range map[string]string{
		exited + exited: "",
		"no such file\n" + exited + "version 1\n":      "no such file",
		"hactl: no key\ntry: hactl cert\n" + exited:    "hactl: no key",
		"a.service: Failed at step EXEC: x\n" + exited: "Failed at step EXEC: x",
	} {
		if got := lastError(journal, "a.service"); got != want {
			t.Errorf("%q: got %q, want %q", journal, got, want)
		}
	}
}
