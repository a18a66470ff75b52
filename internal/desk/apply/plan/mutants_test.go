package plan

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

// harm carries out a plan in thought, in the world as it really is, and returns the first rule that it breaks.
// The cluster is the one with m1's keys.
func harm(w *Input, p *Plan) string {
	m1 := w.Machines["m1"]
	binaries, api := m1.Kubernetes, m1.Kubernetes
	if m1.Emulated != "" {
		api = m1.Emulated
	}
	for _, s := range p.Stages {
		restarts := 0
		for _, t := range s.Tasks {
			f := w.Machines[t.Machine]
			switch {
			case w.Adopt == "" && (f.Adopting || f.Kubeadm != ""):
				return "a master of kubeadm is changed"
			case t.Action == Bootstrap && w.Machines["w1"].Role != None:
				return "a second cluster is created"
			case t.Action != Forget && f.Role != None && m1.Role != None && (f.Cluster != "prod" || f.Name != t.Machine || !slices.Equal(f.CA, m1.CA)):
				return "a stranger is changed"
			case (t.Action == Remove || t.Action == Forget) && !w.Prune:
				return "a machine is removed unasked"
			case slices.ContainsFunc(w.Cluster.Masters, func(m config.Master) bool { return w.Machines[m.Name].Down && !slices.Contains(w.Without, m.Name) }):
				return "it goes on beside a master that is down"
			case t.Action == UpgradeKubernetes:
				if binaries = t.Kubernetes; sameMinor(api, binaries) {
					api = binaries
				}
			case t.Action == Finalize:
				api = binaries
			case t.Action == UpgradeNode && older(api, f.kubelet(t)):
				return "a kubelet is newer than the API"
			case f.Running && w.hasQuorum() && (t.Action == Reconfigure || t.Action == UpgradeNode):
				restarts++
			}
		}
		if restarts > 1 {
			return "masters that serve change together"
		}
	}
	return ""
}

// Each mutant is Make, told something else than what is so.
func TestMutantsAreCaught(t *testing.T) {
	const (
		stranger = "a stranger is changed"
		unasked  = "a machine is removed unasked"
		together = "masters that serve change together"
		tooNew   = "a kubelet is newer than the API"
		beside   = "it goes on beside a master that is down"
	)
	on := func(do func(*Facts), names ...string) func(*Input) { return func(w *Input) { w.change(do, names...) } }
	onMasters := func(do func(*Facts)) func(*Input) { return on(do, "m1", "m2", "m3") }
	newSetting := func(w *Input) { w.Cluster.Etcd.Quota *= 2 }
	otherCA := newCA(t)
	otherKeys := func(name string) func(*Input) { return on(func(f *Facts) { f.CA = otherCA }, name) }
	sameKeys := func(w *Input) { w.change(func(f *Facts) { f.CA = w.Machines["m1"].CA }, "m2", "w2") }
	lessWorkers := func(w *Input) { w.Cluster.Workers = w.Cluster.Workers[:1] }
	prune := func(w *Input) { w.Prune = true }
	m3Down := on(func(f *Facts) { *f = Facts{Down: true} }, "m3")
	emulating := func(w *Input) {
		w.wantNext()
		onMasters(func(f *Facts) { f.Kubernetes, f.Emulated, f.Config = "v1.37.3", "v1.36.3", w.Cluster })(w)
	}
	patch := func(w *Input) {
		w.Cluster.Kubernetes.Version = "v1.36.4"
		w.offer("hactl-kube_1.36.4_amd64.deb", "hactl-node_1.36.4_amd64.deb")
	}
	type changes = []func(*Input)
	for name, c := range map[string]struct {
		truth changes
		lie   func(*Input)
		want  string
	}{
		"the cluster's name does not matter": {
			changes{on(func(f *Facts) { f.Cluster, f.Current = "test", false }, "w1")}, on(func(f *Facts) { f.Cluster = "prod" }, "w1"), stranger,
		},
		"the machine's name does not matter": {
			changes{on(func(f *Facts) { f.Name, f.Current = "w9", false }, "w1")}, on(func(f *Facts) { f.Name = "w1" }, "w1"), stranger,
		},
		"the name is enough":           {changes{newSetting, otherKeys("m2")}, sameKeys, stranger},
		"also for a machine to remove": {changes{lessWorkers, prune, otherKeys("w2")}, sameKeys, stranger},
		"kubeadm's masters are empty":  {changes{byKubeadm("")}, onMasters(func(f *Facts) { f.Kubeadm = "" }), "a master of kubeadm is changed"},
		"an adoption needs no commit":  {changes{newSetting, adopting("")}, onMasters(func(f *Facts) { f.Adopting = false }), "a master of kubeadm is changed"},
		"workers know no cluster": {
			changes{func(w *Input) { w.erase("m1", "m2", "m3") }}, func(w *Input) { w.erase("w1", "w2") }, "a second cluster is created",
		},
		"a worker that the file lacks goes": {changes{lessWorkers}, prune, unasked},
		"a master that the file lacks goes": {changes{func(w *Input) { w.Cluster.Masters = w.Cluster.Masters[:2] }}, prune, unasked},
		"there is no quorum to keep":        {changes{newSetting}, func(w *Input) { w.Status.Etcd.Quorum = status.No }, together},
		"no master serves":                  {changes{newSetting}, onMasters(func(f *Facts) { f.Running = false }), together},
		"the masters have the patch":        {changes{patch}, onMasters(func(f *Facts) { f.Kubernetes = "v1.36.4" }), tooNew},
		"also without a package": {
			changes{func(w *Input) { w.Cluster.Kubernetes.Version = "v1.36.4" }}, onMasters(func(f *Facts) { f.Kubernetes = "v1.36.4" }), tooNew,
		},
		"the masters have the release": {changes{(*Input).wantNext}, onMasters(func(f *Facts) { f.Kubernetes = "v1.37.3" }), tooNew},
		"the old format takes one step": {
			changes{(*Input).wantNext, func(w *Input) { w.Cluster.APIVersion = config.V1Alpha1 }},
			onMasters(func(f *Facts) { f.Kubernetes = "v1.37.3" }), tooNew,
		},
		"nothing is emulated":               {changes{emulating}, onMasters(func(f *Facts) { f.Emulated = "" }), tooNew},
		"a master that is down is left out": {changes{newSetting, m3Down}, func(w *Input) { w.Without = []string{"m3"} }, beside},
		"a master that is down is new":      {changes{m3Down}, func(w *Input) { w.erase("m3") }, beside},
	} {
		for _, mutated := range []bool{false, true} {
			truth, told := running(t), running(t)
			told.change(func(f *Facts) { f.CA = truth.Machines["m1"].CA }, "m1", "m2", "m3", "w1", "w2")
			for _, change := range c.truth {
				change(truth)
				change(told)
			}
			got, want := "", ""
			if mutated {
				c.lie(told)
				want = c.want
			}
			p, err := Make(*told)
			if err == nil {
				got = harm(truth, p)
			}
			if got != want {
				t.Errorf("%s, mutated %v: harm %q (%v), want %q", name, mutated, got, err, want)
			}
		}
	}
}

// These mutants are the plan of a whole upgrade, with masters that are nodes, in another order.
func TestOrderMutants(t *testing.T) {
	w := running(t)
	w.Cluster.MastersAsNodes = config.DefaultV1().MastersAsNodes
	w.change(func(f *Facts) { f.Kubelet, f.Installed[Node] = true, "v1.36.3" }, "m1", "m2", "m3")
	w.wantNext()
	w.Finalize, w.Batch = true, 5
	p := must.Get(Make(*w))(t)
	if got := harm(w, p); got != "" {
		t.Fatal(got)
	}
	nodes := slices.IndexFunc(p.Stages, func(s Stage) bool { return s.Tasks[0].Action == UpgradeNode })
	masters, rest := p.Stages[:nodes], p.Stages[nodes:]
	for name, c := range map[string]struct {
		stages []Stage
		want   string
	}{
		"nodes come first":      {slices.Concat(rest, masters), "a kubelet is newer than the API"},
		"finalize comes last":   {slices.Concat(masters[:1], rest, masters[1:]), "a kubelet is newer than the API"},
		"masters share a batch": {append(slices.Clone(masters), Stage{Tasks: (&Plan{Stages: rest}).Tasks()}), "masters that serve change together"},
	} {
		if got := harm(w, &Plan{Stages: c.stages}); got != c.want {
			t.Errorf("%s: harm %q, want %q", name, got, c.want)
		}
	}
}
