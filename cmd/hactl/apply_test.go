package main

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
)

func TestApplyStopsAtAMasterThatIsDown(t *testing.T) {
	d := newDesk(t, "exit 1")
	t.Setenv("REMOTE_DOWN", "h1 h2 h3")
	for _, flag := range []string{"--dry-run", "--yes"} {
		out, err := d.run(t.Context(), "", "apply", "-f", "prod.yaml", "-o", "json", flag)
		if exitcode.Of(err) != exitcode.Unreachable || !strings.Contains(out, "ssh h2; if it is down, go on without it: --without m2") {
			t.Errorf("%s: exit code %d: %v\n%s", flag, exitcode.Of(err), err, out)
		}
	}
}
