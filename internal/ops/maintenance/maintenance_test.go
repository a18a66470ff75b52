package maintenance

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

var (
	begin, end, check = (*session).begin, (*session).end, (*session).check
	w1, m1            = Options{Machine: "w1"}, Options{Machine: "m1"}
)

const untouched = "web db network"

func (w *world) fails(code int, text string) func(*Result, error) {
	return func(_ *Result, err error) {
		w.Helper()
		if exitcode.Of(err) != code || !strings.Contains(err.Error(), text) {
			w.Fatalf("got exit code %d (%v), want %d and %q", exitcode.Of(err), err, code, text)
		}
	}
}

var stories = map[string]func(*world){
	"a worker": func(w *world) {
		if r := w.must(begin, Options{Machine: "w1", Reason: "kernel"}); !r.Changed || !r.MayGoDown {
			w.Errorf("%+v", r)
		}
		w.want("w1:ready w1:cordoned network")
		if r := w.must(begin, Options{Machine: "w1", Reason: "another"}); r.Changed || !r.MayGoDown || r.Reason != "kernel" {
			w.Errorf("repeated: %+v", r)
		}
		w.must(check, w1)
		w.fails(exitcode.Refused, "would take pod dns")(w.do(begin, Options{Machine: "w2"}, ""))
		w.must(end, w1)
		w.want("network")
		if r := w.must(end, w1); r.Changed {
			w.Errorf("repeated: %+v", r)
		}
	},
	"a lapse ends it, unless a renewal or a user comes between": func(w *world) {
		renew, attended := (*session).renew, Options{Machine: "w1", Lapse: time.Minute}
		read := func() downtime.Roster { return must.Get(downtime.Read(w.Context(), w.etcd))(w.T) }
		lapsed := func(seen downtime.Roster) func(*session, context.Context) (*Result, error) {
			return func(s *session, ctx context.Context) (*Result, error) { return s.endLapsed(ctx, seen) }
		}
		w.fails(exitcode.Refused, "not in maintenance")(w.do(renew, attended, ""))
		w.must(begin, attended)
		seen := read()
		w.must(renew, attended)
		w.must(lapsed(seen), w1)
		w.want("w1:ready w1:cordoned network")
		if w.must(begin, w1); seen.Records[0].Lapse != time.Minute || read().Records[0].Lapse != 0 {
			w.Errorf("the desk has left %+v, and the user %+v", seen.Records, read().Records)
		}
		begunAgain := func(s *session, ctx context.Context) (*Result, error) { s.lapsed = true; return s.end(ctx) }
		w.fails(exitcode.Failed, "begun the maintenance of w1 again")(w.do(begunAgain, w1, ""))
		ending := read().Records[0]
		ending.State = status.Ending
		must.Get(read().Put(w.Context(), w.etcd, ending))(w.T)
		w.fails(exitcode.Failed, "already ending")(w.do(renew, attended, ""))
		w.must(lapsed(read()), w1)
		w.want("network")
	},
	"a record outlasts its node, and is not listed as one": func(w *world) {
		w.must(begin, w1)
		for _, left := range []string{"[w2]", "[]"} {
			w.change(func() { w.nodes = w.nodes[1:] })
			w.must(func(s *session, ctx context.Context) (*Result, error) {
				l, err := s.list(ctx, true)
				if err == nil && (l.Machines[0].Machine != "w1" || l.Nodes == nil || fmt.Sprint(l.Nodes) != left) {
					w.Errorf("%+v, want the nodes %s", l, left)
				}
				return nil, err
			}, w1)
		}
	},
	"a local volume is named before anything is evicted": func(w *world) {
		w.fails(exitcode.Failed, "canceled")(w.do(begin, w1, "default/data-db are on w1 and cannot move"))
		w.want(untouched)
	},
	"looking changes nothing": func(w *world) {
		w.must(check, w1)
		w.must(check, m1)
		w.must(begin, Options{Machine: "w1", DryRun: true})
		w.change(func() { w.budget = "db" })
		w.fails(exitcode.Refused, "budget quorum")(w.do(check, w1, ""))
		w.want(untouched)
		w.change(func() {
			if w.writes > 0 {
				w.Errorf("%d writes", w.writes)
			}
		})
	},
	"a budget blocks, and begin continues": func(w *world) {
		w.change(func() { w.budget = "db" })
		w.fails(exitcode.Failed, "canceled")(w.do(begin, w1, "budget quorum"))
		w.want("w1:draining w1:cordoned db network")
		w.change(func() { w.budget = "" })
		w.fails(exitcode.Refused, "state draining")(w.do(check, w1, ""))
		w.must(begin, w1)
		w.must(end, w1)
		w.want("network")
	},
	"a budget counts the pods together": func(w *world) {
		var budget drain.Budget
		budget.Name, budget.Namespace, budget.Status.DisruptionsAllowed = "quorum", "default", 1
		budget.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"app": "db"}}
		second := pod("db-1", "StatefulSet")
		second.Labels = budget.Spec.Selector.MatchLabels
		w.change(func() { w.budgets, w.pods["w1"][1].Labels = []drain.Budget{budget}, second.Labels })
		w.must(check, w1)
		w.change(func() { w.pods["w1"] = append(w.pods["w1"], second) })
		w.fails(exitcode.Refused, "2 pods of the disruption budget quorum in default, which allows the loss of 1")(w.do(check, w1, ""))
		w.change(func() { w.budgets[0].Status.DisruptionsAllowed = 2 })
		w.must(check, w1)
		w.change(func() { w.budgets[0].Status.DisruptionsAllowed, w.budgets[0].Namespace = 1, "another" })
		w.must(check, w1)
		w.change(func() { w.budgets[0].Namespace, w.pods["w1"][3].Status.Conditions = "default", nil })
		w.must(check, w1) // a pod that is not ready is no loss
	},
	"begin waits for volumes": func(w *world) {
		w.change(func() { w.nodes[0].Status.VolumesInUse = []corev1.UniqueVolumeName{"disk"} })
		w.fails(exitcode.Failed, "canceled")(w.do(begin, w1, "yet to be detached: disk"))
		w.change(func() {
			w.nodes[0].Status.VolumesInUse, w.nodes[0].Status.VolumesAttached = nil, []corev1.AttachedVolume{{Name: "disk"}}
		})
		w.fails(exitcode.Failed, "canceled")(w.do(begin, w1, "yet to be detached: disk"))
		w.want("w1:draining w1:cordoned network")
		r := w.must(func(s *session, ctx context.Context) (*Result, error) { s.detach = 0; return s.begin(ctx) }, w1)
		if !r.MayGoDown || !strings.Contains(r.Steps[1].Note, "still attached: disk") {
			w.Errorf("after the limit: %+v", r)
		}
		if _, err := w.do(begin, w1, "yet to be detached"); err != nil {
			w.Errorf("it waits a second time: %v", err)
		}
	},
	"end waits for the evicted": func(w *world) {
		patient := Options{Machine: "w1", AwaitWorkloads: true}
		w.must(begin, w1)
		starting := pod("db", "StatefulSet") // web is gone for good
		starting.Status.Conditions = nil
		w.change(func() { w.pods["w1"] = append(w.pods["w1"], starting) })
		for range 2 {
			w.fails(exitcode.Failed, "canceled")(w.do(end, patient, "default/StatefulSet/db has 0 of 1 pods ready"))
			w.want("w1:ending network db")
		}
		w.change(func() { w.pods["w1"][1].Status.Conditions = isReady })
		w.must(end, patient)
		w.want("network db")
	},
	"another's cordon stays": func(w *world) {
		w.change(func() { w.nodes[0].Spec.Unschedulable = true })
		w.must(begin, w1)
		w.must(end, w1)
		w.want("w1:cordoned network")
	},
	"a pod without a controller": func(w *world) {
		w.change(func() { w.pods["w1"] = append(w.pods["w1"], pod("debug", "")) })
		w.fails(exitcode.Refused, "pod debug")(w.do(begin, w1, ""))
		w.want(untouched + " debug")
		w.must(begin, Options{Machine: "w1", Force: true})
		w.want("w1:ready w1:cordoned network debug")
		w.must(begin, Options{Machine: "w1", DeleteUnmanaged: true})
		w.want("w1:ready w1:cordoned network")
	},
	"end waits for a sign of life, and for DaemonSets": func(w *world) {
		w.must(begin, w1)
		w.change(func() { w.beats = -1 })
		w.fails(exitcode.Failed, "canceled")(w.do(end, w1, "renew its lease"))
		w.change(func() { w.nodes[0].Status.NodeInfo.BootID, w.pods["w1"][0].Status.Conditions = "second", nil })
		w.fails(exitcode.Failed, "canceled")(w.do(end, w1, "not ready: pod network"))
		w.want("w1:ending w1:cordoned network")
		w.must(end, Options{Machine: "w1", Force: true})
		w.want("network")
	},
	"a master": func(w *world) {
		w.lost = "m3"
		w.fails(exitcode.Refused, "quorum")(w.do(begin, m1, ""))
		w.want(untouched)
		w.lost = ""
		w.fails(exitcode.Failed, "canceled")(w.do(begin, m1, "hands over"))
		w.want("m1:withdrawing " + untouched)
		w.must(begin, m1)
		w.fails(exitcode.Refused, "m1 is in maintenance")(w.do(begin, Options{Machine: "m3", Force: true}, ""))
		w.fails(exitcode.Refused, "m1 is in maintenance")(w.do(check, Options{Machine: "m3"}, ""))
		w.lost = "m3"
		w.fails(exitcode.Refused, "quorum")(w.do(check, m1, ""))
		w.fails(exitcode.Refused, "quorum")(w.do(begin, m1, ""))
		w.lost = "m1"
		w.fails(exitcode.Failed, "canceled")(w.do(end, m1, "etcd member of m1"))
		w.want("m1:ending " + untouched)
		w.lost = ""
		w.must(end, m1)
		w.want(untouched)
	},
	"only a master's node": func(w *world) {
		w.change(func() { w.nodes = append(w.nodes, node("m1")) })
		if r := w.must(begin, Options{Machine: "m1", NodeOnly: true}); r.MayGoDown || r.Role != status.AsWorker {
			w.Errorf("%+v", r)
		}
		w.fails(exitcode.Refused, "as a worker")(w.do(check, m1, ""))
	},
	"two administrators": func(w *world) {
		for _, pair := range [][]string{{"m1", "m3"}, {"w1", "w2"}} {
			var both sync.WaitGroup
			codes := make([]int, 2)
			for i, name := range pair {
				both.Go(func() {
					_, err := w.do(begin, Options{Machine: name}, "")
					codes[i] = exitcode.Of(err)
				})
			}
			if both.Wait(); min(codes[0], codes[1]) != exitcode.OK || max(codes[0], codes[1]) != exitcode.Refused {
				w.Errorf("%v: exit codes %v", pair, codes)
			}
		}
	},
	"a decision on an old roster is void": func(w *world) {
		old, err := downtime.Read(w.Context(), w.etcd)
		w.must(begin, m1)
		if written, _ := old.Put(w.Context(), w.etcd, downtime.Record{Maintenance: status.Maintenance{Machine: "m3"}}); written || err != nil {
			w.Errorf("written: %v, %v", written, err)
		}
	},
	"records from a backup, or damaged": func(w *world) {
		for name, text := range map[string]string{"m1": `{"role":"master","state":"ready","cluster":"1"}`, "m3": "?"} {
			must.Get(w.etcd.Put(w.Context(), layout.KeyMaintenance+name, text))(w.T)
			w.want(name + ":ending " + untouched)
			w.must(end, Options{Machine: name})
		}
	},
	"a mistyped name": func(w *world) {
		w.fails(exitcode.Usage, "no master or node")(w.do(begin, Options{Machine: "w3"}, ""))
		w.fails(exitcode.Usage, "no master or node")(w.do(end, Options{Machine: "w3"}, ""))
		w.fails(exitcode.Usage, "is no node")(w.do(begin, Options{Machine: "m1", NodeOnly: true}, ""))
	},
}

func TestCommands(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{}).Client()
	for name, story := range stories {
		t.Run(name, func(t *testing.T) { story(newWorld(t, etcd)) })
	}
}
