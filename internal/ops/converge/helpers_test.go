package converge

import (
	"context"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/units"
)

const m1, m2, m3 = "m1", "m2", "m3"

func testCluster() *config.Cluster {
	c := config.Default()
	c.Name = "guards"
	c.Masters = []config.Master{{Name: m1, Address: "127.0.0.1"}, {Name: m2, Address: "127.93.0.2"}}
	return c
}

// recorder is a fake systemd that records its commands; other methods are not called.
type recorder struct {
	units.Host
	calls []string
}

func (r *recorder) Start(_ context.Context, name string) error {
	r.calls = append(r.calls, "start "+name)
	return nil
}

func (r *recorder) Stop(_ context.Context, name string) error {
	r.calls = append(r.calls, "stop "+name)
	return nil
}

func open(t *testing.T, l layout.Layout, command string) (*journal.Journal, journal.Record) {
	t.Helper()
	j, last, err := journal.Open(l, command)
	if err != nil {
		t.Fatal(err)
	}
	return j, last
}
