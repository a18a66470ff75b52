package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/mirror"
)

const (
	askEvery    = 10 * time.Second
	requestTime = 20 * time.Second
	// unconfirmedFor is how long a job goes on without the masters, who may be giving the volume to another node.
	unconfirmedFor = 30 * time.Second
	jobTime        = 24 * time.Hour
)

// agent is Run's state. A job has its own copy of what it needs.
type agent struct {
	layout layout.Layout
	node   string
	log    *slog.Logger
	diskOf func(string) disk

	spec      volumes.Spec
	confirmed time.Time
	report    volumes.Report
	failed    map[string]time.Time // when each volume's last job did
	parents   map[string]bool      // the directories that have had volumes

	running *job
	cancel  context.CancelFunc
	done    chan error
}

// Run works until ctx ends.
func Run(ctx context.Context, l layout.Layout, node string, log *slog.Logger) error {
	a := &agent{
		layout: l, node: node, log: log, diskOf: diskOf, cancel: func() {}, done: make(chan error),
		failed: map[string]time.Time{}, parents: map[string]bool{l.Under(config.LocalStorage{}.Dir()): true},
	}
	for said := ""; ctx.Err() == nil; {
		switch err := a.exchange(ctx); {
		case err == nil:
			said = ""
			a.start(ctx)
		case err.Error() != said:
			said = err.Error()
			log.Warn("cannot reach the masters", "err", err)
		}
		if a.running != nil && !a.wanted(a.running) {
			a.cancel()
		}
		select {
		case <-ctx.Done():
		case <-time.After(askEvery):
		case err := <-a.done:
			a.finish(err)
		}
	}
	if a.running != nil {
		a.finish(<-a.done)
	}
	return nil
}

// exchange gets the spec, and sends the report.
func (a *agent) exchange(ctx context.Context) error {
	api, err := kube.API(a.layout.Kubeconfig("kubelet")) // the kubelet renews its certificate
	if err != nil {
		return err
	}
	defer api.Close()
	asking, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	spec, sent, err := volumes.Fetch(asking, api, a.node)
	if err != nil {
		return err
	}
	if len(a.report.Volumes) == 0 {
		a.report = sent
	}
	if !reflect.DeepEqual(spec.Backup, a.spec.Backup) {
		clear(a.failed)
	}
	a.spec, a.confirmed = spec, time.Now()
	a.look(time.Now())
	a.report.Restoring = spec.Backup != nil && slices.ContainsFunc(spec.Volumes, a.awaitsRestore)
	if len(spec.Volumes) == 0 || reflect.DeepEqual(a.report, sent) {
		return nil
	}
	sending, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return volumes.Send(sending, api, a.node, a.report)
}

// look updates the report. Before a deleted volume is given up, the job ends and the mirrors go, since those can be made again.
func (a *agent) look(now time.Time) {
	if a.running == nil {
		a.sweep()
	}
	next := survey(a.spec, a.report, a.diskOf, now)
	if a.running != nil && !next.GivenUpAt.Equal(a.report.GivenUpAt) {
		a.cancel()
		a.failed[a.running.Name] = now
		return
	}
	a.report = next
}

// wanted reports whether a job may go on. A restore only reads its repository, and no other job keeps it waiting.
func (a *agent) wanted(j *job) bool {
	ours := slices.ContainsFunc(a.spec.Volumes, func(v volumes.Entry) bool { return reflect.DeepEqual(v, j.Entry) })
	return ours && (j.Restore != "" || time.Since(a.confirmed) < unconfirmedFor &&
		reflect.DeepEqual(a.spec.Backup, &j.Backup) && !slices.ContainsFunc(a.spec.Volumes, a.awaitsRestore))
}

func (a *agent) awaitsRestore(v volumes.Entry) bool {
	return v.Restore != "" && v.Restore != a.report.Volumes[v.Name].Restored.ID
}

// due returns the volume that has waited longest for a job.
func (a *agent) due(now time.Time) (next volumes.Entry, found bool) {
	if a.spec.Backup == nil {
		return next, false
	}
	longest := a.spec.Backup.Every
	for _, v := range a.spec.Volumes {
		s := a.report.Volumes[v.Name]
		waited := min(now.Sub(s.Copied).Abs(), now.Sub(a.failed[v.Name]))
		switch {
		case a.awaitsRestore(v):
			return v, true
		case v.Restore == "" && waited > longest && (v.Copy && !s.Missing || v.Expired && !s.Expired):
			next, found, longest = v, true, waited
		}
	}
	return next, found
}

func (a *agent) start(ctx context.Context) {
	if a.running != nil {
		return
	}
	v, found := a.due(time.Now())
	if !found {
		return
	}
	j := &job{
		Entry: v, Backup: *a.spec.Backup, state: a.report.Volumes[v.Name], record: a.layout.Under(pauseRecord),
		diskOf: a.diskOf, groups: func() []string { return mirror.Groups(a.layout.Root, v.Name) },
	}
	ctx, a.cancel = context.WithTimeout(ctx, jobTime)
	a.running = j
	go func() {
		err := j.run(ctx)
		a.done <- errors.Join(err, ctx.Err())
	}()
}

func (a *agent) finish(err error) {
	j := a.running
	a.cancel()
	a.running = nil
	if errors.Is(err, context.Canceled) {
		return
	}
	if err != nil && j.state != a.report.Volumes[j.Name] {
		a.log.Warn("a job for a volume has failed", "claim", j.Claim, "err", err)
	}
	a.report.Volumes[j.Name] = j.state
	if errors.Is(err, exec.ErrNotFound) { // hactl apply is about to install it
		a.failed[j.Name] = time.Now().Add(askEvery - j.Every)
	} else if err != nil {
		a.failed[j.Name] = time.Now()
	}
}

// sweep removes the mirrors that are not needed, and those on a short disk.
func (a *agent) sweep() {
	needed := map[string]bool{}
	for _, v := range a.spec.Volumes {
		a.parents[filepath.Dir(v.Path)], needed[workDir(v)] = true, v.Copy
	}
	for parent := range a.parents {
		short := a.diskOf(parent).spare < 0
		entries, _ := os.ReadDir(filepath.Join(parent, workName)) // it may not exist
		for _, e := range entries {
			if dir := filepath.Join(parent, workName, e.Name()); short || !needed[dir] {
				_ = mirror.Remove(dir) // the next sweep tries again
			}
		}
	}
}
