package spare

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// missedFault returns what is wrong with the time for which a master has been missing, given a
// mistake; empty: nothing.
func missedFault(t *testing.T, mistake func(*Missing)) string {
	agent, on, follows := true, true, true
	m := &Missing{
		gone: map[string]time.Duration{}, maxGap: 2 * missingEvery, others: []config.Master{{Name: "m2", Address: "10.0.0.2"}},
		follow: func(context.Context) bool { return follows }, agentAlive: func(string) bool { return agent }, configHash: func() string { return "c" },
		isOn:  func(context.Context, string) bool { return on },
		gauge: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "x"}, []string{"master"}),
	}
	if mistake != nil {
		mistake(m)
	}
	now := time.Unix(1_800_000_000, 0)
	for _, s := range []struct {
		what               string
		agent, on, follows bool
		after              time.Duration
		want               time.Duration
	}{
		{"the first look knows of no time before", false, false, true, missingEvery, 0},
		{"all is well", true, true, true, missingEvery, 0},
		{"its agent is upgraded", false, true, true, missingEvery, 0},
		{"only its agent is to be reached", true, false, true, missingEvery, 0},
		{"it is gone", false, false, true, missingEvery, missingEvery},
		{"still", false, false, true, missingEvery, 2 * missingEvery},
		{"this one was frozen for an hour", false, false, true, time.Hour, 4 * missingEvery},
		{"its clock was set back", false, false, true, -time.Hour, 4 * missingEvery},
		{"this one is cut off", false, false, false, missingEvery, 4 * missingEvery},
		{"and is back", false, false, true, missingEvery, 5 * missingEvery},
		{"the lost one boots", false, true, false, missingEvery, 0},
		{"it is gone again", false, false, true, missingEvery, missingEvery},
	} {
		now = now.Add(s.after)
		agent, on, follows = s.agent, s.on, s.follows
		m.check(t.Context(), now)
		reported, err := m.Answer(t.Context())
		if got := reported.For["m2"].Duration(); err != nil || got != s.want || reported.Config != "c" {
			return fmt.Sprintf("%s: missed for %v, want %v (%+v, %v)", s.what, got, s.want, reported, err)
		}
		if s.want > 0 && len(m.longerThan(s.want)) != 1 || len(m.longerThan(s.want+1)) != 0 {
			return fmt.Sprintf("%s: longer than %v: %v", s.what, s.want, m.longerThan(s.want))
		}
	}
	return ""
}

// A master counts as missing for as long as this one has tried to reach it in vain, and was
// itself able to.
func TestHowLongAMasterHasBeenMissing(t *testing.T) {
	if fault := missedFault(t, nil); fault != "" {
		t.Error(fault)
	}
	for what, mistake := range map[string]func(*Missing){
		"a master that is cut off misses all others": func(m *Missing) { m.follow = func(context.Context) bool { return true } },
		"time in which nobody looked counts":         func(m *Missing) { m.maxGap = time.Hour },
		"a master without its agent is lost":         func(m *Missing) { m.isOn = func(context.Context, string) bool { return false } },
		"who is back is missed on": func(m *Missing) {
			on, was := m.isOn, true
			m.isOn = func(ctx context.Context, url string) bool { was = was && on(ctx, url); return was }
		},
	} {
		if missedFault(t, mistake) == "" {
			t.Errorf("nobody notices when %s", what)
		}
	}
}

// noMembers is an etcd in which no master has been replaced.
type noMembers struct{ clientv3.Cluster }

func (noMembers) MemberList(context.Context, ...clientv3.OpOption) (*clientv3.MemberListResponse, error) {
	return &clientv3.MemberListResponse{}, nil
}

// It checks every 30 seconds, and names a master half of replaceAfter after the first check.
func TestMissingMastersAreChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		m := &Missing{
			gone: map[string]time.Duration{}, maxGap: 2 * missingEvery, others: []config.Master{{Name: "m2", Address: "10.0.0.2"}},
			follow: func(context.Context) bool { return true }, agentAlive: func(string) bool { return false },
			isOn:  func(context.Context, string) bool { return false },
			gauge: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "x"}, []string{"master"}),
		}
		m.Cluster = &config.Cluster{Masters: []config.Master{{}, {Spare: true}}, Etcd: config.Etcd{ReplaceAfter: 2 * time.Hour}}
		m.Etcd = &etcdconn.Conn{Cluster: &clientv3.Client{Cluster: noMembers{}}}
		go func() { _ = m.Run(ctx) }()
		time.Sleep(time.Hour + 29*time.Second)
		early := m.ToReplace(ctx)
		time.Sleep(2 * time.Second)
		if got := m.ToReplace(ctx); len(early) != 0 || len(got) != 1 {
			t.Errorf("to replace: %v, and then %v; want none, and then m2", early, got)
		}
		cancel()
		synctest.Wait()
	})
}

// A machine that refuses a connection is on.
func TestAMachineThatRefusesConnectionsIsOn(t *testing.T) {
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	at := "https://" + l.Addr().String()
	if !isOn(t.Context(), at) {
		t.Error("a machine that accepts is off")
	}
	_ = l.Close()
	if !isOn(t.Context(), at) {
		t.Error("a machine that refuses is off")
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if isOn(gone, at) {
		t.Error("one that was not asked is on")
	}
}
