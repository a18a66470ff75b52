// Package mountstest lets a test mount file systems, without root and unseen by the machine.
package mountstest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
)

const insideEnv = "HACTL_TEST_OWN_MOUNTS"

// Inside reports whether the top-level test t has a mount namespace of its own. If not, Inside has
// run the test in one, and the caller returns.
func Inside(t *testing.T) bool {
	t.Helper()
	if os.Getenv(insideEnv) != "" {
		return true
	}
	cmd := exec.CommandContext(t.Context(), "unshare", "--user", "--map-root-user", "--mount", os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), insideEnv+"=1")
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("%v\n%s", err, out)
	}
	return false
}

// Volume mounts a new directory with one file at dir, until the test ends. It returns a path of
// that file that does not lead through dir.
func Volume(t *testing.T, dir string) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "data")
	must.Do(t, os.WriteFile(file, []byte("precious"), 0o600))
	must.Do(t, os.MkdirAll(dir, 0o700))
	must.Do(t, unix.Mount(filepath.Dir(file), dir, "", unix.MS_BIND, ""))
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }) // the test may have done so
	return file
}
