package etcdcluster

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

func TestReadData(t *testing.T) {
	t.Parallel()
	if d, err := etcddata.ReadIdentity(filepath.Join(t.TempDir(), "none")); err != nil || d.WAL || d.DB {
		t.Errorf("of no directory: %+v, %v", d, err)
	}
	m := membertest.Sole(t)
	if _, err := etcddata.ReadIdentity(m.Cfg.DataDir); !errors.Is(err, etcddata.ErrInUse) {
		t.Errorf("while it runs: %v, want ErrInUse", err)
	}
	membertest.StopEach(m)
	in := must.Get(etcddata.ReadIntent(m.Cfg.StateDir))(t)
	d, err := etcddata.ReadIdentity(m.Cfg.DataDir)
	if err != nil || !d.WAL || !d.DB || wire.ID(d.MemberID) != in.MemberID || wire.ID(d.ClusterID) != in.ClusterID ||
		d.Name != "m1" || !slices.Equal(d.PeerURLs, []string{m.Cfg.PeerURL}) || d.Removed {
		t.Errorf("got %+v, %v; want what the intent says: %+v", d, err, in)
	}

	walFiles, err := filepath.Glob(filepath.Join(datadir.ToWALDir(m.Cfg.DataDir), "*.wal"))
	if err != nil || len(walFiles) == 0 {
		t.Fatal(walFiles, err)
	}
	db := datadir.ToBackendFileName(m.Cfg.DataDir)
	good := map[string][]byte{}
	for _, f := range append(walFiles, db) {
		if good[f], err = os.ReadFile(f); err != nil {
			t.Fatal(err)
		}
	}
	for name, tt := range map[string]struct {
		file    string
		content []byte
		want    string
	}{
		"an empty log":              {walFiles[0], nil, "the member's id"},
		"a log of zeros":            {walFiles[0], make([]byte, 4096), "the member's id"},
		"a log of noise":            {walFiles[0], bytes.Repeat([]byte("noise!!!"), 512), "the member's id"},
		"a flipped bit in its head": {walFiles[0], flip(good[walFiles[0]], 40), "the member's id"},
		"an empty database":         {db, nil, "read the member"},
		"a database of zeros":       {db, make([]byte, 1<<15), "read the member"},
		"half a database":           {db, good[db][:4096], "read the member"},
	} {
		must.Do(t, os.WriteFile(tt.file, tt.content, 0o600))
		if d, err := etcddata.ReadIdentity(m.Cfg.DataDir); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %+v, %v; want an error with %q", name, d, err, tt.want)
		}
		must.Do(t, os.WriteFile(tt.file, good[tt.file], 0o600))
	}
	if _, err := etcddata.ReadIdentity(m.Cfg.DataDir); err != nil {
		t.Errorf("with everything back: %v", err)
	}
}

func flip(b []byte, at int) []byte {
	b = bytes.Clone(b)
	b[at] ^= 1
	return b
}

func TestTheCopyOfAnInterruptedDefragmentationIsRemoved(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	membertest.StopEach(m)
	left := filepath.Join(m.Cfg.DataDir, "member", "snap", "db.tmp.1234567")
	must.Do(t, os.WriteFile(left, []byte("half of the database"), 0o600))
	membertest.StartEach(m)
	_, err := os.Stat(left)
	membertest.WantErr(t, err, os.ErrNotExist)
}
