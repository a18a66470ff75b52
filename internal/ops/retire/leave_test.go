package retire

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// recorder is a fake systemd that records its commands; other methods are not called.
type recorder struct {
	units.Host
	calls []string
	// stopping is called before a unit is stopped; it can be nil.
	stopping func(unit string)
}

func (r *recorder) Start(_ context.Context, name string) error {
	r.calls = append(r.calls, "start "+name)
	return nil
}

func (r *recorder) Stop(_ context.Context, name string) error {
	if r.stopping != nil {
		r.stopping(name)
	}
	r.calls = append(r.calls, "stop "+name)
	return nil
}

func (r *recorder) started() (names []string) {
	for _, c := range r.calls {
		if name, ok := strings.CutPrefix(c, "start "); ok {
			names = append(names, name)
		}
	}
	return names
}

// leaver returns the machine of the first of three real members, and its systemd.
func leaver(t *testing.T) (*etcdtest.Cluster, *recorder, converge.Config) {
	t.Helper()
	etcd := etcdtest.Start(t, 3, etcdtest.Options{TLS: true})
	c := config.Default()
	c.Name = "leaving"
	for _, m := range etcd.Members {
		c.Masters = append(c.Masters, config.Master{Name: m.Name, Address: m.Address})
	}
	l := newLayout(t, c)
	have, want := etcd.TLSFiles(), etcdconf.ClientFiles(l)
	for from, to := range map[string]string{have.CA: want.CA, have.Cert: want.Cert, have.Key: want.Key} {
		must.WriteFile(t, to, string(must.Get(os.ReadFile(from))(t)))
	}

	ms := etcdadmin.Observe(t.Context(), c.EtcdClientURLs(), etcd.TLS())
	if ms[0].IDText == "" {
		t.Fatalf("members %+v", ms)
	}
	in := etcddata.NewIntent(c.Name, m1, []etcddata.Peer{{Name: m1, URL: c.Masters[0].EtcdPeerURL()}})
	in.State, in.MemberID, in.ClusterID = etcddata.Used, ms[0].IDText, ms[0].ClusterID
	must.WriteFile(t, filepath.Join(l.State(), "etcd-intent.json"), string(must.Get(json.Marshal(in))(t)))
	sd := &recorder{}
	return etcd, sd, converge.Config{Layout: l, Host: sd}
}

// identified returns a leave that knows which member this machine is.
func identified(t *testing.T, cfg converge.Config) *leaving {
	t.Helper()
	r := &leaving{Master: converge.New(cfg)}
	must.Do(t, r.identify())
	return r
}

// If a member dies while another one leaves, the other one is needed again. So the leave is
// refused at a late point, and everything that it stopped is started again.
func TestARefusedLeaveStartsEverythingAgain(t *testing.T) {
	etcd, sd, cfg := leaver(t)
	sd.stopping = func(unit string) {
		if unit == "kube-apiserver.service" {
			etcd.Members[2].Stop()
		}
	}
	_, err := LeaveMaster(t.Context(), cfg)
	var refused *etcdadmin.RefusedError
	if !errors.As(err, &refused) || !strings.Contains(err.Error(), StepRemove) {
		t.Fatalf("leave: %v, want it refused at %s", err, StepRemove)
	}
	want := []string{"kube-apiserver.service", "podmaster@kube-scheduler.service", "podmaster@kube-controller-manager.service", "hactl-agent.service"}
	if got := sd.started(); !slices.Equal(got, want) {
		t.Errorf("started again: %v, want %v", got, want)
	}
	if slices.Contains(sd.calls, "stop hactl-etcd.service") {
		t.Errorf("the member was stopped: %v", sd.calls)
	}
	last, err := journal.Read(cfg.Layout)
	if err != nil || last.GivenUp != StepRemove || last.InterruptedAt() != "" {
		t.Errorf("journal %+v, %v: want it given up at %s, and any command to be possible", last, err, StepRemove)
	}
	next, _, err := journal.Open(cfg.Layout, journal.CommandBootstrap)
	if err != nil {
		t.Fatalf("bootstrap afterwards: %v", err)
	}
	next.Close()

	// Once the member is back, leave succeeds.
	etcd.Members[2].Restart()
	etcd.Members[0].Stop() // etcd panics if it is asked at the moment when it learns that it was removed
	for _, m := range etcd.Running() {
		m.WaitServing()
	}
	sd.stopping, sd.calls = nil, nil
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r := identified(t, cfg)
	if _, err := r.removeMember(ctx); err != nil {
		t.Errorf("with three members: %v", err)
	}
	if _, _, listed, err := r.removal(ctx); err != nil || listed {
		t.Errorf("the member is still listed: %v, %v", listed, err)
	}
	// After the member was removed, nothing may be started again, whatever fails.
	if err := r.undo(ctx, StepRemove); err != nil || len(sd.started()) > 0 {
		t.Errorf("a member that is out: %v, started %v", err, sd.started())
	}
}

// A command that was interrupted, or refused before it did anything, is not undone.
func TestOnlyARefusedLeaveStartsUnitsAgain(t *testing.T) {
	_, sd, cfg := leaver(t)
	ctx, cancel := context.WithCancel(t.Context())
	sd.stopping = func(unit string) {
		if unit == "kube-apiserver.service" {
			cancel()
		}
	}
	if _, err := LeaveMaster(ctx, cfg); !errors.Is(err, context.Canceled) {
		t.Errorf("leave that is cut: %v", err)
	}
	if got := sd.started(); len(got) > 0 {
		t.Errorf("a command that was cut started %v", got)
	}
	if last, err := journal.Read(cfg.Layout); err != nil || last.InterruptedAt() == "" || last.GivenUp != "" {
		t.Errorf("journal %+v, %v: want it cut", last, err)
	}
	r := identified(t, cfg)
	if err := r.undo(t.Context(), journal.StepCheck); err != nil || len(sd.started()) > 0 {
		t.Errorf("refused at the check: %v, started %v", err, sd.started())
	}
}

func TestADeclinedLeaveStopsNothing(t *testing.T) {
	_, sd, cfg := leaver(t)
	asked := ""
	cfg.Confirm = func(question string) (bool, error) { asked = question; return false, nil }
	if result, err := LeaveMaster(t.Context(), cfg); result != nil || err != nil || len(sd.calls) > 0 {
		t.Errorf("%+v, %v, calls %v", result, err, sd.calls)
	}
	if !strings.Contains(asked, "2 of 3 voters will be left") {
		t.Errorf("asked %q", asked)
	}
}
