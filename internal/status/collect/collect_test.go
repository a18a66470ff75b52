package collect

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

// world is a fake cluster with one API server port and one balancer port.
func world(t *testing.T) (Config, *config.Cluster) {
	t.Helper()
	l := root(t)
	const address = "127.204.1.1" // nothing else listens there
	c := cluster(address)
	c.APIServer.Port = serve(t, l, address, ready)
	c.FrontDoor.Port = serve(t, l, address, ready)
	return Config{Cluster: c, Layout: l, Node: wellNode, Etcd: wellEtcd(c)}, c
}

func report(t *testing.T, cfg Config) *status.Report {
	t.Helper()
	col := must.Get(New(cfg))(t)
	col.call, col.timeout = patience, patience // refused connections fail at once
	return col.Report(t.Context())
}

func TestReport(t *testing.T) {
	cfg, _ := world(t)
	r := report(t, cfg)
	if r.Verdict != status.Healthy || len(r.Reasons) > 0 || len(r.Unknown) > 0 || !r.Answered {
		t.Errorf("%s: %+v, unknown %+v", r.Verdict, r.Reasons, r.Unknown)
	}
	if r.APIVersion != status.APIVersion || r.Kind != status.Kind || r.Cluster != "prod" || r.Time.IsZero() || r.FrontDoor != nil {
		t.Errorf("%+v", r)
	}
	if b := r.Balancers[0]; b.Serving != status.Yes || len(b.Backends) != 1 || b.Connections != 3 {
		t.Errorf("balancer %+v", b)
	}
	if m := r.Masters[0]; m.ProcessesFrom != "agent" || len(m.Processes) != 1 || m.Certificates[0].DaysLeft < 360 {
		t.Errorf("master %+v", m)
	}
}

func TestReportOfDev(t *testing.T) {
	cfg, _ := world(t)
	cfg.Locals = map[string]layout.Layout{"m1": cfg.Layout}
	if m := report(t, cfg).Masters[0]; m.Root != "" || m.Paused != nil {
		t.Errorf("a real master: %+v", m)
	}
	cfg.Dev, cfg.Paused = true, func(_ context.Context, l layout.Layout) []string { return []string{"all of " + l.Root} }
	if m := report(t, cfg).Masters[0]; m.Root != cfg.Layout.Root || len(m.Paused) != 1 || m.Paused[0] != "all of "+m.Root {
		t.Errorf("in dev: %+v", m)
	}
}

func TestReportOfLosses(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*testing.T, *Config, *config.Cluster)
		verdict status.Verdict
		code    string
	}{
		"agent": {func(_ *testing.T, cfg *Config, _ *config.Cluster) { cfg.Node = dead }, status.Degraded, status.CodeAgentUnreachable},
		"a section of the agent": {func(_ *testing.T, cfg *Config, _ *config.Cluster) {
			cfg.Node = func(ctx context.Context, m config.Master) (*status.Node, error) {
				n, err := wellNode(ctx, m)
				n.Certificates, n.Errors = nil, map[string]string{SectionCertificates: "permission denied"}
				return n, err
			}
		}, status.Degraded, status.CodeUnknown},
		"API server":             {func(_ *testing.T, _ *Config, c *config.Cluster) { c.APIServer.Port = 1 }, status.Down, status.CodeAPIServerNone},
		"balancer":               {func(_ *testing.T, _ *Config, c *config.Cluster) { c.FrontDoor.Port = 1 }, status.Down, status.CodeFrontDoor},
		"control-plane endpoint": {func(_ *testing.T, cfg *Config, _ *config.Cluster) { cfg.FrontDoor = "127.204.1.1:1" }, status.Down, status.CodeFrontDoor},
		"named door":             {func(_ *testing.T, _ *Config, c *config.Cluster) { c.FrontDoor.Host = "127.0.0.2" }, status.Down, status.CodeFrontDoor},
		"etcd":                   {func(_ *testing.T, cfg *Config, _ *config.Cluster) { cfg.Etcd = nil }, status.Down, status.CodeEtcdNoQuorum},
		"all the keys": {func(t *testing.T, cfg *Config, _ *config.Cluster) {
			cfg.Layout = layout.Layout{Root: t.TempDir()}
			cfg.Etcd = nil
		}, status.Degraded, status.CodeEtcdUnknown},
		"everything": {func(_ *testing.T, cfg *Config, c *config.Cluster) {
			cfg.Node, cfg.Etcd, c.APIServer.Port, c.FrontDoor.Port = dead, nil, 1, 1
		}, status.Down, status.CodeNothingAnswers},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg, cl := world(t)
			c.change(t, &cfg, cl)
			r := report(t, cfg)
			if r.Verdict != c.verdict || len(r.Reasons) == 0 || r.Reasons[0].Code != c.code {
				t.Errorf("%s: %+v\nwant %s because of %s", r.Verdict, r.Reasons, c.verdict, c.code)
			}
			if (name == "everything") == r.Answered {
				t.Errorf("answered %v", r.Answered)
			}
		})
	}
}

func TestFrontDoor(t *testing.T) {
	cfg, c := world(t)
	cfg.FrontDoor = net.JoinHostPort("127.0.0.1", "0")
	c.FrontDoor.Host = "127.204.1.1"
	if r := report(t, cfg); r.FrontDoor.Address != "127.0.0.1:0" {
		t.Errorf("the given control-plane endpoint is not asked: %+v", r.FrontDoor)
	}
	cfg.FrontDoor = ""
	if r := report(t, cfg); r.FrontDoor.Serving != status.Yes {
		t.Errorf("the configured control-plane endpoint: %+v", r.FrontDoor)
	}
}

// All requests run in parallel, so if all of them hang, it takes no longer than one.
func TestReportInTime(t *testing.T) {
	cfg, c := world(t)
	synctest.Test(t, func(t *testing.T) {
		wait := func(ctx context.Context) { <-ctx.Done() }
		cfg.Cluster = cluster()
		cfg.Cluster.Masters = append(cfg.Cluster.Masters, c.Masters...)
		cfg.Node = func(ctx context.Context, _ config.Master) (*status.Node, error) { wait(ctx); return nil, ctx.Err() }
		cfg.Etcd = func(ctx context.Context) (status.Etcd, []status.Singleton) { wait(ctx); return status.Etcd{}, nil }
		cfg.Layout = layout.Layout{Root: "/none"} // no CA: nothing is dialled inside the bubble
		began := time.Now()
		col := must.Get(New(cfg))(t)
		col.Report(t.Context())
		if took := time.Since(began); took > Timeout {
			t.Errorf("took %v", took) // the bubble's clock
		}
	})
}

// On an overloaded machine, an answer that takes seconds still counts.
func TestReportOnAnOverloadedMachine(t *testing.T) {
	cfg, _ := world(t)
	synctest.Test(t, func(t *testing.T) {
		overloaded := false
		cfg.Layout, cfg.Overloaded = layout.Layout{Root: "/none"}, func() bool { return overloaded }
		cfg.Node = func(ctx context.Context, _ config.Master) (*status.Node, error) {
			sleep.For(ctx, Timeout+time.Second)
			return &status.Node{}, ctx.Err()
		}
		col := must.Get(New(cfg))(t)
		for _, overloaded = range []bool{false, true, false} {
			if agent := col.Report(t.Context()).Masters[0].Agent; agent.Reachable != overloaded {
				t.Errorf("overloaded: %v; %+v", overloaded, agent)
			}
		}
	})
}

// An overload that begins during a report does not make a slow master a lost one. Nothing else is
// a reason to ask twice.
func TestReportWhenAnOverloadBegins(t *testing.T) {
	const slow, never = Timeout + time.Second, time.Hour
	for name, c := range map[string]struct {
		overloadAfter, answerAfter, callerWaits time.Duration
		asked                                   int64
		reachable                               bool
	}{
		"a slow master":             {time.Millisecond, slow, never, 2, true},
		"a silent master":           {time.Millisecond, never, never, 2, false},
		"no overload":               {never, slow, never, 1, false},
		"overloaded from the start": {0, never, never, 1, false},
		"no limit was reached":      {time.Millisecond, CallTimeout / 2, never, 1, true},
		"the caller's time is over": {time.Millisecond, CallTimeout * 9 / 10, CallTimeout * 3 / 2, 2, true},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, _ := world(t)
			synctest.Test(t, func(t *testing.T) {
				var asked atomic.Int64
				began := time.Now()
				cfg.Layout = layout.Layout{Root: "/none"} // no CA: nothing is dialled inside the bubble
				cfg.Overloaded = func() bool { return time.Since(began) >= c.overloadAfter }
				cfg.Node = func(ctx context.Context, _ config.Master) (*status.Node, error) {
					asked.Add(1)
					sleep.For(ctx, c.answerAfter)
					return &status.Node{}, ctx.Err()
				}
				cfg.Etcd = func(ctx context.Context) (status.Etcd, []status.Singleton) {
					sleep.For(ctx, c.answerAfter+CallTimeout/5)
					return status.Etcd{}, nil
				}
				col := must.Get(New(cfg))(t)
				ctx, cancel := context.WithTimeout(t.Context(), c.callerWaits)
				defer cancel()
				if agent := col.Report(ctx).Masters[0].Agent; agent.Reachable != c.reachable || asked.Load() != c.asked {
					t.Errorf("asked %d times, want %d; reachable should be %v: %+v", asked.Load(), c.asked, c.reachable, agent)
				}
			})
		})
	}
}

func TestNew(t *testing.T) {
	_, err := New(Config{})
	if err == nil || !strings.Contains(err.Error(), "Cluster") || !strings.Contains(err.Error(), "Node") {
		t.Errorf("New = %v, want both faults", err)
	}
	if _, err := New(Config{Cluster: &config.Cluster{}, Node: dead}); err == nil || !strings.Contains(err.Error(), "names no masters") {
		t.Errorf("New without masters = %v", err)
	}
}

func TestAnOlderAgentsReportIsCompleted(t *testing.T) {
	n, err := (&Collector{call: time.Minute}).within(t.Context(), func(context.Context) (*status.Node, error) {
		return &status.Node{Watchdog: &status.Watchdog{Targets: []status.WatchTarget{{Held: true, Reason: "hold (paused)"}}}}, nil
	})
	if err != nil || n.Watchdog.Targets[0].Cause != "paused" {
		t.Errorf("%+v, %v", n.Watchdog, err)
	}
}
