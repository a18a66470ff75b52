package collect

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
)

// SourceTimeout is how long Gather waits for one source. It is shorter than CallTimeout, so that
// an agent with one hanging source still answers in time.
const SourceTimeout = 700 * time.Millisecond

// The sections of a node's report: the keys of status.Node.Errors.
const (
	SectionProcesses    = "processes"
	SectionBalancer     = "balancer"
	SectionCertificates = "certificates"
	SectionPeers        = "gossip"
	SectionWatchdog     = "watchdog"
)

// Sources are functions that return what a master knows about itself. Nil ones are omitted.
type Sources struct {
	Name, Address, Version string // of the master, and of hactl
	Outside                string // why it is not a member of the cluster; see ReadOutside
	OwnEtcd                *status.OwnEtcd
	Overloaded             func() bool // as in Config

	Processes    func(ctx context.Context) ([]status.Process, error)
	Balancer     func(ctx context.Context) (*status.LocalLB, error)
	Certificates func(ctx context.Context) ([]status.Certificate, error)
	Peers        func(ctx context.Context) ([]status.Peer, error)
	Watchdog     func(ctx context.Context) (*status.Watchdog, error)
}

// Gather calls all sources at the same time. Errors and sources that hang are listed in the
// node's Errors, and do not affect the other answers.
func Gather(ctx context.Context, s Sources) *status.Node {
	ctx, cancel := context.WithTimeout(ctx, timeoutFactor(s.Overloaded)*SourceTimeout)
	defer cancel()
	g := &gathering{errs: map[string]string{}}
	n := &status.Node{Name: s.Name, Address: s.Address, Version: s.Version, Outside: s.Outside, OwnEtcd: s.OwnEtcd}
	gather(ctx, g, SectionProcesses, s.Processes, &n.Processes)
	gather(ctx, g, SectionBalancer, s.Balancer, &n.Balancer)
	gather(ctx, g, SectionCertificates, s.Certificates, &n.Certificates)
	gather(ctx, g, SectionPeers, s.Peers, &n.Peers)
	gather(ctx, g, SectionWatchdog, s.Watchdog, &n.Watchdog)
	g.wg.Wait()
	if len(g.errs) > 0 {
		n.Errors = g.errs
	}
	markReported(s.Processes != nil, g.errs[SectionProcesses], &n.Processes)
	markReported(s.Certificates != nil, g.errs[SectionCertificates], &n.Certificates)
	markReported(s.Peers != nil, g.errs[SectionPeers], &n.Peers)
	n.Time = time.Now()
	return n
}

// markReported makes an empty list that was reported distinguishable from one that was not.
func markReported[T any](asked bool, failed string, list *[]T) {
	if asked && failed == "" && *list == nil {
		*list = []T{}
	}
}

type gathering struct {
	wg   sync.WaitGroup
	mu   sync.Mutex
	errs map[string]string
}

// gather starts f, and puts its value into the node unless it comes too late.
func gather[T any](ctx context.Context, g *gathering, section string, f func(context.Context) (T, error), into *T) {
	if f == nil {
		return
	}
	g.wg.Go(func() {
		v, err := bounded.Call(ctx, f)
		g.mu.Lock()
		defer g.mu.Unlock()
		if err != nil {
			g.errs[section] = describeError(err)
			return
		}
		*into = v
	})
}

// Processes returns a source that lists a supervisor's units.
func Processes(m units.Manager) func(context.Context) ([]status.Process, error) {
	return func(ctx context.Context) ([]status.Process, error) {
		units, err := m.Units(ctx)
		if err != nil {
			return nil, fmt.Errorf("ask the supervisor: %w", err)
		}
		all := make([]status.Process, len(units))
		for i, u := range units {
			all[i] = status.Process(u)
		}
		return all, nil
	}
}

// missing lists the sections that a node's report lacks, with the reasons.
func missing(n *status.Node) map[string]string {
	lacks := maps.Clone(n.Errors)
	if lacks == nil {
		lacks = map[string]string{}
	}
	for section, there := range map[string]bool{
		SectionProcesses: n.Processes != nil, SectionBalancer: n.Balancer != nil, SectionCertificates: n.Certificates != nil,
	} {
		if _, said := lacks[section]; !there && !said {
			lacks[section] = "not reported" // it has no source
		}
	}
	return lacks
}

func unknowns(master string, lacks map[string]string) []status.Unknown {
	var all []status.Unknown
	for _, section := range slices.Sorted(maps.Keys(lacks)) {
		what := section
		if section == SectionBalancer {
			what = "balancer's backends"
		}
		all = append(all, status.Unknown{Object: master, What: what, Why: lacks[section]})
	}
	return all
}
