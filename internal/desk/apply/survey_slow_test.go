package apply

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestAWorkerIsNotJoinedAgainForASlowAPI(t *testing.T) {
	const slow, stopped = `{"code": "front-door", "text": "no answer: context deadline exceeded"}`, `{"code": "process-not-active"}`
	for name, c := range map[string]struct {
		reasons, balancer string
		current           bool
	}{
		"healthy":                {"", "false", true},
		"slow":                   {slow, "true", true},
		"no master is reached":   {slow, "false", false},
		"another CA":             {`{"code": "front-door", "text": "x509: unknown authority"}`, "true", false},
		"slow, and a unit stops": {slow + "," + stopped, "true", false},
	} {
		dir := t.TempDir()
		for _, file := range [][2]string{
			{"hactl", "#!/bin/sh\n[ $1 != lb ] || exec " + c.balancer + "\necho \"{\\\"reasons\\\": [$REASONS]}\"; [ -z \"$REASONS\" ]"},
			{"systemctl", "#!/bin/sh\n"}, {"worker.json", `{"node": "w1"}`},
		} {
			if err := os.WriteFile(filepath.Join(dir, file[0]), []byte(file[1]), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		args := shell("survey", dir)
		args[2] = strings.Replace(args[2], "state=/var/lib/hactl", "state="+dir, 1)
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "REASONS=" + c.reasons}
		out, _ := cmd.Output() // an incomplete one is refused
		if f, err := parseSurvey(out); err != nil || f.Current != c.current {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}
