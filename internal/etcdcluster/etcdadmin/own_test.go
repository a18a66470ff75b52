package etcdadmin

import (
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
	"github.com/hactl/hactl/test/testwait"
)

// The snapshot of a master's own member comes through its socket, and is like any other. A
// member without the socket is asked through the network.
func TestOwnSnapshot(t *testing.T) {
	t.Parallel()
	m := membertest.NewMaster(t, "m1")
	membertest.StartAll([]*membertest.Master{m})
	cl := m.Client()
	var revision int64
	for i := range 20 {
		resp, err := cl.Put(membertest.Within(t), fmt.Sprint("k", i), strings.Repeat("v", 1<<14))
		if err != nil {
			t.Fatal(err)
		}
		revision = resp.Header.Revision
	}
	socket := etcddata.OwnSocket(m.Cfg.StateDir)
	testwait.For(t, "the socket", membertest.Patience, func() error { _, err := os.Stat(socket); return err })
	admin := New(Config{Endpoints: []string{m.Cfg.ClientURL}, StateDir: m.Cfg.StateDir})
	save := func(name string) Snapshot {
		t.Helper()
		s, err := admin.Save(membertest.Within(t), filepath.Join(t.TempDir(), name), nil)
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
	if err := os.Remove(socket); err != nil {
		t.Fatal(err)
	}
	if err := new(Snapshot).receiveOwn(membertest.Within(t), m.Cfg.StateDir, nil, nil); !errors.Is(err, errNotOwn) {
		t.Errorf("without the socket: %v", err)
	}
	save("by the network")
}

// A client that has stopped reading does not delay the member's end.
func TestOwnSnapshotLeftLying(t *testing.T) {
	t.Parallel()
	m := membertest.NewMaster(t, "m1")
	membertest.StartAll([]*membertest.Master{m})
	cl := m.Client()
	for i := range 20 {
		if _, err := cl.Put(membertest.Within(t), fmt.Sprint("k", i), strings.Repeat("v", 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	testwait.For(t, "the socket", membertest.Patience, func() error { _, err := os.Stat(etcddata.OwnSocket(m.Cfg.StateDir)); return err })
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
	m := membertest.NewMaster(t, "m1")
	membertest.StartAll([]*membertest.Master{m})
	cl := m.Client()
	for i := range 8 { // more than the socket's buffer
		membertest.MustPut(t, m, fmt.Sprint("k", i), strings.Repeat("v", 1<<20))
	}
	testwait.For(t, "the socket", membertest.Patience, func() error { _, err := os.Stat(etcddata.OwnSocket(m.Cfg.StateDir)); return err })
	err := new(Snapshot).receiveOwn(membertest.Within(t), m.Cfg.StateDir, func(int64) (io.Writer, error) {
		if _, err := cl.Defragment(membertest.Within(t), m.Cfg.ClientURL); err == nil || !strings.Contains(err.Error(), "snapshot of this member is being read") {
			t.Errorf("a defragmentation meanwhile: %v", err)
		}
		return io.Discard, nil
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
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
