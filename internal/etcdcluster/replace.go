package etcdcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
)

// Replacement says what Replace will do, or has done.
type Replacement struct {
	Steps []Step `json:"steps"`
	// Aside is where the old data are moved; empty if there are none.
	Aside string `json:"dataMovedTo,omitempty"`
}

// PlanReplace returns what Replace would do on this machine, or why it would refuse. It makes the
// other members read every key, to compare them.
func (a *Admin) PlanReplace(ctx context.Context, cfg Config) (Replacement, error) {
	if !OwnsAddress(cfg) { // the master with that address would be replaced
		return Replacement{}, exitcode.Errorf(exitcode.Refused, "%s is the machine at %s, and this one does not have that address", cfg.Name, hostname(cfg.PeerURL)).
			WithHint("a copy of its disk: hactl reset --force, on this machine; a new address: write it into cluster.yaml on every master, then hactl bootstrap")
	}
	ms, err := a.Members(ctx)
	if err != nil {
		return Replacement{}, err
	}
	data := hasData(cfg.DataDir)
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

// hasData reports whether dir has a member's data. An empty folder does not count,
// because a disk may be mounted there.
func hasData(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, memberDir))
	return !errors.Is(err, fs.ErrNotExist)
}

// memberDir is the folder in etcd's data folder that contains all data.
const memberDir = "member"

// moveAside moves the data in dir to aside or, if a disk is mounted at dir, into a folder of
// that name on the disk.
func moveAside(dir, aside string) error {
	err := atomicfile.MoveAside(dir, aside)
	if !errors.Is(err, syscall.EBUSY) {
		return err
	}
	within := filepath.Join(dir, filepath.Base(aside))
	if err := os.Mkdir(within, 0o700); err != nil {
		return err
	}
	return os.Rename(filepath.Join(dir, memberDir), filepath.Join(within, memberDir))
}

func planReplace(ms []MemberStatus, cfg Config, data bool) (Replacement, error) {
	var r Replacement
	if data {
		r.Aside = fmt.Sprintf("%s%s%s", cfg.DataDir, replaceMark, time.Now().UTC().Format(asideTime))
	}
	add := Step{AddLearner, Peer{cfg.Name, cfg.PeerURL}, "", "this machine becomes a new member"}
	for _, m := range ms {
		mine := slices.Contains(m.PeerURLs, cfg.PeerURL)
		if m.IDText == "" || m.Unlisted || !mine && m.Name != cfg.Name {
			continue
		}
		if mine && m.Name == "" && m.Role == Learner {
			return r, nil // it was already added and has never started
		}
		s := Step{Remove, Peer{cfg.Name, firstOf(m.PeerURLs)}, m.IDText, "its data are given up"}
		if m.Reachable {
			return r, &RefusedError{Step: s, Why: "it runs and answers", Safe: "stop it first, if it runs on this machine and its data are really to be given up; if it runs on another one, this machine has a copy of its disk: hactl reset --force here"}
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

func firstOf(urls []string) string {
	if len(urls) == 0 {
		return ""
	}
	return urls[0]
}

// Replace makes this machine, whose member must not run, a new member of the cluster. It moves
// the old data aside, removes the old member, adds a new one as a learner, and writes the
// intent to join. Then the member can be started, and promoted once it has caught up. If
// Replace was interrupted, it can be repeated; until it is complete, the member does not start.
func (a *Admin) Replace(ctx context.Context, cfg Config) (Replacement, error) {
	unlock, err := lockState(cfg.StateDir)
	if err != nil {
		if errors.Is(err, ErrInUse) {
			return Replacement{}, exitcode.Errorf(exitcode.Refused, "replace %s: it runs: %w", cfg.Name, err).
				WithHint("stop it first, if its data are really to be given up: systemctl stop hactl-etcd, or hactl dev stop %s", cfg.Name)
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
		if err := labelData(cfg); err != nil {
			a.cfg.Logger.Warn("the old data are kept without their intent", "err", err)
		}
		mounted := isMount(cfg.DataDir)
		if err := moveAside(cfg.DataDir, r.Aside); err != nil {
			return r, fmt.Errorf("replace %s: move the old data aside: %w", cfg.Name, err)
		}
		if mounted {
			r.Aside = filepath.Join(cfg.DataDir, filepath.Base(r.Aside))
		}
	}
	for _, s := range r.Steps {
		if s.Kind == AddLearner { // the old member's alarm outlasts it
			if _, _, err := a.SettleCorrupt(ctx); err != nil {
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
	if err := a.become(ctx, cfg, in); err != nil {
		return r, fmt.Errorf("replace %s: record the intent: %w", cfg.Name, err)
	}
	return r, nil
}

// awaitListed waits until the members list the new one, because a member that is behind may
// answer first.
func (a *Admin) awaitListed(ctx context.Context, cfg Config) (Intent, error) {
	until := time.Now().Add(settleTime)
	for {
		ms, err := a.Members(ctx)
		var in Intent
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
func joinIntent(ms []MemberStatus, cfg Config) (Intent, error) {
	in := NewIntent(cfg.Cluster, cfg.Name, nil)
	in.Action = Join
	for _, m := range ms {
		if m.IDText == "" || m.Unlisted {
			continue
		}
		if in.ClusterID == "" {
			in.ClusterID = m.ClusterID
		}
		p := Peer{nameOf(m), firstOf(m.PeerURLs)}
		if p.URL == cfg.PeerURL {
			p.Name, in.MemberID = cfg.Name, m.IDText
		}
		in.Peers = append(in.Peers, p)
	}
	if in.MemberID == "" {
		return in, fmt.Errorf("replace %s: %w: at %s", cfg.Name, ErrNoMember, cfg.PeerURL)
	}
	return in, in.validate()
}
