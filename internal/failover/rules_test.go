package failover

import (
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

func TestLimit(t *testing.T) {
	for nodes, want := range map[int]int{0: 0, 1: 0, 2: 1, 3: 1, 4: 2, 6: 2, 7: 3, 1000: 334} {
		if got := Limit(nodes); got != want {
			t.Errorf("%d nodes: %d, want %d", nodes, got, want)
		}
	}
}

func TestTally(t *testing.T) {
	silent := func(d time.Duration, names ...string) Hearing {
		h := Hearing{Silent: map[string]time.Duration{}}
		for _, name := range names {
			h.Silent[name] = d
		}
		return h
	}
	hears := Hearing{Heard: []string{"a"}}
	cases := []struct {
		name     string
		hearings []Hearing
		marked   []string
		want     Verdict
	}{
		{"one master is no majority", []Hearing{silent(9, "a"), {}, {}}, nil, Verdict{}},
		{"nor if the others do not answer", []Hearing{silent(9, "a")}, nil, Verdict{}},
		{"the time is the majority's", []Hearing{silent(9, "a"), silent(2, "a"), {}}, nil, Verdict{Silent: true, For: 2}},
		{"two of three nodes", []Hearing{silent(2, "a", "b"), silent(2, "a", "b")}, nil, Verdict{Silent: true, For: 2, Held: true, Mass: true}},
		{"a marked node counts", []Hearing{silent(2, "a"), silent(2, "a")}, []string{"b"}, Verdict{Silent: true, For: 2, Held: true, Mass: true}},
		{"a tie changes nothing", []Hearing{hears, silent(2, "a")}, []string{"a"}, Verdict{Marked: true}},
		{"it is back", []Hearing{hears, hears, silent(2, "a")}, []string{"a"}, Verdict{Marked: true, Heard: true}},
	}
	mistakes := func(masters, size int) (all []string) {
		nodes := map[string]Pool{}
		for _, name := range "abcdef"[:size] {
			nodes[string(name)] = Workers
		}
		for _, tc := range cases {
			if got := Tally(tc.hearings, masters, nodes, tc.marked)["a"]; got != tc.want {
				all = append(all, fmt.Sprintf("%s: %+v, want %+v", tc.name, got, tc.want))
			}
		}
		return all
	}
	for _, mistake := range mistakes(3, 3) {
		t.Error(mistake)
	}
	for mutant, found := range map[string][]string{"one master is a majority": mistakes(1, 3), "the limit is two thirds": mistakes(3, 6)} {
		if len(found) == 0 {
			t.Errorf("not caught: %s", mutant)
		}
	}
}

func TestTargetAndItsMutants(t *testing.T) {
	now := time.Unix(1e9, 0)
	// Each look has the age of the renewal, its own age, and for how long the node had been silent.
	kubelet := func(looks ...[3]time.Duration) (w Watch) {
		for _, l := range looks {
			w.Saw(Verdict{Silent: true, For: l[2] * second, Held: l[2] < 0}, 0, now.Add(-l[0]*second), now.Add(-l[1]*second))
		}
		return w
	}
	short, long, dead := Verdict{Silent: true, For: 6 * second}, Verdict{Silent: true, For: 9 * second}, kubelet([3]time.Duration{14, 12, 2})
	const off, traffic, fence = config.FailoverOff, config.FailoverTraffic, config.FailoverFence
	cases := []struct {
		name string
		c    Case
		want config.FailoverLevel
	}{
		{"a break of 5 s", Case{Verdict: short, Watch: dead}, traffic},
		{"a lost machine", Case{Verdict: long, Watch: dead}, fence},
		{"its kubelet is not late yet", Case{Verdict: long, Watch: kubelet([3]time.Duration{10, 7})}, traffic},
		{"its clock is behind", Case{Verdict: long, Watch: kubelet([3]time.Duration{99, 7})}, traffic},
		{"its clock is ahead", Case{Verdict: long, Watch: kubelet([3]time.Duration{-99, 12})}, fence},
		{"its kubelet reaches the API", Case{Verdict: long, Stage: traffic, Watch: kubelet([3]time.Duration{19, 15}, [3]time.Duration{9, 9})}, off},
		{"but no longer", Case{Verdict: long, Watch: kubelet([3]time.Duration{40, 35}, [3]time.Duration{30, 30})}, fence},
		{"the masters are back", Case{Verdict: long, Watch: kubelet([3]time.Duration{70, 9, 60})}, traffic},
		{"but it is not", Case{Verdict: long, Watch: kubelet([3]time.Duration{70, 12, 60})}, fence},
		{"the others are back", Case{Verdict: long, Watch: kubelet([3]time.Duration{70, 60, 2}, [3]time.Duration{70, 1, -1}, [3]time.Duration{70, 0, 62})}, traffic},
		{"maintenance", Case{Verdict: long, Watch: dead, Cordoned: true}, traffic},
		{"all workers", Case{Verdict: Verdict{Silent: true, For: time.Hour, Mass: true}, Watch: dead}, traffic},
		{"too many", Case{Verdict: Verdict{Silent: true, For: time.Hour, Held: true}, Watch: dead}, off},
		{"no verdict", Case{Stage: traffic, Watch: dead}, traffic},
		{"back, among too many", Case{Verdict: Verdict{Heard: true, Held: true}, Stage: fence, Watch: dead}, off},
	}
	mistakes := func(change func(*Case)) (all []string) {
		for _, tc := range cases {
			change(&tc.c)
			for level := traffic; level <= fence; level++ {
				if got := tc.c.Target(level, now); got != min(tc.want, level) {
					all = append(all, fmt.Sprintf("%s, with %v: %v", tc.name, level, got))
				}
			}
		}
		return all
	}
	for _, mistake := range mistakes(func(*Case) {}) {
		t.Error(mistake)
	}
	for name, change := range map[string]func(*Case){
		"a node that is held is acted on":       func(c *Case) { c.Held = false },
		"a break of 5 s is long enough":         func(c *Case) { c.For = max(c.For, EvictAfter) },
		"silence counts during an outage":       func(c *Case) { c.Watch.began = c.Watch.seen },
		"the node's clock is believed":          func(c *Case) { c.Watch.began, c.Watch.seen = c.Watch.renewal, c.Watch.renewal },
		"tainted masters could take the pods":   func(c *Case) { c.Mass = false },
		"a kubelet's renewal does not matter":   func(c *Case) { c.Watch.changed = false },
		"maintenance is a failure like another": func(c *Case) { c.Cordoned = false },
	} {
		if len(mistakes(change)) == 0 {
			t.Errorf("not caught: %s", name)
		}
	}
}

// Its port is closed, but the kubelet renews its Lease, whatever its clock says and wherever in its period that begins.
func TestALiveNodeIsNeverEvicted(t *testing.T) {
	start := time.Unix(1e9, 0)
	for _, lease := range []time.Duration{40 * second, 120 * second} {
		period := lease / 4 * 104 / 100
		for _, skew := range []time.Duration{-time.Hour, -3 * second, -second, 0, time.Hour} {
			for phase := time.Duration(0); phase < period; phase += second / 2 {
				var c Case
				for d := second; d < 2*lease; d += second / 4 {
					c.Verdict = Verdict{Silent: true, For: d}
					c.Watch.Saw(c.Verdict, lease, start.Add((d+phase).Truncate(period)-phase+skew), start.Add(d))
					c.Stage = c.Target(config.FailoverFence, start.Add(d))
					if c.Stage > config.FailoverTraffic || c.Stage > config.FailoverOff && d > period+2*second {
						t.Fatalf("a Lease of %v, a clock off by %v: %v after %v", lease, skew, c.Stage, d)
					}
				}
			}
		}
	}
}

func TestTaintedMastersTakeNoWorkersPods(t *testing.T) {
	for workers, limit := range map[int]int{1: 0, 2: 1, 3: 1, 4: 2} {
		nodes, h := map[string]Pool{"m1": TaintedMasters, "m2": TaintedMasters, "m3": TaintedMasters}, Hearing{Silent: map[string]time.Duration{}}
		for i := range workers {
			nodes[fmt.Sprint(i)] = Workers
		}
		for i := range workers {
			h.Silent[fmt.Sprint(i)] = time.Minute
			if v := Tally([]Hearing{h, h}, 3, nodes, nil)["0"]; v.Mass != (i >= limit) {
				t.Errorf("%d of %d workers: %+v", i+1, workers, v)
			}
		}
	}
}

func TestLastEndpoints(t *testing.T) {
	var all []discoveryv1.EndpointSlice
	must.Do(t, yaml.Unmarshal([]byte(`
- {metadata: {labels: {kubernetes.io/service-name: web}}, endpoints: [{nodeName: lost, targetRef: {uid: web}}]}
- {metadata: {labels: {kubernetes.io/service-name: web}}, endpoints: [{nodeName: here}]}
- {metadata: {labels: {kubernetes.io/service-name: db}}, endpoints: [{nodeName: lost, targetRef: {uid: db}}, {nodeName: here, conditions: {ready: false}}]}
- {metadata: {labels: {kubernetes.io/service-name: two}}, endpoints: [{nodeName: lost, targetRef: {uid: two}}, {nodeName: gone}]}
`), &all))
	last := LastEndpoints(all, func(node string) bool { return node != "here" })
	for uid, want := range map[types.UID]bool{"web": false, "db": true, "two": true} {
		if last[uid] != want {
			t.Errorf("%s stays: %v", uid, last[uid])
		}
	}
}

func TestMarksLeaveOtherTaintsAlone(t *testing.T) {
	for _, theirs := range [][]corev1.Taint{{{Key: "db"}}, {{Key: corev1.TaintNodeOutOfService, Value: "nodeshutdown"}}} {
		began := time.Unix(1e9, 0)
		taints := Mark(Mark(theirs, config.FailoverTraffic, false, began), config.FailoverFence, true, began.Add(time.Minute))
		outOfService := slices.DeleteFunc(slices.Clone(taints), func(t corev1.Taint) bool { return t.Key != corev1.TaintNodeOutOfService })
		if StageOf(taints) != config.FailoverFence || !MarkedAt(taints).Equal(began) || len(outOfService) != 1 {
			t.Errorf("given up: %v", taints)
		}
		if back := Mark(taints, config.FailoverOff, false, began); !slices.Equal(back, theirs) {
			t.Errorf("back: %v", back)
		}
	}
}

func TestEveryNodeIsAWitnessForFewOthers(t *testing.T) {
	var nodes []Witness
	for i := range 1000 {
		nodes = append(nodes, Witness{fmt.Sprint("n", i), fmt.Sprint(i)})
	}
	ring, serves := NewRing(nodes), map[string]int{}
	for _, n := range ring {
		p := ring.Terms(n.Node, []Witness{{Address: "m"}})
		p.Seconds = 11
		if _, ok := ParsePromise(p.String()); !ok || slices.Contains(p.Peers.Witnesses, n) {
			t.Fatalf("%s gets %v", n.Node, p)
		}
		for _, w := range p.Peers.Witnesses {
			if serves[w.Node]++; serves[w.Node] > maxPeers {
				t.Fatalf("%s serves too many", w.Node)
			}
		}
	}
}

// Whatever an annotation says, it proves nothing without witnesses.
func FuzzParsePromise(f *testing.F) {
	const one = `{"need":1,"witnesses":[{"address":"a"}]}`
	for _, seed := range []string{
		"", "null", `{"seconds":11}`, `{"seconds":11,"masters":` + one + `,"peers":` + one + `}`, `{"masters":` + one + `,"peers":` + one + `}`,
		`{"seconds":9000000000,"masters":` + one + `,"peers":` + one + `}`, `{"seconds":11,"masters":{"need":1},"peers":{"need":1}}`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if p, ok := ParsePromise(text); ok && p.Kept(nil) {
			t.Errorf("%s is kept", p)
		}
	})
}
