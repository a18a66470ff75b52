package restic

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// The stand-in fails as restic does, from 0.17.1 on, when it may not set or remove a label, and as 0.12 does on a newer repository.
func TestARestoreFitsTheRelease(t *testing.T) {
	const labels = `echo 'ignoring error for /data/x: xattr.LSet data/x security.selinux: operation not permitted' >&2; exit 1`
	for version, c := range map[string]struct{ restore, want string }{
		"0.12.1": {"echo 'Fatal: config cannot be loaded: unsupported repository version' >&2; exit 1", "this node has restic 0.12"},
		"0.14.0": {`case "$*" in *xattr*) exit 1; esac`, "<nil>"},
		"0.17.3": {labels, "needs restic 0.18 or later"},
		"0.18.1": {`case "$*" in *--include-xattr*) exit; esac; ` + labels, "<nil>"},
		"1.0.0":  {`case "$*" in *--include-xattr*) exit; esac; ` + labels, "<nil>"},
	} {
		t.Run(version, func(t *testing.T) {
			dir := t.TempDir()
			script := fmt.Sprintf("#!/bin/sh\n[ $1 != version ] || exec echo restic %s compiled with go1.25.1 on linux/amd64\n%s\n", version, c.restore)
			must.Do(t, os.WriteFile(dir+"/restic", []byte(script), 0o755))
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			if err := (Repository{Dir: dir}).Restore(t.Context(), Snapshot{ID: "1"}, dir); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}
