package plan

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// elsewhere makes the file's masters empty machines at new addresses. The workers are still the old cluster's.
func elsewhere(w *Input) {
	w.Backup = &Backup{ID: "prod-1", Cluster: "prod", CA: w.Machines["w1"].CA, Masters: []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"}}
	w.Cluster.Masters, w.Status = numbered(1, 2, 3), nil
	w.erase("m1", "m2", "m3")
}

func practising(w *Input) { elsewhere(w); w.Cluster = w.Cluster.ForPractice() }

// Each case is refused. Its mutant overlooks the one fact that tells, and plans to go on.
func TestNoSecondClusterBesideALivingOne(t *testing.T) {
	old := []string{"10.0.0.11"}
	sees := func(s LiveAPIServer) func(*Input) {
		return func(w *Input) {
			s.CA, s.Addresses = w.Machines["w1"].CA, old
			w.LiveAPIServers = []LiveAPIServer{s}
		}
	}
	allReplaced := func(w *Input) { elsewhere(w); w.Backup, w.Cluster.Workers, w.Prune = nil, nil, true }
	restoredElsewhere := func(w *Input) {
		masters := w.clone().Machines
		elsewhere(w)
		w.Machines = masters
	}
	productionsMaster := func(w *Input) { w.Machines["m3"] = running(t).Machines["m3"] }
	for name, c := range map[string]struct {
		situation, fact func(*Input)
		want            string
	}{
		"a worker reaches it":              {elsewhere, sees(LiveAPIServer{Worker: "w2"}), "w2: cluster prod is alive"},
		"also when the copy runs already":  {restoredElsewhere, sees(LiveAPIServer{Worker: "w2"}), "w2: cluster prod is alive"},
		"the kubeconfig reaches it":        {elsewhere, sees(LiveAPIServer{Kubeconfig: "k", Replaced: true}), "k reaches it at 10.0.0.11"},
		"also if another one is written":   {elsewhere, sees(LiveAPIServer{Kubeconfig: "k"}), "k reaches it at 10.0.0.11"},
		"all masters are replaced":         {allReplaced, sees(LiveAPIServer{Kubeconfig: "k", Replaced: true}), "k reaches it"},
		"the same with another kubeconfig": {allReplaced, sees(LiveAPIServer{Kubeconfig: "k"}), "k reaches it"},
		"a practice lists a real master":   {practising, productionsMaster, "m3: it is a master of the real cluster"},
		"a practice has a real one's address": {
			practising, func(w *Input) { w.Cluster.Masters[1].Address = "10.0.0.12" }, "m2: 10.0.0.12 is a master's address",
		},
		"a practice leaves a real one out": {
			practising, func(w *Input) { w.Cluster.Masters[1].Address, w.Without = "10.0.0.12", []string{"m2"} }, "m2: --without",
		},
		"a copy gets the real file": {
			func(*Input) {}, func(w *Input) { w.change(func(f *Facts) { f.Config = f.Config.ForPractice() }, "m1", "m2", "m3") },
			"m1: it is a master of a practice copy",
		},
	} {
		w := running(t)
		c.situation(w)
		if _, err := Make(*w); err != nil {
			t.Errorf("%s, overlooked: %v", name, err)
		}
		c.fact(w)
		if _, err := Make(*w); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: want %q, got %v", name, c.want, err)
		}
	}
}

func TestWhatARestoreAsks(t *testing.T) {
	const restore = "install m1 m2 m3; restore m1 m2 m3"
	for name, c := range map[string]struct {
		change            func(*Input)
		want              string
		question, caution bool
	}{
		"the same addresses": {change: func(w *Input) { elsewhere(w); w.Cluster = parse(t) }, want: restore + "; join-worker w1 w2"},
		"other addresses":    {change: elsewhere, want: restore + "; join-worker w1 w2", caution: true},
		"a practice":         {change: practising, want: restore},
		"a namesake with other keys lives": {want: restore + "; join-worker w1 w2", caution: true, change: func(w *Input) {
			elsewhere(w)
			w.LiveAPIServers = []LiveAPIServer{{Kubeconfig: "k", CA: newCA(t), Addresses: []string{"10.9.9.9"}}}
		}},
		"a living cluster is rolled back": {want: "restore m1 m2 m3; join-worker w1 w2", question: true, change: func(w *Input) {
			w.Backup = &Backup{Cluster: "prod", CA: w.Machines["w1"].CA}
			w.LiveAPIServers = []LiveAPIServer{
				{Worker: "w1", Addresses: []string{"10.0.0.9", "10.0.0.12"}}, {Kubeconfig: "k", Replaced: true, Addresses: []string{"10.0.0.11"}},
			}
		}},
	} {
		w := running(t)
		c.change(w)
		p, err := Make(*w)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if outline(p) != c.want || (p.Question != "") != c.question || (p.Caution != "") != c.caution {
			t.Errorf("%s: %s, with the question %q and the caution %q", name, outline(p), p.Question, p.Caution)
		}
	}
}

func TestAnOldFileShowsWhatItReverts(t *testing.T) {
	w := running(t)
	if p, err := Make(*w); err != nil || len(p.Changes) > 0 {
		t.Fatalf("%+v, %v", p, err)
	}
	w.change(func(f *Facts) { f.Config.APIServer.ExtraArgs = map[string]string{"event-ttl": "2h"} }, "m1", "m2", "m3")
	w.change(func(f *Facts) { f.Config.Etcd.Quota = 4 << 30 }, "m2")
	w.change(func(f *Facts) { f.Config.Workers[1].Labels = map[string]string{"gpu": ""} }, "m3")
	w.Cluster.Workers, w.Prune = w.Cluster.Workers[1:], true
	all := []string{"m1", "m2", "m3"}
	want := []Change{
		{"apiServer.extraArgs.event-ttl", "2h", "", all}, {"etcd.quota", "4Gi", "8Gi", []string{"m2"}},
		{"workers[w1].address", "10.0.0.21", "", all}, {"workers[w2].labels.gpu", `""`, "", []string{"m3"}},
	}
	if p, err := Make(*w); err != nil || !reflect.DeepEqual(p.Changes, want) {
		t.Errorf("%+v, %v", p, err)
	}
}
