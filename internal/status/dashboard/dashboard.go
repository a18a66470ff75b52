package dashboard

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/trend"
)

const (
	// fresh is how long one answer of the cluster is used for all requests.
	fresh = time.Second
	// queryTimeout limits one query; it allows for masters that do not respond.
	queryTimeout = 5 * time.Second
	// Memory is how far back the page can show events.
	Memory = 7 * 24 * time.Hour
	// trendsFresh is how long the masters' metrics are used: they have a new one each minute.
	trendsFresh = trend.Every / 2
	// maxEvents is how many events are kept, about as many as three masters' files hold.
	maxEvents = 24000
)

// Config says where the page gets its data.
type Config struct {
	Report func(context.Context) *status.Report
	// Events returns the events that it has not returned before, and the masters that did not answer.
	Events func(context.Context) (events []event.Event, silent []string, err error)
	// Trends returns the metrics of the masters that answer, by name. Nil: the page has none.
	Trends func(context.Context) map[string][]trend.Sample
	// Nodes returns Kubernetes' nodes, with the help of a new report. Nil: the page has none.
	Nodes func(context.Context, *status.Report) ([]status.KubeNode, error)
}

// Dashboard serves the page, and remembers the latest answers.
type Dashboard struct {
	cfg Config

	mu      sync.Mutex
	asked   time.Time
	plotted time.Time // when Trends was last called
	latest  snapshot
}

// snapshot is what is known about the cluster at one moment.
type snapshot struct {
	report *status.Report
	events []event.Event // of the last Memory, oldest first
	silent []string      // masters whose events cannot be read now
	why    string        // why no master's events can be read; empty: some can
	trends map[string][]trend.Sample
	nodes  nodeList
}

// New checks cfg.
func New(cfg Config) (*Dashboard, error) {
	if cfg.Report == nil || cfg.Events == nil {
		return nil, errors.New("dashboard: Report and Events must be given")
	}
	return &Dashboard{cfg: cfg}, nil
}

// look queries the cluster, unless that was done a moment ago.
func (d *Dashboard) look(ctx context.Context) snapshot {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.asked) < fresh {
		return d.latest
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout) // other requests use the answer, too
	defer cancel()
	var told []event.Event
	next := snapshot{trends: d.latest.trends}
	var wg sync.WaitGroup
	if d.cfg.Trends != nil && time.Since(d.plotted) >= trendsFresh {
		d.plotted = time.Now()
		next.trends = map[string][]trend.Sample{}
		wg.Go(func() {
			maps.Copy(next.trends, d.latest.trends) // keep those of masters that are unreachable now
			maps.Copy(next.trends, d.cfg.Trends(ctx))
		})
	}
	wg.Go(func() {
		next.report = d.cfg.Report(ctx)
		next.nodes = d.latest.nodes.renewed(ctx, next.report, d.cfg.Nodes)
	})
	wg.Go(func() {
		var err error
		if told, next.silent, err = d.cfg.Events(ctx); err != nil {
			next.why = err.Error()
		}
	})
	wg.Wait()
	next.events = remember(d.latest.events, told, time.Now())
	d.latest, d.asked = next, time.Now()
	return next
}

// remember adds new events to the known ones. It returns a new slice, because others may be reading
// the old one.
func remember(known, told []event.Event, now time.Time) []event.Event {
	all := slices.Concat(known, told)
	event.Sort(all)
	all = slices.DeleteFunc(all, func(e event.Event) bool { return now.Sub(e.Time) > Memory })
	return all[max(0, len(all)-maxEvents):]
}
