package node

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os/exec"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/barrier"
	"github.com/hactl/hactl/internal/volumes/mirror"
)

const (
	askEvery    = 10 * time.Second
	requestTime = 20 * time.Second
	taskTime    = 24 * time.Hour
	listedFor   = 10 * time.Minute // long enough for hactl volume restore to read it
)

// agent is Run's state. A task has its own copy of what it needs.
type agent struct {
	layout layout.Layout
	node   string
	log    *slog.Logger
	diskOf func(string) disk

	spec        volumes.Spec
	owners      atomic.Pointer[map[string]*volumes.OwnerStatus] // the spec's, which tasks read
	confirmed   time.Time
	report      volumes.Report
	lacksRestic bool
	tried       map[string]time.Time // by volume: the last attempt that state.Copied does not tell of
	backoffs    map[string]backoff   // by volume
	joined      map[string]string    // by namespace: the last round
	stride      map[string]int64     // by namespace; see strideAfter
	parents     map[string]bool      // the directories that have had volumes
	freeing     map[uint64]freeing   // by device

	running map[string]*task // by namespace
	lanes   lanes
	results chan job
	ended   chan string // a task's namespace
}

func newAgent(l layout.Layout, node string, log *slog.Logger) *agent {
	return &agent{
		layout: l, node: node, log: log, diskOf: diskOf,
		tried: map[string]time.Time{}, backoffs: map[string]backoff{}, joined: map[string]string{}, freeing: map[uint64]freeing{},
		stride: map[string]int64{}, parents: map[string]bool{l.Under(config.LocalStorage{}.Dir()): true},
		running: map[string]*task{}, lanes: newLanes(), results: make(chan job), ended: make(chan string),
	}
}

// Run works until ctx ends.
func Run(ctx context.Context, l layout.Layout, node string, log *slog.Logger) error {
	a := newAgent(l, node, log)
	for said := ""; ctx.Err() == nil; {
		switch err := a.exchange(ctx); {
		case err == nil:
			said = ""
			for namespace, all := range a.due(time.Now()) {
				a.start(ctx, namespace, all)
			}
		case err.Error() != said:
			said = err.Error()
			log.Warn("cannot reach the masters", "err", err)
		}
		for _, t := range a.running {
			a.endUnwanted(t)
		}
		a.collect(ctx.Done(), time.After(askEvery))
	}
	for len(a.running) > 0 {
		a.collect(nil, nil)
	}
	return nil
}

// collect waits for news from a task, or for one of two channels.
func (a *agent) collect(done <-chan struct{}, tick <-chan time.Time) {
	select {
	case <-done:
	case <-tick:
	case j := <-a.results:
		a.note(j)
	case namespace := <-a.ended:
		t := a.running[namespace]
		t.cancel()
		if t.took > 0 {
			a.stride[namespace] = strideAfter(t.took, t.jobs[0].Every)
		}
		delete(a.running, namespace)
	}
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
		clear(a.tried)
		clear(a.backoffs)
	}
	a.spec, a.confirmed = spec, time.Now()
	a.owners.Store(&spec.Owners)
	a.look(time.Now())
	maps.DeleteFunc(a.report.Listings, func(_ string, l volumes.Listing) bool { return time.Since(l.At).Abs() > listedFor })
	if len(a.report.Listings) == 0 {
		a.report.Listings = nil // as in the report that was sent
	}
	_, err = exec.LookPath("restic")
	a.lacksRestic = err != nil
	a.report.Restoring = spec.Backup != nil && slices.ContainsFunc(spec.Volumes, a.awaitsRestore)
	if len(spec.Volumes) == 0 || reflect.DeepEqual(a.report, sent) {
		return nil
	}
	sending, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return volumes.Send(sending, api, a.node, a.report)
}

func (a *agent) start(ctx context.Context, namespace string, all []volumes.Entry) {
	t := &task{record: a.layout.Under(pauseRecords + "-" + namespace), lanes: a.lanes, tell: func(j job) { a.results <- j }}
	for _, v := range all {
		t.jobs = append(t.jobs, &job{
			Entry: v, Backup: *a.spec.Backup, state: a.report.Volumes[v.Name], backoff: a.backoffs[v.Name], dropped: newLatch(),
			diskOf: a.diskOf, groups: func() []string { return mirror.Groups(a.layout.Root, v.Name) },
			owner: func() *volumes.OwnerStatus { return (*a.owners.Load())[v.Name] },
		})
	}
	t.whole = !slices.ContainsFunc(a.spec.Volumes, func(v volumes.Entry) bool {
		return v.Copy && v.Namespace() == namespace && !slices.ContainsFunc(all, func(in volumes.Entry) bool { return in.Name == v.Name })
	})
	round, shared := a.spec.Rounds[namespace]
	t.join = alone(!shared)
	if a.hasNewRound(namespace) && !t.restores() && all[0].Copy {
		a.joined[namespace], t.join = round.ID, a.joining(namespace, round)
	}
	ctx, t.cancel = context.WithTimeout(ctx, taskTime)
	a.running[namespace] = t
	go func() {
		_ = t.run(ctx) // it has told its errors
		a.ended <- namespace
	}()
}

func alone(only bool) joinFunc {
	return func(context.Context) (*barrier.Barrier, func(), error) { return barrier.Alone(only), func() {}, nil }
}

// joining enters a round. If the board cannot be used, the volumes still get their copies.
func (a *agent) joining(namespace string, round barrier.Round) joinFunc {
	return func(ctx context.Context) (*barrier.Barrier, func(), error) {
		api, err := kube.API(a.layout.Kubeconfig("kubelet"))
		if err == nil {
			var b *barrier.Barrier
			if b, err = barrier.Join(ctx, volumes.Board{API: api, Namespace: namespace}, round, a.node); err == nil {
				return b, func() { b.Leave(ctx); api.Close() }, nil
			}
			api.Close()
		}
		if errors.Is(err, barrier.ErrOver) {
			return nil, nil, err
		}
		a.log.Warn("cannot meet the other nodes of a namespace", "namespace", namespace, "err", err)
		return alone(false)(ctx)
	}
}

// note takes a job's result into the report.
func (a *agent) note(j job) {
	if j.err != nil && j.state != a.report.Volumes[j.Name] {
		a.log.Warn("a job for a volume has failed", "claim", j.Claim, "err", j.err)
	}
	a.report.Volumes[j.Name], a.backoffs[j.Name] = j.state, j.backoff
	if j.List {
		if a.report.Listings == nil {
			a.report.Listings = map[string]volumes.Listing{}
		}
		a.report.Listings[j.Name] = j.listing
		return
	}
	switch _, shared := a.spec.Rounds[j.Namespace()]; {
	case errors.Is(j.err, exec.ErrNotFound): // hactl apply is about to install it
		a.tried[j.Name] = time.Now().Add(askEvery - a.period(j.Namespace(), j.Every))
	case j.err != nil || shared: // however long the upload has taken, the next copy is to be in a round
		a.tried[j.Name] = time.Now()
	}
}
