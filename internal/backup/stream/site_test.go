package stream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/backlog"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

const (
	url      = "dir:///backups"
	patience = 3 * time.Minute
)

// site is a real etcd cluster, and a destination that its masters share.
type site struct {
	t      testing.TB
	etcd   *etcdtest.Cluster
	client *clientv3.Client
	ledger *ledger.Ledger
	job    *job.Job
	target backup.Target
	keys   Keys

	down    atomic.Bool // the destination refuses pieces
	forgets atomic.Bool // it stores the next piece, but reports an error
}

func newSite(t testing.TB, members int, o etcdtest.Options) *site {
	s := &site{t: t, etcd: etcdtest.Start(t, members, o)}
	s.client = s.etcd.Client()
	c, l := config.Default(), layout.Layout{Root: t.TempDir()}
	c.Name, c.Etcd.Backup.To = "prod", []string{url}
	must.Do(s.t, l.MkdirAll())
	s.ledger = s.ledgerOn(s.client)
	s.keys.Files = map[string][]byte{"etc/file": []byte("content")}
	s.job = job.New(job.Config{
		Cluster: c, Layout: l, Master: "m1", Ledger: s.ledger, Admin: etcdadmin.New(etcdadmin.Config{Endpoints: s.etcd.Endpoints()}),
		Files: func() (map[string][]byte, error) { return s.keys.Files, nil },
	})
	s.target = must.Get(job.Destination(c, l, url))(t)
	var key []byte
	s.eventually("the recovery key", func(ctx context.Context) (err error) { key, err = job.KeepRecoveryKey(ctx, s.ledger, l); return err })
	s.keys.Identities = must.Get(backup.ParseIdentities(key))(t)
	s.keys.Recipients = must.Get(backup.Recipients(key, nil))(t)
	return s
}

func (s *site) eventually(what string, f func(context.Context) error) {
	s.t.Helper()
	testwait.For(s.t, what, patience, func() error {
		ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
		defer cancel()
		return f(ctx)
	})
}

func (s *site) ledgerOn(client *clientv3.Client) *ledger.Ledger {
	return must.Get(ledger.New(client, make([]byte, 32), "prod"))(s.t)
}

// shared is the site's destination as one master sees it. It is no directory on that master's own disk.
type shared struct {
	backup.Target
	site *site
	cut  *atomic.Bool // from this master
}

func (d shared) Folder(name string) backup.Folder { return faulty{d.Target.Folder(name), d} }

type faulty struct {
	backup.Folder
	in shared
}

var errDown = errors.New("the destination is down")

func (f faulty) Put(ctx context.Context, name string, data []byte) error {
	if f.in.site.down.Load() || f.in.cut.Load() {
		return errDown
	}
	err := f.Folder.Put(ctx, name, data)
	if f.in.site.forgets.CompareAndSwap(true, false) {
		return errDown
	}
	return err
}

// running is a Writer on one master.
type running struct {
	cut  atomic.Bool
	stop func()
}

// kill gives the writer no chance to store what it has.
func (r *running) kill() {
	r.cut.Store(true)
	r.stop()
}

// config is that of a writer on m's master, with the default times.
func (s *site) config(m *etcdtest.Member, cut *atomic.Bool) Config {
	own := s.etcd.Client(m)
	return Config{
		URL: url, Master: m.Name, Etcd: own, Ledger: s.ledgerOn(own), Prefix: "/registry", Retention: chain.Retention{Keep: 48, Every: time.Hour},
		Open: func() (backup.Target, error) { return shared{s.target, s, cut}, nil },
		Backlog: func(_ context.Context, from int64) (page *backlog.Page, err error) {
			err = errors.New("the member is stopped")
			m.WithServer(func(server *etcdserver.EtcdServer) { page, err = backlog.Read(server, from) })
			return page, err
		},
		Keys: func(context.Context) (Keys, error) { return s.keys, nil },
		Save: func(ctx context.Context) error { _, err := s.job.Save(ctx); return err },
	}
}

func (s *site) start(m *etcdtest.Member, changes ...func(*Config)) *running {
	r := &running{}
	cfg := s.config(m, &r.cut)
	cfg.Tick, cfg.Linger = 30*time.Millisecond, 2*time.Second
	for _, change := range changes {
		change(&cfg)
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var done sync.WaitGroup
	done.Go(func() { New(cfg).Run(ctx) })
	r.stop = func() { cancel(); done.Wait() }
	s.t.Cleanup(r.stop)
	return r
}

// lead starts a writer on the first member, and waits until it is current.
func (s *site) lead(changes ...func(*Config)) *running {
	s.t.Helper()
	r := s.start(s.etcd.Members[0], changes...)
	s.await("a writer", current)
	return r
}

// await returns the first record that is as wanted.
func (s *site) await(what string, wanted func(ledger.Stream) bool) (found ledger.Stream) {
	s.t.Helper()
	s.eventually(what, func(ctx context.Context) error {
		all, err := s.ledger.Streams(ctx)
		if i := slices.IndexFunc(all.All, wanted); i >= 0 {
			found = all.All[i]
			return nil
		}
		return fmt.Errorf("%+v, %w", all.All, err)
	})
	return found
}

func current(s ledger.Stream) bool { return s.Current && s.Writer == s.Master }

func (s *site) put(key, value string, opts ...clientv3.OpOption) (revision int64) {
	s.t.Helper()
	s.eventually("a write", func(ctx context.Context) error {
		resp, err := s.client.Put(ctx, key, value, opts...)
		if err == nil {
			revision = resp.Header.Revision
		}
		return err
	})
	return revision
}

// stored waits until the destination has a piece with the revision, or a later one.
func (s *site) stored(revision int64) {
	s.t.Helper()
	s.eventually(fmt.Sprint("revision ", revision, " in the destination"), func(ctx context.Context) error {
		id, err := s.ledger.ID(ctx)
		names, err2 := chain.List(ctx, chain.FolderOf(s.target, id), revision)
		if len(names) == 0 {
			return errors.Join(errors.New("not yet"), err, err2)
		}
		return nil
	})
}

// state is what etcd itself says about all keys at a revision.
type state struct {
	revision int64
	keys     []*mvccpb.KeyValue
}

func (s *site) state() (now state) {
	s.t.Helper()
	s.eventually("all keys", func(ctx context.Context) error {
		resp, err := s.client.Get(ctx, "\x00", clientv3.WithFromKey())
		if err == nil {
			now = state{resp.Header.Revision, resp.Kvs}
		}
		return err
	})
	return now
}

func (want state) differs(got []*mvccpb.KeyValue) error {
	slices.SortFunc(got, func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
	for i, kv := range want.keys {
		if i >= len(got) || !proto.Equal(kv, got[i]) {
			return fmt.Errorf("at revision %d, etcd had %.200v; the restore has %.200v", want.revision, fmt.Sprint(kv), fmt.Sprint(got[i:min(i+1, len(got))]))
		}
	}
	if len(got) > len(want.keys) {
		return fmt.Errorf("at revision %d, the restore has %d keys, and etcd had %d", want.revision, len(got), len(want.keys))
	}
	return nil
}

// full returns the full backups, the oldest first.
func (s *site) full() []backup.Entry {
	all := must.Get(s.target.List(s.t.Context()))(s.t)
	slices.Reverse(all)
	return all
}

// open returns base's database as a new file, and its chain in a destination.
func (s *site) open(base backup.Entry, in backup.Target) (string, *chain.Chain) {
	f := must.Get(s.target.Open(s.t.Context(), base.Name))(s.t)
	defer f.Close()
	r := must.Get(backup.NewReader(f, s.keys.Identities...))(s.t)
	defer r.Close()
	var snapshot bytes.Buffer
	must.Do(s.t, r.Snapshot(&snapshot))
	database := must.Get(io.ReadAll(etcdrestore.StripHash(&snapshot)))(s.t)
	file := filepath.Join(s.t.TempDir(), "db")
	must.Do(s.t, os.WriteFile(file, database, 0o600))
	c := must.Get(chain.Open(s.t.Context(), in, r.Manifest, r.Files, []age.Identity{s.keys.Identities[0]}))(s.t)
	return file, c
}

// restores checks that base and its chain lead to exactly that state, and returns the database.
func (s *site) restores(base backup.Entry, in backup.Target, want state) string {
	s.t.Helper()
	file, c := s.open(base, in)
	count := must.Get(etcdrestore.Advance(file, *c.Changes(s.t.Context(), want.revision)))(s.t)
	var got []*mvccpb.KeyValue
	must.Do(s.t, etcddata.ViewDatabase(file, func(tx *bolt.Tx) error {
		return tx.Bucket(schema.Key.Name()).ForEach(func(row, value []byte) error {
			if mvcc.IsTombstone(row) {
				return nil
			}
			got = append(got, &mvccpb.KeyValue{})
			return proto.Unmarshal(value, got[len(got)-1])
		})
	}))
	must.Do(s.t, want.differs(got))
	if last, err := etcddata.LastRevision(file); last != want.revision || count != int64(len(got)) {
		s.t.Errorf("it has revision %d and %d keys, want %d and %d: %v", last, count, want.revision, len(got), err)
	}
	return file
}
