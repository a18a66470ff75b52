package job

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/exitcode"
)

// catchUp is how many of the newest backups a master fetches if it lacks them. It keeps them like
// its own, so in time it has as many as the configuration says.
const catchUp = 3

// Peer is another master's agent.
type Peer struct {
	Name string
	// Open requests a path that Handlers serves. It returns fs.ErrNotExist if there is none.
	Open func(ctx context.Context, path string) (io.ReadCloser, error)
}

// Copy fetches the newest backups that this master lacks from the others, unless a share or a
// bucket has the newest one. It returns their names, and records in the ledger whether it failed.
// A dry run only returns the names.
func (j *Job) Copy(ctx context.Context, peers []Peer, dryRun bool) (copied []string, err error) {
	s, err := j.cfg.Ledger.State(ctx)
	if err != nil {
		return nil, err
	}
	copied, err = j.copyAll(ctx, s, peers, dryRun)
	if dryRun || errors.Is(ctx.Err(), context.Canceled) {
		return copied, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), etcdWait) // even if there is no time left
	defer cancel()
	var failed *ledger.Failure
	if err != nil {
		failed = failure(err, time.Now().UTC().Truncate(time.Second))
	} else if s.Uncopied[j.cfg.Master] == nil {
		return copied, nil
	}
	return copied, errors.Join(err, j.cfg.Ledger.Update(ctx, func(s *ledger.State) { s.NoteCopy(j.cfg.Master, failed) }))
}

// copyAll fills the destinations that are on the masters' own disks.
func (j *Job) copyAll(ctx context.Context, s ledger.State, peers []Peer, dryRun bool) (copied []string, err error) {
	targets, errs := Destinations(j.cfg.Cluster, j.cfg.Layout)
	for i, to := range j.cfg.Cluster.Etcd.Backup.To {
		if !slices.Contains(s.OnlyOnOwnDisks(), to) {
			errs[i] = nil
		} else if errs[i] == nil {
			var names []string
			names, errs[i] = j.copyTo(ctx, targets[i], to, s.Newest().Newest, peers, dryRun)
			copied = append(copied, names...)
		}
	}
	return copied, errors.Join(errs...)
}

// offer is a complete backup, and who has it.
type offer struct {
	backup.Entry
	here bool
	from []Peer
}

// copyTo fills t, the destination with the URL to. newest is the name of the cluster's newest backup.
func (j *Job) copyTo(ctx context.Context, t backup.Target, to, newest string, peers []Peer, dryRun bool) (copied []string, err error) {
	own, err := List(ctx, t)
	if err != nil {
		return nil, err
	}
	query := "?destination=" + url.QueryEscape(to)
	latest, _ := backup.ParseName(newest, 0)
	offers, unasked := offersOf(ctx, own, latest.ID, peers, query)
	var errs []error
	for _, o := range offers[:min(len(offers), catchUp, j.cfg.Cluster.Etcd.Backup.Keep)] {
		if o.here {
			continue
		}
		if dryRun {
			copied = append(copied, o.Name)
			continue
		}
		var tries []error
		for _, p := range o.from {
			if err := j.fetch(ctx, t, p, o.Entry, query); err != nil {
				tries = append(tries, fmt.Errorf("copy %s from %s: %w", o.Name, p.Name, err))
				continue
			}
			copied, tries = append(copied, o.Name), nil
			break
		}
		errs = append(errs, tries...)
	}
	// A master that does not answer only matters if nobody else has the newest backup.
	if unasked != nil && !slices.ContainsFunc(offers, func(o offer) bool { return o.Name == newest }) {
		errs = append(errs, exitcode.Errorf(exitcode.Unreachable, "no master that answers has %s: %w", newest, unasked).
			WithHint("hactl backup save, on a master that runs"))
	}
	return copied, errors.Join(errs...)
}

// offersOf returns the complete backups with this id that any master has, the newest first, and
// the errors of the masters that could not be asked.
func offersOf(ctx context.Context, own []backup.Entry, id string, peers []Peer, query string) ([]offer, error) {
	var offers []offer
	add := func(listed []backup.Entry, note func(*offer)) {
		for _, l := range listed {
			e, ok := backup.ParseName(l.Name, l.Size)
			if !ok || !e.Whole || e.ID != id {
				continue
			}
			i := slices.IndexFunc(offers, func(o offer) bool { return o.Name == e.Name })
			if i < 0 {
				i, offers = len(offers), append(offers, offer{Entry: e})
			}
			note(&offers[i])
		}
	}
	add(own, func(o *offer) { o.here = true })
	var errs []error
	for _, p := range peers {
		listed, err := p.list(ctx, query)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // older releases offer nothing
			errs = append(errs, fmt.Errorf("%s: %w", p.Name, err))
		}
		add(listed, func(o *offer) { o.from = append(o.from, p) })
	}
	slices.SortFunc(offers, func(a, b offer) int { return cmp.Or(cmp.Compare(b.Revision, a.Revision), b.Made.Compare(a.Made)) })
	return offers, errors.Join(errs...)
}

// peerWait is how long another master may take to list its backups, or to begin to send one.
const peerWait = 30 * time.Second

func (p Peer) list(ctx context.Context, query string) (all []backup.Entry, err error) {
	ctx, cancel := context.WithTimeout(ctx, peerWait)
	defer cancel()
	r, err := p.Open(ctx, servedAt+query)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	err = json.NewDecoder(r).Decode(&all)
	return all, err
}

// fetch stores a peer's backup in t, and removes old ones there.
func (j *Job) fetch(ctx context.Context, t backup.Target, p Peer, e backup.Entry, query string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	late := time.AfterFunc(peerWait, cancel)
	r, err := p.Open(ctx, servedAt+"/"+e.Name+query)
	late.Stop()
	if err != nil {
		return err
	}
	defer r.Close()
	spool, err := j.newSpool()
	if err != nil {
		return err
	}
	defer spool.Close()
	size, err := io.Copy(newSpaceChecked(spool, j.cfg.Layout.State(), j.cfg.Layout), backup.Watch(ctx, r))
	if err != nil {
		return err
	}
	if size != e.Size {
		return fmt.Errorf("%w: %d of %d bytes came", backup.ErrCut, size, e.Size)
	}
	stored, err := j.store(ctx, t, Result{Name: e.Name, Size: size}, spool)
	if err == nil && stored.Unpruned != "" {
		err = fmt.Errorf("old ones were not removed: %s", stored.Unpruned)
	}
	return err
}
