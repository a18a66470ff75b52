package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
)

// This file is what package restore uses of bootstrap.

// Restore tells bootstrap's steps that the cluster is created from a backup.
type Restore struct {
	Backup string // its name, which must be the same on all machines
	// Secrets are the backup's. The machines find each other with its gossip key, since the token may
	// have expired.
	Secrets rendezvous.Secrets
	Brings  []string // files that this machine lacks, and the restore will write

	exists func(context.Context) bool // see Session.Agree
}

// mends reports whether a component refuses to start for want of a file that the restore will write.
func (r *Restore) mends(refusal kube.Refusal) bool {
	return r != nil && slices.ContainsFunc(r.Brings, func(path string) bool { return strings.Contains(refusal.Why, path) })
}

// RestoreRecord is what the journal keeps of a restore, so that a later run can continue it.
type RestoreRecord struct {
	Backup string `json:"backup"`
	// Replaces is the id of the cluster to which this machine belonged when the restore began;
	// empty: none.
	Replaces string `json:"replaces,omitempty"`
}

// Session lets a restore run bootstrap's steps between its own. It holds the machine's command lock
// and the journal until it is closed.
type Session struct {
	Last Record // the previous command's journal
	r    *run
}

// BeginRestore opens a Session, which the caller closes.
func BeginRestore(cfg Config, restore Restore) (*Session, error) {
	cfg.Restore = &restore
	r := newRun(cfg)
	if err := r.identify(); err != nil {
		return nil, err
	}
	last, err := r.begin(CommandRestore)
	if err != nil {
		return nil, err
	}
	return &Session{last, r}, nil
}

// Record adds to the journal which restore this is, and whether an earlier command has completed it.
func (s *Session) Record(restore RestoreRecord, repeated bool) {
	s.r.journal.Restore, s.r.journal.Repeated = &restore, repeated
}

// Step returns one of bootstrap's steps by name.
func (s *Session) Step(name string) steps.Step {
	all := s.r.steps()
	return all[slices.Index(steps.Names(all), name)]
}

// Run runs steps, and records them in the journal. It stops early if this machine becomes a spare.
func (s *Session) Run(ctx context.Context, all []steps.Step) error { return s.r.runSteps(ctx, all) }

// StartOver makes the other machines see this one as having the backup's keys and no member, whatever
// it was before.
func (s *Session) StartOver() {
	s.r.card.setPhase(rendezvous.HasSecrets)
	s.r.card.setFingerprint(s.r.cfg.Restore.Secrets.Fingerprint())
}

// Agree waits for the other machines, and reports whether this one creates the cluster; if not, it
// joins. exists reports whether a master already runs the restored cluster: its agent does not come to
// this rendezvous.
func (s *Session) Agree(ctx context.Context, exists func(context.Context) bool) (create bool, err error) {
	s.r.cfg.Restore.exists = exists
	n, err := s.r.agree(ctx)
	if err == nil && n.Do != Create && n.Do != Join {
		err = fmt.Errorf("this machine restores a backup, but was told to %s", n.Do)
	}
	return n.Do == Create, err
}

// Created tells the other machines that this one has created the cluster.
func (s *Session) Created() { s.r.enterPhase(rendezvous.Member) }

// AwaitCluster waits until a member of the cluster responds.
func (s *Session) AwaitCluster(ctx context.Context) error {
	admin, err := s.r.admin()
	if err != nil {
		return err
	}
	for {
		_, err := admin.Members(ctx)
		if err == nil {
			return nil
		}
		s.r.SayWaiting(why(err))
		if !sleep.For(ctx, pauseTime) {
			return waitError(ctx, err)
		}
	}
}

// Join makes this machine a new member of the cluster, or a spare.
func (s *Session) Join(ctx context.Context) (note string, err error) {
	if note, err = s.r.joinOrStandBy(ctx); err != nil || s.r.result.Spare {
		return note, err
	}
	return note, s.r.recordGeneration(ctx)
}

// Resume takes the place of Agree on a machine that is already a member.
func (s *Session) Resume(ctx context.Context) (note string, err error) {
	own, err := readLocalState(s.r.cfg.Layout, s.r.cluster)
	if err != nil {
		return "", err
	}
	return s.r.resume(ctx, own)
}

// Finish records that all steps are done.
func (s *Session) Finish() (*Result, error) { return &s.r.result, s.r.finish() }

// Close leaves the rendezvous, and releases the lock.
func (s *Session) Close() { s.r.close() }

// restoreKey is the rendezvous's key, which everybody who has the backup can derive.
func (r *run) restoreKey() ([]byte, error) {
	gossip, err := pki.ParseGossipKey(master.GossipKeyIn(r.cfg.Restore.Secrets))
	if err != nil {
		return nil, fmt.Errorf("the backup's gossip key: %w", err)
	}
	return rendezvous.RestoreKey(gossip, r.cluster.Name)
}

// restoredOthers stands in for the masters that are already in the restored cluster.
func (r *run) restoredOthers(ctx context.Context) []Other {
	if r.cfg.Restore == nil || r.cfg.Restore.exists == nil || !r.cfg.Restore.exists(ctx) {
		return nil
	}
	return []Other{{
		Name: "a restored master", Phase: rendezvous.Member, Alive: true,
		Config: rendezvous.HashConfig(r.text), CA: r.card.fingerprint(), Restores: r.cfg.Restore.Backup,
	}}
}

// recordGeneration records which cluster this machine has joined, so that a later run knows it even
// before the member has started.
func (r *run) recordGeneration(ctx context.Context) error {
	client, err := r.etcdClient()
	if err != nil {
		return err
	}
	defer client.Close()
	g, err := etcdadmin.GenerationOf(ctx, client)
	if err != nil {
		return err
	}
	return g.Save(r.cfg.Layout.State())
}

// RefuseMixedState refuses to start a master's old data with the keys that an unfinished restore has
// installed, and to start in the middle of an undo.
func RefuseMixedState(l layout.Layout) error {
	change, pending := checkpoint.Pending(l)
	if !pending || change.Stage == checkpoint.Undone {
		return nil
	}
	if change.Stage == checkpoint.Undoing {
		return exitcode.Errorf(exitcode.Refused, "hactl restore --undo was interrupted on this machine").WithHint("hactl restore --undo")
	}
	own, err := ownClusterID(l)
	if err != nil || own != change.Back || change.Back == "" {
		return err
	}
	files, err := checkpoint.Open(l, change.Back)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // somebody has removed the copy
	}
	if err != nil || !files.Keys {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "the unfinished restore of %s has replaced the keys that this machine's data needs", change.Backup).
		WithHint("to continue, the same hactl restore again; to go back, hactl restore --undo")
}

// ownClusterID is the ID of the etcd cluster that this machine is in; empty: none.
func ownClusterID(l layout.Layout) (string, error) {
	g, err := etcddata.ReadGeneration(l.State())
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return g.ClusterID, err
}
