package etcdrestore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/etcdlog"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// replayWait is how long a lone member may take to become its own leader, once it has read its
// data.
const replayWait = time.Minute

// Replay is a member that runs alone in this process, with a copy of another member's data and
// of everything in its log.
//
// A member's database contains the entries that the member knew to be committed. Its log may
// have later ones that are committed, too: clients learn of that immediately, but followers only
// with the leader's next message. If the leader is lost, nobody can say which of these entries
// clients were told about, so a recovery keeps them all. (etcd's --force-new-cluster drops
// them.)
type Replay struct {
	dir    string
	etcd   *embed.Etcd
	client *clientv3.Client
	// CorruptAlarm is set if the alarm CORRUPT named the member when its log ended.
	CorruptAlarm bool
}

// StartReplay copies the data of cfg's member, which must not run, to a new directory dir, and
// starts a member with them that only this process and its user can reach. If the database cannot be
// read, it records that as the member's Fault. With other damage, etcd may exit the process.
func StartReplay(ctx context.Context, cfg etcdconf.Config, dir string) (*Replay, error) {
	cfg = cfg.WithDefaults()
	fail := func(err error) (*Replay, error) { return nil, fmt.Errorf("replay the log of %s: %w", cfg.Name, err) }
	unlock, err := etcddata.Lock(cfg.StateDir)
	if err != nil {
		return nil, stillRuns("recover", cfg, err)
	}
	defer unlock() // the rest uses only the copy
	// Log only what ends the process, because etcd logs even the closing of a server as an
	// error.
	lg := etcdlog.New(cfg, etcdlog.Hooks{}).WithOptions(zap.IncreaseLevel(zapcore.PanicLevel))
	if err := etcddata.ReadAllPages(cfg.DataDir); errors.Is(err, etcddata.ErrInUse) {
		return fail(err)
	} else if err != nil {
		return fail(etcddata.RecordUnreadable(cfg.StateDir, err))
	}
	if err := copyMember(lg, cfg, dir); err != nil {
		return fail(err)
	}
	e, err := embed.StartEtcd(replayConfig(cfg.Name, dir, lg))
	if err != nil {
		return fail(err)
	}
	r := &Replay{dir: dir, etcd: e, client: v3client.New(e.Server)}
	select {
	case <-e.Server.ReadyNotify():
		err = r.disarm(ctx)
	case failure := <-e.Err():
		err = wire.ListenerError(failure)
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-time.After(replayWait):
		err = fmt.Errorf("it did not elect itself within %v", replayWait)
	}
	if err != nil {
		r.Close()
		return fail(err)
	}
	return r, nil
}

// disarm sets CorruptAlarm, and ends all alarms.
func (r *Replay) disarm(ctx context.Context) error {
	r.CorruptAlarm = slices.ContainsFunc(r.etcd.Server.Alarms(), func(a *etcdserverpb.AlarmMember) bool {
		return a.GetAlarm() == etcdserverpb.AlarmType_CORRUPT && a.GetMemberID() == uint64(r.etcd.Server.MemberID())
	})
	// With an alarm the member accepts no writes, but a backup of it writes a record.
	_, err := r.client.AlarmDisarm(ctx, &clientv3.AlarmMember{})
	return err
}

// replayConfig is for a member that soon becomes its own leader, and listens on a socket in its
// directory.
func replayConfig(name, dir string, lg *zap.Logger) *embed.Config {
	e := embed.NewConfig()
	peer := url.URL{Scheme: "http", Host: "127.0.0.1:0"} // only a name, because there are no peers
	e.Name, e.Dir, e.InitialCluster = name, dir, name+"="+peer.String()
	e.AdvertisePeerUrls, e.ListenPeerUrls, e.ListenClientHttpUrls = []url.URL{peer}, nil, nil
	socket := url.URL{Scheme: "unix", Path: replaySocket(dir)}
	e.ListenClientUrls, e.AdvertiseClientUrls = []url.URL{socket}, []url.URL{socket}
	e.TickMs, e.ElectionMs = 10, 100
	e.QuotaBackendBytes = -1 // what was already written must not be refused now
	e.UnsafeNoFsync = true   // the data is synced when it is used
	e.EnableGRPCGateway = false
	e.ZapLoggerBuilder = embed.NewZapLoggerBuilder(lg)
	return e
}

func replaySocket(dir string) string { return filepath.Join(dir, "s") }

// Client returns a client for the copy. Close closes it.
func (r *Replay) Client() *clientv3.Client { return r.client }

// Endpoint returns the member's endpoint for an Admin.
func (r *Replay) Endpoint() string { return "unix://" + replaySocket(r.dir) }

// Close stops the member. Its database can then be opened, and contains everything in the log.
func (r *Replay) Close() {
	_ = r.client.Close()
	r.etcd.Close()
}

// ReplayedDatabase opens the database of a closed Replay in dir.
func ReplayedDatabase(dir string) (*os.File, error) { return os.Open(datadir.ToBackendFileName(dir)) }

// copyMember writes the data of a cluster with one member to dir: the database of cfg's member,
// and all later entries of its log, as committed.
func copyMember(lg *zap.Logger, cfg etcdconf.Config, dir string) error {
	from, err := readLog(lg, datadir.ToWALDir(cfg.DataDir))
	if err != nil {
		return err
	}
	file := datadir.ToBackendFileName(dir)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	if err := copyDatabase(cfg.DataDir, from.snapshot.GetIndex(), file); err != nil {
		return err
	}
	self := &membership.Member{
		ID:             types.ID(from.identity.GetNodeID()),
		RaftAttributes: membership.RaftAttributes{PeerURLs: []string{cfg.PeerURL}},
		Attributes:     membership.Attributes{Name: cfg.Name},
	}
	index, term := makeSoleMember(lg, file, types.ID(from.identity.GetClusterID()), self)
	if index == 0 {
		return errors.New("it has no data yet")
	}
	return from.write(lg, datadir.ToWALDir(dir), index, term)
}

// copyDatabase copies the member's database. If the member stopped while it was replacing this
// with a snapshot from the leader, it copies that.
func copyDatabase(dataDir string, snapshot uint64, to string) error {
	file := datadir.ToBackendFileName(dataDir)
	sent := filepath.Join(filepath.Dir(file), fmt.Sprintf("%016x.snap.db", snapshot))
	if _, err := os.Stat(sent); err == nil {
		file = sent
	}
	if _, err := etcddata.LastRevision(file); err != nil {
		return err
	}
	from, err := os.Open(file)
	if err != nil {
		return err
	}
	defer from.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, from) // shares the blocks if the file system can
	return errors.Join(err, out.Close())
}

// makeSoleMember makes self the only member in the database, and returns the last entry of the log that
// the database contains.
func makeSoleMember(lg *zap.Logger, file string, cluster types.ID, self *membership.Member) (index, term uint64) {
	be := backend.NewDefaultBackend(lg, file)
	defer be.Close()
	members := schema.NewMembershipBackend(lg, be)
	members.MustCreateBackendBuckets()
	if err := members.TrimMembershipFromBackend(); err != nil {
		return 0, 0
	}
	c := membership.NewClusterFromMembers(lg, cluster, nil)
	c.SetBackend(members)
	c.AddMember(self, true)
	be.ForceCommit()
	return schema.ReadConsistentIndex(be.ReadTx())
}

// memberLog is a member's log since its last snapshot.
type memberLog struct {
	identity *etcdserverpb.Metadata
	snapshot *walpb.Snapshot
	state    *raftpb.HardState
	entries  []*raftpb.Entry
}

func readLog(lg *zap.Logger, dir string) (memberLog, error) {
	l := memberLog{identity: &etcdserverpb.Metadata{}, snapshot: &walpb.Snapshot{}}
	snapshots, err := wal.ValidSnapshotEntries(lg, dir)
	if err != nil {
		return l, err
	}
	if n := len(snapshots); n > 0 {
		l.snapshot = snapshots[n-1]
	}
	w, err := wal.OpenForRead(lg, dir, l.snapshot)
	if err != nil {
		return l, err
	}
	defer w.Close()
	identity, state, entries, err := w.ReadAll()
	if err != nil {
		return l, err
	}
	l.state, l.entries = state, entries
	return l, proto.Unmarshal(identity, l.identity)
}

// write starts a new log after the entry at index, which is in the database. All later entries
// are marked as committed by the only voter.
func (l memberLog) write(lg *zap.Logger, dir string, index, term uint64) error {
	self := l.identity.GetNodeID()
	identity, err := proto.Marshal(l.identity)
	if err != nil {
		return err
	}
	var rest []*raftpb.Entry
	last := index
	for _, e := range l.entries {
		switch {
		case e.GetIndex() == index:
			term = e.GetTerm()
		case e.GetIndex() > index:
			rest, last = append(rest, withoutMembers(e)), e.GetIndex()
		}
	}
	if index == l.snapshot.GetIndex() {
		term = l.snapshot.GetTerm()
	}
	if len(rest) > 0 && rest[0].GetIndex() != index+1 {
		return fmt.Errorf("the log begins at entry %d, and the database ends at %d", rest[0].GetIndex(), index)
	}
	w, err := wal.Create(lg, dir, identity)
	if err != nil {
		return err
	}
	defer w.Close()
	w.SetUnsafeNoFsync()
	if err := w.SaveSnapshot(&walpb.Snapshot{Index: new(index), Term: new(term), ConfState: &raftpb.ConfState{Voters: []uint64{self}}}); err != nil {
		return err
	}
	return w.Save(&raftpb.HardState{Term: new(max(l.state.GetTerm(), term)), Vote: new(self), Commit: new(last)}, rest)
}

// withoutMembers replaces an entry about the old cluster's members with an empty entry.
func withoutMembers(e *raftpb.Entry) *raftpb.Entry {
	var r etcdserverpb.InternalRaftRequest
	setsMember := func() bool { return proto.Unmarshal(e.Data, &r) == nil && r.GetClusterMemberAttrSet() != nil }
	if e.GetType() == raftpb.EntryNormal && !setsMember() {
		return e
	}
	return &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Term: new(e.GetTerm()), Index: new(e.GetIndex())}
}
