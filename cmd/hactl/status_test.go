package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

// serveAPI serves the real API of master m1 over the network, and writes its port into the configuration.
func serveAPI(t *testing.T, l layout.Layout, address string, cfg api.Config) {
	t.Helper()
	cfg.TLS, cfg.Listener = must.Get(api.ServerTLS(l))(t), must.Get(net.Listen("tcp", net.JoinHostPort(address, "0")))(t)
	s := must.Get(api.New(cfg))(t)
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	c := clusterOf(address)
	c.Agent.Port = cfg.Listener.Addr().(*net.TCPAddr).Port
	writeConfig(t, l, c)
}

// masterRoot returns the directory of master m1, where nothing runs.
func masterRoot(t *testing.T, address string) layout.Layout {
	t.Helper()
	l := rootWith(t, clusterOf(address))
	store := must.Get(pki.New(pki.Config{Dir: l.PKI(), Cluster: "prod"}))(t)
	must.Get(store.EnsureCAs())(t)
	must.Get(store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "m1", Address: address}, ServiceIP: "10.96.0.1"}))(t)
	return l
}

// If an agent answers but everything else is down, the cluster is down but reachable.
func TestStatusAsksTheAgent(t *testing.T) {
	const address = "127.203.4.1" // nothing else listens there
	l := masterRoot(t, address)
	serveAPI(t, l, address, api.Config{Node: func(context.Context) (*status.Node, error) {
		return &status.Node{
			Name: "m1", Version: "v9", Processes: []status.Process{{Name: "hactl-etcd", Active: "failed", LastExit: "signal: killed"}},
			Balancer: &status.LocalLB{Backends: []status.Backend{}}, Certificates: []status.Certificate{},
		}, nil
	}})
	out, err := run(t.Context(), "status", "--root", l.Root, "-o", "json")
	if code := exitcode.Of(err); code != exitcode.Unhealthy {
		t.Errorf("exit code %d: %v", code, err)
	}
	if err.Error() != "" {
		t.Errorf("talk beside the report: %q", err)
	}
	var r status.Report
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	if r.Verdict != status.Down || !r.Answered || len(r.Masters) != 1 || r.Etcd.Quorum != status.No {
		t.Errorf("%+v", r)
	}
	if m := r.Masters[0]; !m.Agent.Reachable || m.Agent.Version != "v9" || m.ProcessesFrom != "agent" || m.Processes[0].LastExit != "signal: killed" {
		t.Errorf("%+v", m)
	}
}

// Without its agent, a master's own files and sockets are used.
func TestStatusWithoutTheAgent(t *testing.T) {
	const address = "127.203.4.2"
	l := masterRoot(t, address)
	out, err := run(t.Context(), "status", "--root", l.Root, "-o", "json", "--front-door", address+":7443")
	var e *exitcode.Error
	if !errors.As(err, &e) || e.Code != exitcode.Unreachable || !strings.Contains(e.Error(), "no part of cluster prod") || e.Hint == "" {
		t.Errorf("error %v", err)
	}
	var r status.Report
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	if r.Answered || r.Reasons[0].Code != status.CodeNothingAnswers || r.FrontDoor.Address != address+":7443" {
		t.Errorf("%+v", r)
	}
	if m := r.Masters[0]; m.Agent.Reachable || len(m.Certificates) < 9 || m.ProcessesFrom != "" {
		t.Errorf("%+v", m)
	}
	if len(r.Unknown) != 2 { // processes and balancer
		t.Errorf("unknown: %+v", r.Unknown)
	}
}

func TestStatusInterrupted(t *testing.T) {
	l := masterRoot(t, "127.203.4.3")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	out, err := run(ctx, "status", "--root", l.Root)
	if !errors.Is(err, context.Canceled) || out != "" {
		t.Errorf("%v, printed %q", err, out)
	}
	if out, err := run(ctx, "status", "--root", l.Root, "--watch"); err != nil || out != "" {
		t.Errorf("--watch: %v, printed %q", err, out)
	}
}

func TestStatusExitCodes(t *testing.T) {
	for _, c := range []struct {
		r    status.Report
		code int
	}{
		{status.Report{Verdict: status.Healthy, Answered: true}, exitcode.OK},
		{status.Report{Verdict: status.Healthy, Answered: true, Reasons: []status.Reason{{Level: status.Warning}}}, exitcode.OK},
		{status.Report{Verdict: status.Degraded, Answered: true}, exitcode.Unhealthy},
		{status.Report{Verdict: status.Down, Answered: true}, exitcode.Unhealthy},
		{status.Report{Verdict: status.Down}, exitcode.Unreachable},
	} {
		if got := exitcode.Of(statusError(&c.r)); got != c.code {
			t.Errorf("%s, answered %v: exit code %d, want %d", c.r.Verdict, c.r.Answered, got, c.code)
		}
	}
}
