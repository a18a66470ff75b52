package exitcode

import (
	"fmt"
	"strings"
	"testing"
)

func TestAnErrorSurvivesJSON(t *testing.T) {
	var b strings.Builder
	PrintJSON(&b, fmt.Errorf("save: %w", Errorf(Refused, "busy\ntry: no hint").WithHint("ls > x").WithReason(BackupBusy)))
	const want = `{"error":{"code":3,"reason":"backup-busy","message":"save: busy\ntry: no hint","hint":"ls > x"}}` + "\n"
	if b.String() != want {
		t.Errorf("printed %q, want %q", b.String(), want)
	}
	got := Parse(Refused, []byte("progress\n{\"level\":\"WARN\"}\n"+want+"Connection closed\n"))
	if got.Code != Refused || ReasonOf(got) != BackupBusy || got.Hint != "ls > x" || got.Error() != "save: busy\ntry: no hint" {
		t.Errorf("read %+v", *got)
	}
}

func TestTextIsNotInterpreted(t *testing.T) {
	for _, stderr := range []string{
		"hactl: another backup is in progress\ntry: hactl backup ls",    // an older release
		"Failed to connect to bus",                                      // systemd-run
		`{"error":{"code":3,"reason":"backup-busy","message":"other"}}`, // not how this process ended
	} {
		if got := Parse(Failed, []byte(stderr+"\n")); got.Code != Failed || got.Error() != stderr || got.Reason != "" || got.Hint != "" {
			t.Errorf("%q became %+v", stderr, *got)
		}
	}
}
