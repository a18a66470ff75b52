package job

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// another returns a further master of b's cluster, with a disk of its own.
func (b *bench) another(t *testing.T, name string) *bench {
	t.Helper()
	m := &bench{cfg: b.cfg, client: b.client}
	m.cfg.Master, m.cfg.Layout = name, layout.Layout{Root: t.TempDir()}
	m.job, m.dir = New(m.cfg), m.cfg.Layout.Under(filepath.Base(b.dir))
	must.Do(t, m.cfg.Layout.MkdirAll())
	return m
}

// peer serves b's backups.
func (b *bench) peer(t *testing.T) Peer {
	mux := http.NewServeMux()
	for pattern, h := range Handlers(b.cfg.Cluster, b.cfg.Layout) {
		mux.Handle(pattern, h)
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return Peer{b.cfg.Master, func(_ context.Context, path string) (io.ReadCloser, error) {
		resp, err := server.Client().Get(server.URL + path)
		if err != nil {
			return nil, err
		}
		if resp.StatusCode != http.StatusOK {
			return nil, errors.Join(errors.New(resp.Status), resp.Body.Close())
		}
		return resp.Body, nil
	}}
}

func TestEveryMasterKeepsTheNewestBackups(t *testing.T) {
	m1 := newBench(t)
	m1.cfg.Cluster.Etcd.Backup.Keep = 4
	m2, m3 := m1.another(t, "m2"), m1.another(t, "m3")
	from1, from2 := m1.peer(t), m2.peer(t)
	down := Peer{"m1", func(context.Context, string) (io.ReadCloser, error) { return nil, errors.New("it is off") }}
	older := Peer{"m4", func(context.Context, string) (io.ReadCloser, error) { return nil, fs.ErrNotExist }}
	dying := Peer{"m1", func(ctx context.Context, path string) (io.ReadCloser, error) {
		r, err := from1.Open(ctx, path)
		if err != nil || !strings.Contains(path, ".age") {
			return r, err
		}
		return struct {
			io.Reader
			io.Closer
		}{io.LimitReader(r, 648), r}, nil
	}}
	var made []string
	save := func(n int) {
		t.Helper()
		for range n {
			made = append(made, must.Get(m1.job.Save(t.Context()))(t).Name)
		}
	}
	copies := func(m *bench, fails bool, want []string, peers ...Peer) {
		t.Helper()
		if _, err := m.job.Copy(t.Context(), peers, false); (err != nil) != fails {
			t.Fatalf("%s: %v", m.cfg.Master, err)
		}
		s, err := m.cfg.Ledger.State(t.Context())
		if err != nil || (s.Uncopied[m.cfg.Master] != nil) != fails {
			t.Errorf("the ledger says %+v, %v", s.Uncopied, err)
		}
		have, _ := filepath.Glob(filepath.Join(m.dir, "*.age"))
		if len(have) != len(want) || slices.ContainsFunc(have, func(path string) bool { return !slices.Contains(want, filepath.Base(path)) }) {
			t.Fatalf("%s has %q, want %q", m.cfg.Master, have, want)
		}
		for _, path := range have {
			got, err := os.ReadFile(path)
			original, err2 := os.ReadFile(filepath.Join(m1.dir, filepath.Base(path)))
			if err := errors.Join(err, err2); err != nil || !bytes.Equal(got, original) {
				t.Errorf("%s differs: %v", path, err)
			}
		}
	}
	save(4)
	if planned, err := m2.job.Copy(t.Context(), []Peer{from1}, true); err != nil || len(planned) != 3 {
		t.Errorf("the plan: %q, %v", planned, err)
	}
	if _, err := m2.job.Copy(t.Context(), []Peer{down}, true); err == nil {
		t.Error("a plan although nobody has the newest backup")
	}
	have, _ := filepath.Glob(filepath.Join(m2.dir, "*"))
	if s, err := m2.cfg.Ledger.State(t.Context()); err != nil || len(s.Uncopied) > 0 || len(have) > 0 {
		t.Errorf("after the plans: files %q, ledger %+v, %v", have, s.Uncopied, err)
	}
	copies(m2, true, nil, down)
	copies(m2, true, nil, dying)
	copies(m2, false, made[1:], from1, older)
	copies(m3, false, made[1:], dying, from2) // the master that made them dies meanwhile
	copies(m3, false, made[1:], down, from2)
	save(2)
	copies(m2, false, made[2:], from1)

	save(1)
	err := m1.cfg.Ledger.Update(t.Context(), func(s *ledger.State) {
		bucket := s.Destinations[0]
		bucket.URL, bucket.OwnDisk = "s3://bucket", false
		s.Note(bucket)
	})
	if copied, err2 := m3.job.Copy(t.Context(), []Peer{from1}, false); err != nil || err2 != nil || len(copied) > 0 {
		t.Errorf("although a bucket has the newest: %q, %v, %v", copied, err, err2)
	}

	ours := "?destination=" + url.QueryEscape(m1.cfg.Cluster.Etcd.Backup.To[0])
	for _, path := range []string{servedAt + "?destination=dir:///var", servedAt + "/.hactl-backups" + ours} {
		if r, err := from1.Open(t.Context(), path); err == nil {
			t.Errorf("%s is served: %v", path, r.Close())
		}
	}
}
