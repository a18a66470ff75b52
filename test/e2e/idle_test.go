//go:build e2e

package e2e

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/layout"
)

// rests checks that no loop of an idle master reads the configuration, or a CA's key.
func (c *cluster) rests(t *testing.T) {
	const (
		watchFor = 7 * time.Second // the agent's loops run three times or more
		most     = 2               // certificates are checked once a minute
	)
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	l := layout.Layout{Root: filepath.Join(c.dir, "m1")}
	files := map[uint32]string{}
	for _, file := range []string{l.ConfigFile(), filepath.Join(l.PKI(), "ca.key"), filepath.Join(l.PKI(), "etcd", "ca.key"), filepath.Join(l.PKI(), "front-proxy-ca.key")} {
		// Without the closes between them, the kernel would merge the opens.
		watch, err := unix.InotifyAddWatch(fd, file, unix.IN_OPEN|unix.IN_CLOSE_NOWRITE)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		files[uint32(watch)] = file
	}
	<-time.After(watchFor)
	for _, file := range files { // to see that it is noticed
		if _, err := os.ReadFile(file); err != nil {
			t.Fatal(err)
		}
	}
	events := make([]byte, 1<<16)
	n, err := unix.Read(fd, events)
	if err != nil {
		t.Fatal(err)
	}
	opened := map[string]int{}
	for at := 0; at < n; at += unix.SizeofInotifyEvent { // events of files have no name
		if watch, mask := binary.NativeEndian.Uint32(events[at:]), binary.NativeEndian.Uint32(events[at+4:]); mask&unix.IN_OPEN != 0 {
			opened[files[watch]]++
		}
	}
	for _, file := range files {
		if others := opened[file] - 1; others < 0 || others > most {
			t.Errorf("%s was opened %d times, once by this test", file, opened[file])
		}
	}
}
