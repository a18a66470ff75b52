package atomicfile

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
)

// Both writers write everything, whatever the sizes of its parts.
func TestLargeFiles(t *testing.T) {
	want := bytes.Repeat([]byte("0123456789abcde"), 5<<20/15*13)
	for name, open := range map[string]func(*os.File) (io.Writer, func() error){
		"paced": func(f *os.File) (io.Writer, func() error) { return NewPacedWriter(f), f.Sync },
		"fast":  func(f *os.File) (io.Writer, func() error) { w := NewFastWriter(f); return w, w.Sync },
	} {
		f := must.Get(os.Create(filepath.Join(t.TempDir(), name)))(t)
		w, sync := open(f)
		for left, size := want, 1; len(left) > 0; size = size*3 + 1 {
			n, err := w.Write(left[:min(size, len(left))])
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			left = left[n:]
		}
		if err := errors.Join(sync(), f.Close()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got, err := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes, %v; want %d", name, len(got), err, len(want))
		}
	}
}

// The kernel tells a file only once that its data were lost. No later call may succeed.
func TestLostDataAreNotForgotten(t *testing.T) {
	f := must.Get(os.Create(filepath.Join(t.TempDir(), "f")))(t)
	defer f.Close()
	fast := NewFastWriter(f)
	<-fast.synced
	fast.synced <- unix.EIO
	paced := NewPacedWriter(f)
	paced.lost = unix.EIO
	for range 2 {
		if _, err := paced.Write([]byte("x")); !errors.Is(err, unix.EIO) {
			t.Errorf("paced: %v", err)
		}
		if _, err := fast.Write(make([]byte, syncStep)); !errors.Is(err, unix.EIO) {
			t.Errorf("fast: %v", err)
		}
		if err := fast.Sync(); !errors.Is(err, unix.EIO) {
			t.Errorf("the sync at the end: %v", err)
		}
	}
	for err, want := range map[error]bool{nil: false, unix.EINVAL: false, unix.ENOSYS: false, unix.EIO: true, unix.ENOSPC: true, errors.Join(unix.EINVAL, unix.EDQUOT): true} {
		if lostData(err) != want {
			t.Errorf("%v: lost %v, want %v", err, !want, want)
		}
	}
}
