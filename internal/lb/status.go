package lb

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/lb/pool"
)

// Status is the balancer's status in the admin API. Users depend on its JSON form.
type Status struct {
	Name     string    `json:"name"`
	Version  string    `json:"version"`
	PID      int       `json:"pid"`
	Started  time.Time `json:"started"`
	Changed  time.Time `json:"changed,omitzero"` // when a backend last came, went or changed its state, or Stopping was set
	Listen   []string  `json:"listen"`
	Ready    bool      `json:"ready"`                     // at least one backend is ready
	Why      string    `json:"why,omitempty"`             // why it is not ready
	Stopping bool      `json:"stopping"`                  // accepts no more connections, and lets the last ones finish
	Check    string    `json:"check"`                     // https, tcp or none
	ListFrom string    `json:"listFrom"`                  // "source", or "disk" if the source has had no list yet
	ListErr  string    `json:"listError,omitempty"`       // why the source's latest list is not in use
	FilesErr string    `json:"checkFilesError,omitempty"` // which files of the checks are bad now; their last good contents are used
	// Overloaded says that the backends seem to be, so that resets are postponed.
	Overloaded bool `json:"overloaded,omitempty"`
	// Unresolved are the backends whose last look-up failed.
	Unresolved []UnresolvedBackend `json:"unresolved,omitempty"`
	Backends   []BackendStatus     `json:"backends"` // by name
	Counts     dataplane.Stats     `json:"counts"`
	MaxConns   int                 `json:"maxConns"`
	Moved      int64               `json:"moved"` // connections ended by rebalancing
}

// UnresolvedBackend is a backend whose host name could not be looked up.
type UnresolvedBackend struct {
	Name      string `json:"name"`
	Address   string `json:"address"`   // as in the list
	Addresses int    `json:"addresses"` // how many addresses it has from earlier look-ups
	Err       string `json:"error"`
}

// BackendStatus is one backend in a Status.
type BackendStatus struct {
	Name        string     `json:"name"`
	Address     string     `json:"address"`
	Host        string     `json:"host,omitempty"` // the host name and port in the list, if any
	Zone        string     `json:"zone,omitempty"`
	Weight      int        `json:"weight"`
	State       pool.State `json:"state"`             // starting, ready, draining or ejected
	Usable      bool       `json:"usable"`            // gets new connections
	Drained     bool       `json:"drained"`           // by an operator
	Removed     bool       `json:"removed"`           // no longer in the list; its old connections finish
	Distrusted  bool       `json:"distrusted"`        // its probes say that it is ready, but connections to it fail
	Lossy       bool       `json:"lossy,omitempty"`   // many packets to or from it are lost
	Foreign     bool       `json:"foreign,omitempty"` // it is in another generation of the cluster
	Why         string     `json:"why"`
	Since       time.Time  `json:"since"` // since when Why has been true
	Connections int64      `json:"connections"`
	Total       int64      `json:"total"`
	BytesUp     int64      `json:"bytesUp"`   // clients to backend
	BytesDown   int64      `json:"bytesDown"` // backend to clients
	Failed      int64      `json:"failed"`    // attempts that were refused, reset or closed before the first byte
	Replayed    int64      `json:"replayed"`  // attempts given up for another backend because this one was silent
	Probe       Probe      `json:"probe"`
}

// Is reports whether name is the backend's name or address, as Drain takes it.
func (b BackendStatus) Is(name string) bool {
	if name == "" {
		return false
	}
	resolved := b.Host != "" && strings.HasPrefix(b.Name, name+"@")
	return b.Name == name || b.Address == name || b.Host == name || resolved
}

// Connections returns the number of connections to the backends with that name or address.
func (s Status) Connections(backend string) (n int64) {
	for _, b := range s.Backends {
		if b.Is(backend) {
			n += b.Connections
		}
	}
	return n
}

// LosesPackets reports whether the balancer's own machine seems to lose packets: those to most backends
// that answer are lost, and to more than one.
func (s Status) LosesPackets() bool {
	lossy, others := 0, 0
	for _, b := range s.Backends {
		switch {
		case b.Removed, b.Probe.Answer == pool.Gone.String():
		case b.Lossy:
			lossy++
		case b.Probe.Answer != pool.Silent.String():
			others++
		}
	}
	return lossy > max(1, others)
}

// Probe is a backend's last probe.
type Probe struct {
	At       time.Time `json:"at"`
	Answer   string    `json:"answer"` // ok, red, gone or silent
	Why      string    `json:"why"`
	TookMS   float64   `json:"tookMs"`
	Failures int       `json:"failures"` // bad answers in a row
}

// Status returns the current status.
func (b *Balancer) Status() Status {
	s := Status{
		Name: b.cfg.Name, Version: b.version, PID: os.Getpid(), Started: b.started,
		Listen: b.own.Strings(), Ready: true, Check: string(b.cfg.Check.Kind), ListFrom: "source",
		Counts: b.engine.Stats(), MaxConns: b.engine.MaxConns(), Moved: b.moved.Load(), Stopping: b.stopping.Load(),
	}
	if err := b.Ready(); err != nil {
		s.Ready, s.Why = false, err.Error()
	}
	if err := b.cfg.Check.Files.Err(); err != nil {
		s.FilesErr = err.Error()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s.Changed, _ = b.changed.Get()
	if b.kept {
		s.ListFrom = "disk"
	}
	s.ListErr, s.Unresolved = b.listErr, b.unresolved()
	now := time.Now()
	s.Overloaded = b.overload.Overloaded(now)
	for _, m := range b.members {
		s.Backends = append(s.Backends, m.status(now))
	}
	slices.SortFunc(s.Backends, func(a, b BackendStatus) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Address, b.Address))
	})
	return s
}

func (m *member) status(now time.Time) BackendStatus {
	t := m.target.Stats()
	avoided := now.Before(m.distrustedUntil) || m.shunned != ""
	s := BackendStatus{
		Name: m.backend.Name, Address: m.backend.Address, Host: m.host, Zone: m.backend.Zone, Weight: m.backend.Weight,
		State: m.health.State, Usable: m.usable(now), Drained: m.drained, Foreign: m.foreign, Removed: !m.removed.IsZero(),
		Distrusted: m.health.State == pool.Ready && avoided, Lossy: m.loss.Lossy(),
		Why: m.health.Why, Since: m.health.Since,
		Connections: t.Active, Total: t.Total, BytesUp: t.BytesUp, BytesDown: t.BytesDown,
		Failed: t.Failed, Replayed: t.Replayed,
	}
	switch {
	case s.Removed:
		s.Why, s.Since = "no longer in the list", m.removed
	case s.Drained:
		s.Why, s.Since = "drained by an operator", m.drainedAt
	case s.Foreign:
		s.Why = "it is in another generation of the cluster"
	case s.Distrusted && m.shunned != "":
		s.Why, s.Since = m.shunned, m.shunnedAt
	case s.Distrusted:
		s.Why, s.Since = "fails connections; its last probe: "+m.last.Why, m.distrustedAt
	}
	if !m.lastAt.IsZero() {
		s.Probe = Probe{
			At: m.lastAt, Answer: m.last.Answer.String(), Why: m.last.Why,
			TookMS: float64(m.last.Took.Microseconds()) / 1000, Failures: m.failures,
		}
	}
	return s
}
