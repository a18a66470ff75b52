//go:build e2e

package e2e

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// rests checks that no frequent loop of an idle master reads the configuration, or a CA's key.
//
// The check of the certificates reads them once a minute. So the test waits for a stretch in which
// nobody does, wherever in that minute it begins. A frequent loop would leave none.
func (c *cluster) rests(t *testing.T) {
	const stretch = 7 * time.Second // the agent's loops run three times or more
	l := layout.Layout{Root: c.root("m1")}
	files := []string{l.ConfigFile(), filepath.Join(l.PKI(), "ca.key"), filepath.Join(l.PKI(), "etcd", "ca.key"), filepath.Join(l.PKI(), "front-proxy-ca.key")}
	opened := watchOpens(t, files)

	for _, file := range files {
		must.Get(os.ReadFile(file))(t)
	}
	last := opened()
	if len(last) != len(files) {
		t.Fatalf("this test opened %q, and inotify saw %v", files, last)
	}
	since := time.Now()
	testwait.For(t, fmt.Sprintf("%v in which none of the files is opened", stretch), 2*time.Minute, func() error {
		if now := opened(); len(now) > 0 {
			last, since = now, time.Now()
		}
		if quiet := time.Since(since); quiet < stretch {
			return fmt.Errorf("%v ago: %v", quiet, last)
		}
		return nil
	})
}

// watchOpens returns a function that says which of the files were opened since its last call.
func watchOpens(t *testing.T, files []string) func() map[string]bool {
	fd := must.Get(unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC))(t)
	t.Cleanup(func() { unix.Close(fd) })
	watched := map[uint32]string{}
	for _, file := range files {
		watch, err := unix.InotifyAddWatch(fd, file, unix.IN_OPEN)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		watched[uint32(watch)] = file
	}
	events := make([]byte, 1<<16)
	return func() map[string]bool {
		n, err := unix.Read(fd, events)
		if err != nil && !errors.Is(err, unix.EAGAIN) {
			t.Fatal(err)
		}
		opened := map[string]bool{}
		for at := 0; at < n; at += unix.SizeofInotifyEvent { // events of files have no name
			opened[watched[binary.NativeEndian.Uint32(events[at:])]] = true
		}
		return opened
	}
}
