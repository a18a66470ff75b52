package etcdadmin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// withOwnSocket returns the only member of a cluster, with so many MiB of values, once it has its socket.
func withOwnSocket(t *testing.T, mib int) *membertest.Master {
	t.Helper()
	m := membertest.Sole(t)
	for i := range mib {
		membertest.MustPut(t, m, fmt.Sprint("k", i), strings.Repeat("v", 1<<20))
	}
	testwait.For(t, "the socket", membertest.Patience, func() error { _, err := os.Stat(etcddata.OwnSocket(m.Cfg.StateDir)); return err })
	return m
}

// The snapshot of a master's own member comes through its socket, and is like any other. A
// member without the socket is asked through the network.
func TestOwnSnapshot(t *testing.T) {
	t.Parallel()
	m := withOwnSocket(t, 0)
	cl := m.Client()
	var revision int64
	for i := range 20 {
		resp := must.Get(cl.Put(membertest.Within(t), fmt.Sprint("k", i), strings.Repeat("v", 1<<14)))(t)
		revision = resp.Header.Revision
	}
	admin := New(Config{Endpoints: []string{m.Cfg.ClientURL}, StateDir: m.Cfg.StateDir})
	save := func(name string) Snapshot {
		t.Helper()
		s := must.Get(admin.Save(membertest.Within(t), filepath.Join(t.TempDir(), name), nil))(t)
		if fi, err := os.Stat(s.File); err != nil || fi.Size() != s.Size || s.Revision != revision {
			t.Errorf("%s: %+v, file %v, %v; want revision %d", name, s, fi, err, revision)
		}
		f := must.Get(os.Open(s.File))(t)
		defer f.Close()
		if _, err := io.Copy(io.Discard, etcdrestore.StripHash(f)); err != nil { // StripHash checks the hash at the end
			t.Errorf("%s: %v", name, err)
		}
		return s
	}

	var s Snapshot
	if err := s.receiveOwn(membertest.Within(t), m.Cfg.StateDir, func(int64) (io.Writer, error) { return io.Discard, nil }, nil); err != nil || s.whole == "" {
		t.Errorf("through the socket: %+v, %v", s, err)
	}
	save("own")
	must.Do(t, os.Remove(etcddata.OwnSocket(m.Cfg.StateDir)))
	if err := new(Snapshot).receiveOwn(membertest.Within(t), m.Cfg.StateDir, nil, nil); !errors.Is(err, errNotOwn) {
		t.Errorf("without the socket: %v", err)
	}
	save("by the network")
}

// A client that has stopped reading does not delay the member's end.
func TestOwnSnapshotLeftLying(t *testing.T) {
	t.Parallel()
	m := withOwnSocket(t, 20)
	stopped := errors.New("enough")
	err := new(Snapshot).receiveOwn(membertest.Within(t), m.Cfg.StateDir, func(int64) (io.Writer, error) {
		return nil, errors.Join(stopped, m.Stop()) // wait for the member's end
	}, nil)
	if !errors.Is(err, stopped) {
		t.Error(err)
	}
}

// A defragmentation would lock the database, and then wait for the snapshot's reader.
func TestOwnSnapshotAndDefragmentationExcludeEachOther(t *testing.T) {
	t.Parallel()
	m := withOwnSocket(t, 8) // more than the socket's buffer
	cl := m.Client()
	err := new(Snapshot).receiveOwn(membertest.Within(t), m.Cfg.StateDir, func(int64) (io.Writer, error) {
		if _, err := cl.Defragment(membertest.Within(t), m.Cfg.ClientURL); err == nil || !strings.Contains(err.Error(), "snapshot of this member is being read") {
			t.Errorf("a defragmentation meanwhile: %v", err)
		}
		return io.Discard, nil
	}, nil)
	must.Do(t, err)
	testwait.For(t, "a defragmentation afterwards", membertest.Patience, func() error { _, err := cl.Defragment(membertest.Within(t), m.Cfg.ClientURL); return err })

	release := m.Hold()
	ended := m.Defragment(cl)
	err = new(Snapshot).receiveOwn(membertest.Within(t), m.Cfg.StateDir, nil, nil)
	release()
	membertest.WantErr(t, err, errNotOwn)
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// On a young cluster, the first scheduled backup is under way when an administrator tries the commands.
func TestDefragWaitsForASnapshot(t *testing.T) {
	t.Parallel()
	m := withOwnSocket(t, 8) // more than the socket's buffer
	waiting, ended := make(chan string, 1), make(chan error, 1)
	admin := New(Config{Endpoints: []string{m.Cfg.ClientURL}, Waiting: func(why string) { waiting <- why }})
	ctx, cancel := context.WithCancel(membertest.Within(t))
	defer cancel()
	done := 0
	err := new(Snapshot).receiveOwn(ctx, m.Cfg.StateDir, func(int64) (io.Writer, error) {
		go func() { ended <- admin.Defrag(ctx, func(Defragmented) { done++ }) }()
		select {
		case why := <-waiting:
			if why != "m1: a snapshot of this member is being read" {
				t.Errorf("it waits for %q", why)
			}
			return io.Discard, nil
		case err := <-ended:
			return nil, fmt.Errorf("it does not wait: %w", err)
		}
	}, nil)
	must.Do(t, err)
	if err := <-ended; err != nil || done != 1 {
		t.Errorf("%d members were defragmented: %v", done, err)
	}
}
