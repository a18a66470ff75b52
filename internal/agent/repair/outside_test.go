package repair

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// If a machine's member does not belong to the cluster, only its agent keeps running, after the
// time that it takes to replace a member. A machine whose member does belong, or whose state is
// unknown, keeps everything.
func TestAMachineThatIsNoMemberServesNothing(t *testing.T) {
	cluster := etcdtest.Start(t, 1, etcdtest.Options{})
	client := cluster.Client()
	for name, decide := range outsideMutants {
		if _, _, faults := outsideLife(t, client, decide); len(faults) == 0 {
			t.Errorf("no test notices the mutant: %s", name)
		}
	}
	o, h, faults := outsideLife(t, client, (*outsideHistory).decide)
	for _, f := range faults {
		t.Error(f)
	}
	cluster.Members[0].Kill() // without a quorum nothing changes
	h.log = nil
	if !o.step(t.Context(), time.Now()) || len(h.log) > 0 {
		t.Errorf("without a quorum it did %v", h.log)
	}
}

type outsideRule = func(*outsideHistory, membershipAnswer, time.Time) outsideAction

// Each of outsideMutants is the rule without one part, which the test must detect.
var outsideMutants = map[string]outsideRule{
	"any cluster's list of members counts":     outsideSeeing(func(s *membershipAnswer) { s.foreign = false }),
	"one answer is enough":                     outsideSeeing(func(s *membershipAnswer) { s.removed = true }),
	"a copy of a member's disk is that member": outsideSeeing(func(s *membershipAnswer) { s.copied = false }),
	"a machine that is no member goes on":      outsideWithout(stopUnits),
	"a member again gets nothing back":         outsideWithout(startUnits),
}

func outsideSeeing(change func(*membershipAnswer)) outsideRule {
	return func(h *outsideHistory, s membershipAnswer, now time.Time) outsideAction {
		change(&s)
		return h.decide(s, now)
	}
}

func outsideWithout(never outsideAction) outsideRule {
	return func(h *outsideHistory, s membershipAnswer, now time.Time) outsideAction {
		if do := h.decide(s, now); do != never {
			return do
		}
		return keepUnits
	}
}

// outsideLife lets a machine be a member, and then not, and returns what went wrong.
func outsideLife(t *testing.T, client *clientv3.Client, decide outsideRule) (o *Outsider, h *host, faults []string) {
	t.Helper()
	list := must.Get(client.MemberList(t.Context()))(t)
	member, ours := fmt.Sprintf("%x", list.Members[0].ID), fmt.Sprintf("%x", list.Header.ClusterId)
	units := []string{"hactl-etcd", "kube-apiserver", "hactl-lb", "podmaster@kube-scheduler", "hactl-agent"}
	stopped := []string{"stop podmaster@kube-scheduler", "stop hactl-lb", "stop kube-apiserver", "stop hactl-etcd"}
	started := []string{"start hactl-etcd", "start kube-apiserver", "start hactl-lb", "start podmaster@kube-scheduler"}
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, os.MkdirAll(l.State(), 0o700))
	h = &host{units: map[string]bool{}}
	for _, u := range units {
		h.units[u] = true
	}
	copied := false
	restart := func() { // of the agent
		o = &Outsider{Layout: l, Units: units, Client: client, Manager: h, Record: func(event.Event) {}, decide: decide,
			local: func(netip.Addr) bool { return !copied }}
	}
	restart()
	now := time.Unix(1_800_000_000, 0)
	for _, tt := range []struct {
		what            string
		member, cluster string
		state           etcddata.State
		after           time.Duration
		restart, out    bool
		did             []string
	}{
		{"a member", member, ours, etcddata.Used, time.Minute, false, false, nil},
		{"another cluster answers", "a", "b", etcddata.Used, time.Hour, false, false, nil},
		{"another cluster answers, for long", "a", "b", etcddata.Used, time.Hour, false, false, nil},
		{"missing for a moment", "a", ours, etcddata.Used, 2 * time.Second, false, false, nil},
		{"replaced", member, ours, etcddata.Used, 2 * time.Second, false, false, nil},
		{"missing again", "a", ours, etcddata.Used, 40 * time.Second, false, false, nil},
		{"missing for long", "a", ours, etcddata.Used, outsideAfter, false, true, stopped},
		{"still, after a restart of the agent", "a", ours, etcddata.Used, 2 * time.Second, true, true, nil},
		{"a member again", member, ours, etcddata.Used, 2 * time.Second, true, false, started},
		{"switched on after it was replaced", "a", ours, etcddata.Used, 2 * time.Second, true, false, nil},
		{"still none since then", "a", ours, etcddata.Used, outsideAtStart, false, true, stopped},
		{"a member once more", member, ours, etcddata.Used, 2 * time.Second, false, false, started},
		{"a copy of the member's disk", member, ours, etcddata.Used, 2 * time.Second, false, false, nil},
		{"a copy, for long", member, ours, etcddata.Used, outsideAfter, false, true, stopped},
		{"the member itself", member, ours, etcddata.Used, 2 * time.Second, false, false, started},
		{"its own member heard of the removal", "a", ours, etcddata.Removed, 2 * time.Second, false, true, stopped},
	} {
		writeIntent(t, l.State(), tt.state, tt.member, tt.cluster)
		copied = strings.Contains(tt.what, "copy")
		if tt.restart {
			restart()
		}
		now, h.log = now.Add(tt.after), nil
		out := o.step(t.Context(), now)
		if why := collect.ReadOutside(l).Why; out != tt.out || !slices.Equal(h.log, tt.did) || (why != "") != tt.out || !h.units["hactl-agent"] {
			faults = append(faults, fmt.Sprintf("%s: out %v (%q), did %v; want %v, %v", tt.what, out, why, h.log, tt.out, tt.did))
		}
	}
	return o, h, faults
}

// writeIntent writes the intent of m1 as it is given, whatever it was before.
func writeIntent(t *testing.T, dir string, state etcddata.State, member, cluster string) {
	t.Helper()
	in := etcddata.NewIntent("prod", "m1", []etcddata.Peer{{Name: "m1", URL: "https://10.0.0.1:2380"}})
	in.State, in.MemberID, in.ClusterID = state, member, cluster
	must.Do(t, os.WriteFile(filepath.Join(dir, "etcd-intent.json"), must.Get(json.Marshal(in))(t), 0o600))
}

type hostWithSockets struct{ host }

func (h *hostWithSockets) StopSocket(_ context.Context, unit string) error {
	h.log = append(h.log, "stop "+unit+".socket")
	return nil
}

// The next client of a socket would start its unit again.
func TestAnOutsiderStopsSocketsFirst(t *testing.T) {
	h := &hostWithSockets{host{units: map[string]bool{}}}
	for _, unit := range []string{"hactl-lb", "kube-apiserver", "hactl-egress"} {
		must.Do(t, (&Outsider{Manager: h}).stop(t.Context(), unit))
	}
	want := []string{"stop hactl-lb.socket", "stop hactl-lb", "stop kube-apiserver", "stop hactl-egress.socket", "stop hactl-egress"}
	if !slices.Equal(h.log, want) {
		t.Errorf("%q, want %q", h.log, want)
	}
}
