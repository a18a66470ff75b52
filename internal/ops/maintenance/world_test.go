package maintenance

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

var isReady = []corev1.PodCondition{{Type: "Ready", Status: "True"}}

func node(name string, taints ...corev1.Taint) drain.Node {
	var n drain.Node
	n.Name, n.Spec.Taints, n.Status.Conditions, n.Status.NodeInfo.BootID = name, taints, []corev1.NodeCondition{{Type: "Ready", Status: "True"}}, "first"
	return n
}

// pod returns a ready pod whose controller is of that kind; empty: it has none.
func pod(name, kind string) drain.Pod {
	var p drain.Pod
	p.Name, p.Namespace, p.UID, p.Status.Conditions = name, "default", types.UID(name), isReady
	if kind != "" {
		p.OwnerReferences = []metav1.OwnerReference{{Kind: kind, Name: name, Controller: new(true)}}
	}
	return p
}

// healthy returns the report of three masters, in which m2 holds everything.
func healthy() *status.Report {
	r := &status.Report{
		Etcd:       status.Etcd{Quorum: status.Yes, Membership: status.Yes, Leader: "m2"},
		Singletons: []status.Singleton{{Name: "kube-scheduler", Holder: "m2", Waiting: []string{"m1", "m3"}}},
	}
	for _, name := range []string{"m1", "m2", "m3"} {
		r.Masters = append(r.Masters, status.Master{
			Name: name, Agent: status.Agent{Reachable: true, Version: "0.3.0"}, Processes: []status.Process{{Name: "kube-apiserver", Active: "active"}},
		})
		r.Etcd.Members = append(r.Etcd.Members, status.Member{Name: name, Reachable: true, Leader: "m2"})
		r.APIServers = append(r.APIServers, status.APIServer{Master: name, Ready: status.Yes})
		r.Balancers = append(r.Balancers, status.Balancer{Name: name, Serving: status.Yes})
	}
	return r
}

// world is a real etcd, with agents that follow its records at once, and an API with two nodes.
type world struct {
	*testing.T
	etcd   *clientv3.Client
	server *httptest.Server

	mu      sync.Mutex
	nodes   []drain.Node
	pods    map[string][]drain.Pod // by node
	budget  string                 // the pod that cannot be evicted
	budgets []drain.Budget         // nil: it is forbidden to list them
	beats   int                    // how often leases were renewed; negative: the kubelets are dead
	lost    string                 // the master whose member is down
	writes  int
}

func newWorld(t *testing.T, etcd *clientv3.Client) *world {
	must.Get(etcd.Delete(t.Context(), layout.KeyRoot, clientv3.WithPrefix()))(t)
	w := &world{T: t, etcd: etcd, nodes: []drain.Node{node("w1"), node("w2")}, pods: map[string][]drain.Pod{
		"w1": {pod("web", "ReplicaSet"), pod("db", "StatefulSet"), pod("network", "DaemonSet")}, "w2": {pod("dns", "ReplicaSet")},
	}}
	w.server = httptest.NewServer(w)
	t.Cleanup(w.server.Close)
	return w
}

func (w *world) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	rw.Header().Set("Content-Type", "application/json")
	send := func(v any) { _ = json.NewEncoder(rw).Encode(v) }
	refuse := func(code int, causes ...map[string]string) {
		rw.WriteHeader(code)
		send(map[string]any{"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "message": "No.", "details": map[string]any{"causes": causes}})
	}
	at := slices.IndexFunc(w.nodes, func(n drain.Node) bool { return r.URL.Path == "/api/v1/nodes/"+n.Name })
	switch {
	case r.URL.Path == "/api/v1/nodes":
		send(map[string]any{"items": w.nodes})
	case r.URL.Path == "/api/v1/persistentvolumes":
		fmt.Fprint(rw, `{"items": [{"status": {"phase": "Bound"}, "spec": {"claimRef": {"namespace": "default", "name": "data-db"}, "nodeAffinity": {"required":
			{"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["w1"]}]}]}}}}]}`)
	case r.URL.Path == "/api/v1/pods":
		send(map[string]any{"items": w.pods[strings.TrimPrefix(r.URL.Query().Get("fieldSelector"), "spec.nodeName=")]})
	case r.URL.Path == "/api/v1/namespaces/default/pods":
		send(map[string]any{"items": slices.Concat(w.pods["w1"], w.pods["w2"])})
	case strings.HasSuffix(r.URL.Path, "/poddisruptionbudgets") && w.budgets == nil:
		refuse(http.StatusForbidden)
	case strings.HasSuffix(r.URL.Path, "/poddisruptionbudgets"):
		send(map[string]any{"items": w.budgets})
	case strings.Contains(r.URL.Path, "/leases/"):
		if w.beats >= 0 {
			w.beats++
		}
		send(map[string]any{"spec": map[string]any{"renewTime": metav1.NewMicroTime(time.Unix(int64(w.beats), 0))}})
	case strings.HasSuffix(r.URL.Path, "/"+w.budget+"/eviction"):
		refuse(http.StatusTooManyRequests, map[string]string{"reason": "DisruptionBudget", "message": "The disruption budget quorum needs 2 healthy pods"})
	case strings.HasSuffix(r.URL.Path, "/eviction") && r.URL.Query().Get("dryRun") == "All":
	case strings.HasSuffix(r.URL.Path, "/eviction"):
		w.writes++
		for name, pods := range w.pods {
			w.pods[name] = slices.DeleteFunc(pods, func(p drain.Pod) bool { return strings.HasSuffix(r.URL.Path, "/"+p.Name+"/eviction") })
		}
	case at < 0:
		refuse(http.StatusNotFound)
	case r.Method == http.MethodPatch:
		w.writes++
		_ = json.NewDecoder(r.Body).Decode(&w.nodes[at])
	default:
		send(w.nodes[at])
	}
}

func (w *world) report(ctx context.Context) (*status.Report, error) {
	all, err := downtime.Read(ctx, w.etcd)
	r := healthy()
	r.Maintenance = all.Machines()
	for i, m := range r.Masters {
		r.Etcd.Members[i].Reachable = m.Name != w.lost
		if r.Withdrawn(m.Name) {
			m.Processes[0].Active, r.APIServers[i].Ready = "inactive", status.No
		}
	}
	return r, err
}

// do runs a command, and interrupts it when it prints stopAt, unless that is empty.
func (w *world) do(command func(*session, context.Context) (*Result, error), o Options, stopAt string) (*Result, error) {
	ctx := w.Context()
	if stopAt != "" {
		ctx, o.Progress = hosttest.CancelAt(ctx, stopAt)
	}
	s := newSession(o, &config.Cluster{Name: "prod", Masters: []config.Master{{Name: "m1"}, {Name: "m2"}, {Name: "m3"}}})
	s.etcd, s.api, s.report, s.pause = w.etcd, apiclient.Over(w.server.Client(), w.server.URL), w.report, time.Millisecond
	return command(s, ctx)
}

func (w *world) must(command func(*session, context.Context) (*Result, error), o Options) *Result {
	w.Helper()
	r, err := w.do(command, o, "")
	if err != nil {
		w.Fatalf("%s: %v", o.Machine, err)
	}
	return r
}

// want compares the records, the cordoned nodes and the pods of w1 with a text.
func (w *world) want(state string) {
	w.Helper()
	all := must.Get(downtime.Read(w.Context(), w.etcd))(w.T)
	var words []string
	for _, r := range all.Records {
		words = append(words, r.Machine+":"+r.State)
	}
	w.change(func() {
		for _, n := range w.nodes {
			if n.Spec.Unschedulable {
				words = append(words, n.Name+":cordoned")
			}
		}
		for _, p := range w.pods["w1"] {
			words = append(words, p.Name)
		}
	})
	if got := strings.Join(words, " "); got != state {
		w.Fatalf("got %q, want %q", got, state)
	}
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}
