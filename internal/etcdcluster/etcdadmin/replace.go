package etcdadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// Replacement says what Replace will do, or has done.
type Replacement struct {
	Steps []Step `json:"steps"`
	// Aside is where the old data is moved; empty if there is none.
	Aside string `json:"dataMovedTo,omitempty"`
}

// PlanReplace returns what Replace would do on this machine, or why it would refuse. It makes the
// other members read every key, to compare them.
func (a *Admin) PlanReplace(ctx context.Context, cfg etcdconf.Config) (Replacement, error) {
	if !etcdconf.OwnsAddress(cfg) { // the master with that address would be replaced
		return Replacement{}, exitcode.Errorf(exitcode.Refused, "%s is the machine at %s, and this one does not have that address",
			cfg.Name, wire.Hostname(cfg.PeerURL)).
			WithHint("a copy of its disk: hactl reset --wipe-voter, on this machine; a new address: write it into cluster.yaml on every master, then hactl bootstrap")
	}
	ms, err := a.Members(ctx)
	if err != nil {
		return Replacement{}, err
	}
	data := etcddata.HasData(cfg.DataDir)
	if data {
		if err := checkSpaceForNewData(ms, cfg); err != nil {
			return Replacement{}, err
		}
	}
	unaccused := slices.Clone(ms) // an alarm may name the wrong member, so checkSource judges them
	for i := range unaccused {
		unaccused[i].Alarms = nil
	}
	r, err := planReplace(unaccused, cfg, data)
	if err != nil {
		return r, err
	}
	return r, a.checkSource(ctx, ms, cfg)
}

func planReplace(ms []MemberStatus, cfg etcdconf.Config, data bool) (Replacement, error) {
	var r Replacement
	if data {
		r.Aside = atomicfile.UnusedName(cfg.DataDir+etcddata.ReplaceMark, etcddata.AsideTime)
	}
	add := Step{AddLearner, cfg.Peer(), "", "this machine becomes a new member"}
	for _, m := range onlyMembers(ms) {
		mine := slices.Contains(m.PeerURLs, cfg.PeerURL)
		if !mine && m.Name != cfg.Name {
			continue
		}
		if mine && m.Name == "" && m.Role == Learner {
			return r, nil // it was already added and has never started
		}
		s := Step{Remove, etcddata.Peer{Name: cfg.Name, URL: wire.FirstURL(m.PeerURLs)}, m.IDText, "its data is given up"}
		if m.Reachable {
			return r, &RefusedError{Step: s, Why: "it is running and reachable",
				Safe: "stop it first, if it runs on this machine and its data is really to be given up; " +
					"if it runs on another one, this machine has a copy of its disk: hactl reset --wipe-voter here"}
		}
		if err := Guard(ms, s); err != nil {
			return r, err
		}
		r.Steps = append(r.Steps, s)
		ms = slices.DeleteFunc(slices.Clone(ms), func(o MemberStatus) bool { return o.IDText == m.IDText })
	}
	if err := Guard(ms, add); err != nil {
		return r, err
	}
	r.Steps = append(r.Steps, add)
	return r, nil
}

// Replace makes this machine, whose member must not run, a new member of the cluster. It moves
// the old data aside, removes the old member, adds a new one as a learner, and writes the
// intent to join. Then the member can be started, and promoted once it has caught up. If
// Replace was interrupted, it can be repeated; until it is complete, the member does not start.
func (a *Admin) Replace(ctx context.Context, cfg etcdconf.Config) (Replacement, error) {
	unlock, err := etcddata.Lock(cfg.StateDir)
	if err != nil {
		if errors.Is(err, etcddata.ErrInUse) {
			return Replacement{}, exitcode.Errorf(exitcode.Refused, "replace %s: it runs: %w", cfg.Name, err).
				WithHint("stop it first, if its data is really to be given up: %s", cfg.Commands.StopEtcd(cfg.Name))
		}
		return Replacement{}, err
	}
	defer unlock()
	r, err := a.PlanReplace(ctx, cfg)
	if err != nil {
		return r, err
	}
	if r.Aside != "" {
		// PutBack needs the label. This may fail if the disk is the reason for the replacement.
		if err := etcddata.LabelData(cfg.StateDir, cfg.DataDir); err != nil {
			a.cfg.Logger.Warn("the old data is kept without its intent", "err", err)
		}
		mounted := etcddata.IsMount(cfg.DataDir)
		if err := etcddata.MoveAside(cfg.DataDir, r.Aside); err != nil {
			return r, fmt.Errorf("replace %s: move the old data aside: %w", cfg.Name, err)
		}
		if mounted {
			r.Aside = filepath.Join(cfg.DataDir, filepath.Base(r.Aside))
		}
	}
	for _, s := range r.Steps {
		if s.Kind == AddLearner { // the old member's alarm outlasts it
			if _, _, err := a.ReconcileCorruptAlarm(ctx); err != nil {
				return r, fmt.Errorf("replace: %w", err)
			}
		}
		if _, err := a.Do(ctx, s); err != nil {
			return r, fmt.Errorf("replace: %w", err)
		}
	}
	in, err := a.awaitListed(ctx, cfg)
	if err != nil {
		return r, err
	}
	if err := a.recordIntent(ctx, cfg, in); err != nil {
		return r, fmt.Errorf("replace %s: record the intent: %w", cfg.Name, err)
	}
	return r, nil
}

// awaitListed waits until the members list the new one, because a member that is behind may
// answer first.
func (a *Admin) awaitListed(ctx context.Context, cfg etcdconf.Config) (etcddata.Intent, error) {
	until := time.Now().Add(settleTime)
	for {
		ms, err := a.Members(ctx)
		var in etcddata.Intent
		if err == nil {
			in, err = joinIntent(ms, cfg)
		}
		if err == nil || time.Now().After(until) {
			return in, err
		}
		if !sleep.For(ctx, retryPause) {
			return in, errors.Join(ctx.Err(), err)
		}
	}
}

// joinIntent returns the intent to join as the new member that the cluster lists for cfg.
func joinIntent(ms []MemberStatus, cfg etcdconf.Config) (etcddata.Intent, error) {
	in := etcddata.NewIntent(cfg.Cluster, cfg.Name, nil)
	in.Action = etcddata.Join
	for _, m := range onlyMembers(ms) {
		in.ClusterID = cmp.Or(in.ClusterID, m.ClusterID)
		p := etcddata.Peer{Name: nameOf(m), URL: wire.FirstURL(m.PeerURLs)}
		if p.URL == cfg.PeerURL {
			p.Name, in.MemberID = cfg.Name, m.IDText
		}
		in.Peers = append(in.Peers, p)
	}
	if in.MemberID == "" {
		return in, fmt.Errorf("replace %s: %w: at %s", cfg.Name, ErrNoMember, cfg.PeerURL)
	}
	return in, in.Validate()
}

// recordIntent makes in, the intent to join a cluster, this machine's. The cluster's generation is recorded
// with it, because the machine's certificate and its balancer depend on that before the member runs.
func (a *Admin) recordIntent(ctx context.Context, cfg etcdconf.Config, in etcddata.Intent) error {
	g, err := a.generation(ctx)
	if err != nil {
		return err
	}
	old, err := etcddata.ReadIntent(cfg.StateDir)
	was, diverged := err == nil && old.State != etcddata.Pending, etcddata.Diverged(cfg.StateDir) != ""
	differs := diverged || old.ClusterID != in.ClusterID
	otherHistory := was && differs
	if left, _ := etcddata.ReadGeneration(cfg.StateDir); otherHistory && !g.Replaces(left) {
		if err := etcddata.NoteRewind(cfg.StateDir, in.ClusterID); err != nil {
			return err
		}
	}
	later := g.Number > 1 && g.ClusterID == in.ClusterID
	if later {
		if err := g.Announce(cfg.StateDir); err != nil {
			return err
		}
	}
	if err := in.Write(cfg.StateDir); err != nil {
		return err
	}
	errs := []error{etcddata.RemoveNote(cfg.StateDir, layout.EtcdDiscardName)} // or it would apply again if the old data was put back
	if was {
		errs = append(errs, etcddata.NoteExchange(cfg.StateDir, otherHistory))
	}
	if later {
		errs = append(errs, g.Save(cfg.StateDir))
	}
	return errors.Join(errs...)
}

// checkSpaceForNewData returns a refusal if cfg's disk has no room for the data of the cluster ms,
// in addition to its old data.
func checkSpaceForNewData(ms []MemberStatus, cfg etcdconf.Config) error {
	var size int64
	for _, m := range ms {
		size = max(size, m.DBSize)
	}
	if err := etcddata.CheckSpaceForMember(size, cfg.DataDir); err != nil {
		return fmt.Errorf("replace %s: %w", cfg.Name, err)
	}
	return nil
}
