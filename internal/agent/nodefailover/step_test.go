package nodefailover

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/failover/probe"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/status/event"
)

// cluster is an API with the node n1 and its pods, and the master that acts.
type cluster struct {
	*leader
	t      *testing.T
	time   time.Time
	proven bool
	events []string

	sync.Mutex
	node      corev1.Node
	pods      []corev1.Pod
	others    []corev1.Pod // on n2
	alive     []corev1.Pod // as n1's kubelet says
	strategy  object
	failures  []object // the ReplicaSet's conditions
	rolledOut bool     // the ReplicaSet is gone
	renewal   time.Time
	before    func(r *http.Request) (fails bool)
}

const promise = `{"reset":true,"seconds":11,"masters":{"need":1,"witnesses":[{"address":"m"}]},"peers":{"need":1,"witnesses":[{"address":"n"}]}}`

func podOf(name, kind string) corev1.Pod {
	return corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name: name, Namespace: "shop", UID: types.UID(name), ResourceVersion: "1", Labels: map[string]string{"pod-template-hash": "1"},
			OwnerReferences: []metav1.OwnerReference{{Name: name, APIVersion: "apps/v1", Kind: kind, Controller: new(true)}},
		},
		Spec:   corev1.PodSpec{NodeName: "n1"},
		Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.ContainersReady, Status: "True"}, {Type: corev1.PodReady, Status: "True"}}},
	}
}

func newCluster(t *testing.T, level string) *cluster {
	c := &cluster{t: t, strategy: object{"type": "RollingUpdate"}, time: time.Unix(1e9, 0), renewal: time.Unix(1e9-5, 0)}
	c.node.ResourceVersion, c.node.Annotations = "1", map[string]string{failover.PromiseAnnotation: promise}
	c.pods = []corev1.Pod{podOf("web", "ReplicaSet"), podOf("db", "StatefulSet"), podOf("only", "DaemonSet")}
	server := httptest.NewServer(http.HandlerFunc(c.serve))
	t.Cleanup(server.Close)
	ctl := &Controller{
		Env: part.Env{
			Cluster: &config.Cluster{NodeFailover: level}, Logger: slog.New(slog.DiscardHandler),
			Record: func(e event.Event) { c.with(func() { c.events = append(c.events, e.Action) }) },
		},
		connect: func() (*apiclient.Client, error) { return apiclient.Over(server.Client(), server.URL), nil },
		kept:    func(context.Context, string, failover.Promise) bool { return c.proven },
		now:     func() time.Time { return c.time },
	}
	ctl.prober, ctl.nodes = &probe.Prober{}, map[string]node{}
	ctl.changed("ADDED", nodeOf(t, `{"metadata": {"name": "n2"}, "status": {"allocatable": {"pods": "1"}}}`))
	ctl.register(prometheus.NewRegistry())
	c.leader = &leader{Controller: ctl, incidents: map[string]*incident{}}
	return c
}

func (c *cluster) serve(w http.ResponseWriter, r *http.Request) {
	c.Lock()
	defer c.Unlock()
	if c.before != nil && c.before(r) {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	body, _ := io.ReadAll(r.Body)
	var sent struct {
		corev1.Node
		Preconditions      metav1.Preconditions
		GracePeriodSeconds *int
	}
	_ = json.Unmarshal(body, &sent) // a GET has no body
	name := path.Base(strings.TrimSuffix(r.URL.Path, "/status"))
	pod := slices.IndexFunc(c.pods, func(p corev1.Pod) bool { return p.Name == name })
	var answer any
	switch {
	case strings.Contains(r.URL.Path, "/leases/"):
		answer = object{"spec": object{"renewTime": metav1.NewMicroTime(c.renewal)}}
	case name == "endpointslices":
		answer = object{"items": []object{{"endpoints": []object{{"nodeName": "n1", "targetRef": object{"uid": "only"}}}}}}
	case strings.Contains(r.URL.Path, "/replicasets/") && c.rolledOut:
		w.WriteHeader(http.StatusNotFound)
	case strings.Contains(r.URL.Path, "/replicasets/"):
		answer = object{"metadata": podOf(name, "Deployment").ObjectMeta, "status": object{"conditions": c.failures},
			"spec": object{"replicas": 1, "selector": object{"matchLabels": object{"app": name}}}}
	case strings.Contains(r.URL.Path, "/deployments/"):
		answer = object{"spec": object{"replicas": 1, "strategy": c.strategy}}
	case name == "priorityclasses":
		answer = object{"items": []object{{"metadata": object{"name": "high"}, "value": 1, "preemptionPolicy": "PreemptLowerPriority"}}}
	case strings.HasPrefix(r.FormValue("fieldSelector"), "status.phase"):
		answer = object{"items": slices.Concat(c.pods, c.others)}
	case name == "runningpods":
		answer = object{"items": c.alive}
	case r.FormValue("labelSelector") == failover.ReleasedLabel:
		answer = object{"items": slices.DeleteFunc(slices.Clone(c.pods), func(p corev1.Pod) bool { return !failover.Released(&p) })}
	case name == "pods" && r.FormValue("fieldSelector") != "spec.nodeName=n1":
		answer = object{"items": c.others}
	case name == "pods":
		answer = object{"items": c.pods}
	case name == "n1" && r.Method == http.MethodGet:
		answer = c.node
	case name == "n1" && (sent.ResourceVersion == "" || sent.ResourceVersion == c.node.ResourceVersion):
		c.node.Spec.Taints, c.node.ResourceVersion = sent.Spec.Taints, c.node.ResourceVersion+"1"
		answer = c.node
	case name == "new": // on n2
		c.others[0].Annotations = sent.Annotations
	case pod < 0 || sent.Preconditions.UID != nil && *sent.Preconditions.UID != c.pods[pod].UID,
		sent.Preconditions.ResourceVersion != nil && *sent.Preconditions.ResourceVersion != c.pods[pod].ResourceVersion:
		w.WriteHeader(http.StatusConflict)
	case r.Method == http.MethodPatch:
		old, _ := json.Marshal(c.pods[pod])
		patched, _ := jsonpatch.MergePatch(old, body)
		c.pods[pod] = corev1.Pod{}
		if err := json.Unmarshal(patched, &c.pods[pod]); err != nil || sent.ResourceVersion == "" {
			c.t.Errorf("the patch %s: %v", body, err)
		}
	case sent.GracePeriodSeconds == nil:
		c.pods[pod].DeletionTimestamp = new(metav1.Now())
	default:
		c.pods = slices.Delete(c.pods, pod, pod+1)
	}
	_ = json.NewEncoder(w).Encode(answer)
}

func (c *cluster) with(do func()) {
	c.Lock()
	defer c.Unlock()
	do()
}

// after lets time pass, takes a step, and checks the node's taints and its pods.
func (c *cluster) after(d time.Duration, v failover.Verdict, want string) {
	c.t.Helper()
	c.time = c.time.Add(d)
	c.pass(c.t.Context(), map[string]failover.Verdict{"n1": v})
	c.tasks.Wait()
	c.Lock()
	defer c.Unlock()
	var got []string
	for _, t := range c.node.Spec.Taints {
		got = append(got, t.Value)
	}
	for _, p := range c.pods {
		switch {
		case p.DeletionTimestamp != nil:
			got = append(got, p.Name+":deleted")
		case failover.Released(&p):
			got = append(got, p.Name+":released")
		case !conditions.PodReady(&p):
			got = append(got, p.Name+":unready")
		default:
			got = append(got, p.Name)
		}
	}
	if strings.Join(got, " ") != want {
		c.t.Fatalf("after %+v: %q, want %q", v, got, want)
	}
}

func silent(seconds time.Duration) failover.Verdict {
	return failover.Verdict{Silent: true, For: seconds * time.Second}
}

var heard = failover.Verdict{Marked: true, Heard: true}

const (
	healthy = "web db only"
	out     = "traffic web:unready db:unready only"
	evicted = "evict web:released db:unready only"
	moved   = "fence hactl web:released only"
)

func TestEachLevelGoesOnlySoFar(t *testing.T) {
	for level, want := range map[string]string{"traffic": out, "evict": evicted, "fence": moved} {
		c := newCluster(t, level)
		c.proven = true
		c.after(0, silent(2), out)
		c.after(time.Hour, silent(3600), want)
	}
}

func TestAShortBreakIsUndone(t *testing.T) {
	c := newCluster(t, "fence")
	c.after(0, silent(2), out)
	c.after(4*time.Second, silent(6), out)
	c.after(0, heard, healthy)
	c.after(time.Second, silent(2), out)
	c.after(time.Minute, heard, "web:unready db:unready only") // it may have rebooted
	if got := fmt.Sprint(c.events); got != "[traffic back traffic back]" {
		t.Errorf("events: %s", got)
	}
}

func TestAKubeletThatReachesTheAPIWins(t *testing.T) {
	c := newCluster(t, "evict")
	c.after(0, silent(2), out)
	for i := range time.Duration(6) {
		c.with(func() { c.renewal = c.time })
		c.after(5*time.Second, silent(7+5*i), healthy)
	}
}

func TestTooManySilentNodesAreLeftAlone(t *testing.T) {
	c := newCluster(t, "fence")
	for range 2 {
		c.after(time.Minute, failover.Verdict{Silent: true, For: time.Hour, Held: true}, healthy)
	}
	if got := fmt.Sprint(c.events); got != "[hold]" {
		t.Errorf("events: %s", got)
	}
}

// Nodes return one after the other, and the last ones have been silent for as long as the outage has lasted.
func TestTheEndOfAnOutageStopsNoPod(t *testing.T) {
	held := failover.Verdict{Silent: true, For: time.Hour, Held: true, Marked: true}
	for _, outage := range []string{"of the masters' network", "of the API", "of the quorum"} {
		c := newCluster(t, "fence")
		c.Cluster.FenceHook = []string{"/bin/true"}
		c.after(0, silent(2), out)
		switch outage {
		case "of the masters' network":
			c.after(time.Hour, held, out)
		case "of the API":
			c.with(func() { c.before = func(*http.Request) bool { return true } })
			c.after(time.Hour, silent(3600), out)
			c.with(func() { c.before = nil })
		default:
			c.pass(t.Context(), nil)
			c.time = c.time.Add(time.Hour)
		}
		c.after(5*time.Second, silent(3605), out)
		c.after(5*time.Second, silent(3610), out)
		c.after(7*time.Second, silent(3617), evicted)
	}
}

func TestAMarkedNodeThatIsAliveIsTakenBackWithoutAVerdict(t *testing.T) {
	c := newCluster(t, "traffic")
	c.after(0, silent(2), out)
	c.with(func() { c.renewal = c.time })
	c.after(time.Second, failover.Verdict{Marked: true, Silent: true, Held: true}, healthy)
}

func TestPodsThatHadToStayGoLater(t *testing.T) {
	c := newCluster(t, "evict")
	c.pods[0].Spec.Tolerations = []corev1.Toleration{{Key: corev1.TaintNodeUnreachable, TolerationSeconds: new(int64(15))}}
	c.after(0, silent(2), out)
	c.after(12*time.Second, silent(14), "evict web:unready db:unready only")
	c.with(func() { c.pods[2].UID = "no last endpoint" })
	c.after(3*time.Second, silent(17), "evict web:released db:unready only:unready")
}

func TestNoPodMovesWithoutAProof(t *testing.T) {
	c := newCluster(t, "fence")
	c.after(0, silent(2), out)
	c.after(time.Minute, silent(60), evicted)
	c.kept = func(context.Context, string, failover.Promise) bool { // the node promises again meanwhile
		c.with(func() { c.node.ResourceVersion += "0" })
		return true
	}
	c.after(time.Minute, silent(120), evicted)
	c.with(func() { c.node.Annotations = nil })
	c.kept = func(context.Context, string, failover.Promise) bool { return true }
	c.after(time.Minute, silent(180), evicted)
	if got := fmt.Sprint(c.events); got != "[traffic evict warn]" {
		t.Errorf("events: %s", got)
	}
}

func TestAnotherMasterFinishesBeforeTheNodeIsBack(t *testing.T) {
	for promised, want := range map[bool]string{true: "web:unready only", false: "web:unready db:unready only"} {
		c := newCluster(t, "fence")
		c.after(0, silent(2), out)
		c.after(time.Minute, silent(60), evicted)
		c.with(func() { c.proven, c.before = true, func(r *http.Request) bool { return r.Method == http.MethodDelete } })
		c.after(time.Minute, silent(120), "fence hactl web:released db:unready only")
		clear(c.incidents)
		c.after(time.Minute, failover.Verdict{Marked: true}, "fence hactl web:released db:unready only")
		c.with(func() {
			if c.before = nil; !promised { // then its kubelet has already started the pod again
				c.node.Annotations = nil
			}
		})
		c.after(0, heard, want)
	}
}

func TestAStalledMasterDeletesNoPodOfAReturnedNode(t *testing.T) {
	for _, stallsAt := range []string{"GET pods", "DELETE db"} {
		c := newCluster(t, "fence")
		c.after(0, silent(2), out)
		c.after(time.Minute, silent(60), evicted)
		c.with(func() {
			c.proven, c.before = true, func(r *http.Request) bool {
				if r.Method+" "+path.Base(r.URL.Path) == stallsAt && failover.StageOf(c.node.Spec.Taints) == config.FailoverFence {
					c.node.Spec.Taints, c.pods = nil, []corev1.Pod{podOf("db", "StatefulSet")}
					c.pods[0].UID = "successor"
				}
				return false
			}
		})
		c.after(time.Minute, silent(120), "db")
	}
}

func TestWhatLeavesANodeThatIsGivenUp(t *testing.T) {
	directory, block := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{}}, corev1.VolumeSource{ISCSI: &corev1.ISCSIVolumeSource{}}
	const stays = "fence web:released db:unready only"
	for _, tc := range []struct {
		controller string
		volume     corev1.VolumeSource
		reset      bool
		want       string
	}{
		{"StatefulSet", directory, true, stays},
		{"InstanceManager", directory, true, "fence hactl web:released db:unready only"}, // a storage system's, on every node
		{"StatefulSet", block, true, moved},
		{"StatefulSet", block, false, stays}, // the pod is young, or the fencer is of an older release
		{"StatefulSet", corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}, false, "fence web:released only"},
	} {
		c := newCluster(t, "fence")
		c.proven, c.pods[1] = true, podOf("db", tc.controller)
		c.pods[1].Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: tc.volume}}
		c.pods[1].Spec.Containers = []corev1.Container{{VolumeMounts: []corev1.VolumeMount{{Name: "v"}}}}
		if !tc.reset {
			c.node.Annotations[failover.PromiseAnnotation] = strings.Replace(promise, `"reset":true,`, "", 1)
		}
		c.after(0, silent(2), out)
		c.after(time.Minute, silent(60), tc.want)
		if slices.Contains(c.events, "keep") != strings.Contains(tc.want, "db") {
			t.Errorf("%s: events %v", tc.want, c.events)
		}
	}
}

func TestTheHookMustConfirm(t *testing.T) {
	c, ran := newCluster(t, "fence"), filepath.Join(t.TempDir(), "ran")
	c.Cluster.FenceHook = []string{"/bin/sh", "-c", `echo "$HACTL_NODE" >>"$0"; test "$(wc -l <"$0")" -gt 1`, ran}
	c.after(0, silent(2), out)
	c.after(12*time.Second, silent(14), evicted)
	if _, err := os.Stat(ran); err == nil {
		t.Fatal("a node that fences itself loses its power")
	}
	c.after(10*time.Second, silent(24), evicted) // the hook fails
	c.after(time.Second, silent(25), evicted)
	c.with(func() { c.node.Annotations = map[string]string{failover.ProblemAnnotation: failover.Stopped} })
	c.after(hookEvery, silent(53), evicted) // it reboots
	c.with(func() { c.node.Annotations = nil })
	c.after(hookEvery, silent(83), moved)
	if text, _ := os.ReadFile(ran); string(text) != "n1\nn1\n" {
		t.Errorf("the hook ran for %q", text)
	}
}
