package etcdcluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/testwait"
)

// The snapshot of a master's own member comes through its socket, and is like any other. A
// member without the socket is asked through the network.
func TestOwnSnapshot(t *testing.T) {
	t.Parallel()
	m := newMaster(t, "m1")
	startAll([]*master{m})
	cl := m.client()
	var revision int64
	for i := range 20 {
		resp, err := cl.Put(within(t), fmt.Sprint("k", i), strings.Repeat("v", 1<<14))
		if err != nil {
			t.Fatal(err)
		}
		revision = resp.Header.Revision
	}
	socket := ownSocket(m.cfg.StateDir)
	testwait.For(t, "the socket", patience, func() error { _, err := os.Stat(socket); return err })
	admin := NewAdmin(AdminConfig{Endpoints: []string{m.cfg.ClientURL}, StateDir: m.cfg.StateDir})
	save := func(name string) Snapshot {
		t.Helper()
		s, err := admin.Save(within(t), filepath.Join(t.TempDir(), name), nil)
		if err != nil {
			t.Fatal(err)
		}
		if fi, err := os.Stat(s.File); err != nil || fi.Size() != s.Size || s.Revision != revision {
			t.Errorf("%s: %+v, file %v, %v; want revision %d", name, s, fi, err, revision)
		}
		f, err := os.Open(s.File)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := io.Copy(io.Discard, StripHash(f)); err != nil { // StripHash checks the hash at the end
			t.Errorf("%s: %v", name, err)
		}
		return s
	}

	var s Snapshot
	if err := s.receiveOwn(within(t), m.cfg.StateDir, func(int64) (io.Writer, error) { return io.Discard, nil }, nil); err != nil || s.whole == "" {
		t.Errorf("through the socket: %+v, %v", s, err)
	}
	save("own")
	if err := os.Remove(socket); err != nil {
		t.Fatal(err)
	}
	if err := new(Snapshot).receiveOwn(within(t), m.cfg.StateDir, nil, nil); !errors.Is(err, errNotOwn) {
		t.Errorf("without the socket: %v", err)
	}
	save("by the network")
}

// A client that has stopped reading does not delay the member's end.
func TestOwnSnapshotLeftLying(t *testing.T) {
	t.Parallel()
	m := newMaster(t, "m1")
	startAll([]*master{m})
	cl := m.client()
	for i := range 20 {
		if _, err := cl.Put(within(t), fmt.Sprint("k", i), strings.Repeat("v", 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	testwait.For(t, "the socket", patience, func() error { _, err := os.Stat(ownSocket(m.cfg.StateDir)); return err })
	stopped := errors.New("enough")
	err := new(Snapshot).receiveOwn(within(t), m.cfg.StateDir, func(int64) (io.Writer, error) {
		return nil, errors.Join(stopped, m.stopNow()) // wait for the member's end
	}, nil)
	if !errors.Is(err, stopped) {
		t.Error(err)
	}
}

// A defragmentation would lock the database, and then wait for the snapshot's reader.
func TestOwnSnapshotAndDefragmentationExcludeEachOther(t *testing.T) {
	t.Parallel()
	m := newMaster(t, "m1")
	startAll([]*master{m})
	cl := m.client()
	for i := range 8 { // more than the socket's buffer
		mustPut(t, m, fmt.Sprint("k", i), strings.Repeat("v", 1<<20))
	}
	testwait.For(t, "the socket", patience, func() error { _, err := os.Stat(ownSocket(m.cfg.StateDir)); return err })
	err := new(Snapshot).receiveOwn(within(t), m.cfg.StateDir, func(int64) (io.Writer, error) {
		if _, err := cl.Defragment(within(t), m.cfg.ClientURL); err == nil || !strings.Contains(err.Error(), "snapshot of this member is being read") {
			t.Errorf("a defragmentation meanwhile: %v", err)
		}
		return io.Discard, nil
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	testwait.For(t, "a defragmentation afterwards", patience, func() error { _, err := cl.Defragment(within(t), m.cfg.ClientURL); return err })

	m.member.detour.busy.Store(true) // one is about to lock the database
	wantErr(t, new(Snapshot).receiveOwn(within(t), m.cfg.StateDir, nil, nil), errNotOwn)
}

func TestTheCopyOfAnInterruptedDefragmentationIsRemoved(t *testing.T) {
	t.Parallel()
	m := newMaster(t, "m1")
	startAll([]*master{m})
	mustStop(t, m)
	left := filepath.Join(m.cfg.DataDir, "member", "snap", "db.tmp.1234567")
	if err := os.WriteFile(left, []byte("half of the database"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.start()
	m.waitSaid("READY=1")
	_, err := os.Stat(left)
	wantErr(t, err, os.ErrNotExist)
}
