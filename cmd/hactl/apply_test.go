package main

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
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

func TestApplyWarnsOfForceFromTheEnvironment(t *testing.T) {
	d := newDesk(t, "exit 1")
	t.Setenv("REMOTE_DOWN", "h1 h2 h3")
	t.Setenv("HACTL_FORCE", "true")
	if _, stderr, _ := d.runWithStderr(t.Context(), "", "apply", "-f", "prod.yaml"); !strings.Contains(stderr, "HACTL_FORCE is set") {
		t.Error(stderr)
	}
}

func TestValidateReadsTheDropInsThatApplyReads(t *testing.T) {
	d := newDesk(t, "exit 1")
	if err := atomicfile.MkdirWrite("prod.yaml.d/typo.yaml", []byte("bogus: 1\n"), 0o644, 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := d.run(t.Context(), "", "config", "validate", "-f", "prod.yaml"); err == nil || !strings.Contains(err.Error(), "typo.yaml") {
		t.Errorf("%v\n%s", err, out)
	}
}
