package converge

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

const m1, m2, m3 = "m1", "m2", "m3"

func testCluster() *config.Cluster {
	c := config.Default()
	c.Name = "guards"
	c.Masters = []config.Master{{Name: m1, Address: "127.0.0.1"}, {Name: m2, Address: "127.93.0.2"}}
	return c
}

// fakeHost is a systemd whose units are running, and that records its commands. A reload gives the units a new
// process, unless it is stubborn.
type fakeHost struct {
	units.Host
	have, outdated []string // unit files
	stubborn       bool

	pid                       int
	calls, installed, enabled []string
	files                     map[string][]byte // those that were installed last
}

func (h *fakeHost) record(call string) error {
	h.calls = append(h.calls, call)
	return nil
}

func (h *fakeHost) Start(_ context.Context, name string) error { return h.record("start " + name) }
func (h *fakeHost) Stop(_ context.Context, name string) error  { return h.record("stop " + name) }
func (h *fakeHost) Rendered() ([]string, error)                { return h.have, nil }

func (h *fakeHost) Restart(_ context.Context, name string, _ bool) error {
	return h.record("restart " + name)
}

func (h *fakeHost) Remove(_ context.Context, names ...string) error {
	return h.record("remove " + strings.Join(names, " "))
}

func (h *fakeHost) Reload(_ context.Context, name string) error {
	if !h.stubborn {
		h.pid++
	}
	return h.record("reload " + name)
}

func (h *fakeHost) State(context.Context, string) (units.State, error) {
	return units.State{Active: units.Active, MainPID: 100 + h.pid}, nil
}

func (h *fakeHost) Render(_ context.Context, p units.Plan) ([]units.File, error) {
	return systemd.RenderPlan(p, systemd.Options{Version: 252})
}

func (h *fakeHost) Outdated(want map[string][]byte) ([]string, error) {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(name string) bool { return !slices.Contains(h.outdated, name) }), nil
}

func (h *fakeHost) Install(_ context.Context, want map[string][]byte) error {
	h.installed, h.files = slices.Sorted(maps.Keys(want)), want
	return nil
}

func (h *fakeHost) Enable(_ context.Context, names ...string) error {
	h.enabled = append(h.enabled, names...)
	return nil
}

// duringBootstrap returns the first of so many masters, with an open journal. It need not wait for its turns.
func duringBootstrap(t *testing.T, host units.Host, masters int) *Master {
	t.Helper()
	m := New(Config{Layout: layout.Layout{Root: t.TempDir()}, Host: host, Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"})
	m.Cluster = config.Default()
	for i := 1; i <= masters; i++ {
		m.Cluster.Masters = append(m.Cluster.Masters, config.Master{Name: fmt.Sprint("m", i), Address: fmt.Sprint("127.0.9.", i)})
	}
	m.Cluster.Name, m.Self = "prod", m.Cluster.Masters[0]
	m.takeTurn = func(context.Context, string) (func(), error) { return func() {}, nil }
	must.Get(m.Begin(journal.CommandBootstrap))(t)
	t.Cleanup(m.Close)
	return m
}
