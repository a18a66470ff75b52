package steps

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
)

// A lock is free as soon as it is released, even if a program that was just being started has a
// copy of the open file.
func TestLocksAreReleasedAtOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	unlock, err := Lock(dir)
	must.Do(t, err)
	if again, err := Lock(dir); err == nil {
		again()
		t.Error("locked twice")
	}
	defer unix.Close(copyOf(t, filepath.Join(dir, LockFile)))
	unlock()
	if unlock, err = Lock(dir); err != nil {
		t.Fatalf("still locked: %v", err)
	}
	unlock()
}

// A command that starts while an upgrade looks whether one runs is not refused.
func TestAGlimpseAtTheLockRefusesNobody(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	unlock, err := Lock(dir)
	must.Do(t, err)
	time.AfterFunc(lockWait/20, unlock)
	if unlock, err = Lock(dir); err != nil {
		t.Fatalf("refused: %v", err)
	}
	unlock()
}

// copyOf duplicates this process's descriptor of an open file, as a fork does.
func copyOf(t *testing.T, path string) int {
	t.Helper()
	fds := must.Get(filepath.Glob("/proc/self/fd/*"))(t)
	for _, fd := range fds {
		if to, err := os.Readlink(fd); err == nil && to == path {
			n := must.Get(strconv.Atoi(filepath.Base(fd)))(t)
			return must.Get(unix.FcntlInt(uintptr(n), unix.F_DUPFD_CLOEXEC, 0))(t)
		}
	}
	t.Fatalf("%s is not open", path)
	return 0
}
