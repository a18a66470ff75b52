package rollout

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/must"
)

// apiServer stores objects by their paths. It gives each pod a node when the pod is read for the second
// time.
type apiServer struct {
	nodes, refusal string // the answers to a list of nodes, and to the creation of a pod
	stubborn       bool   // no pod gets a node
	pod            string // what it stores in place of a pod
	giveUp         func() // ends the client's wait for a stubborn one

	mu      sync.Mutex
	objects map[string]int // how often each was read
	calls   []string
}

func (a *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	name := r.URL.Path
	a.calls = append(a.calls, r.Method+" "+path.Base(name))
	seen, there := a.objects[name]
	switch {
	case name == "/api/v1/nodes":
		fmt.Fprint(w, a.nodes)
	case r.Method == http.MethodPost && a.refusal != "":
		refuse(w, a.refusal)
	case r.Method == http.MethodPost:
		a.objects[name+"/hactl-upgrade-m1"] = 0
		fmt.Fprint(w, "{}")
	case !there:
		http.Error(w, "{}", http.StatusNotFound)
	case r.Method == http.MethodDelete:
		delete(a.objects, name)
		fmt.Fprint(w, "{}")
	case a.pod != "":
		fmt.Fprint(w, a.pod)
	case seen > 0 && !a.stubborn:
		fmt.Fprint(w, `{"spec": {"nodeName": "n1"}}`)
	default:
		if a.objects[name]++; seen > 1 {
			a.giveUp()
		}
		fmt.Fprint(w, `{"spec": {}}`)
	}
}

const deadWebhook = `Internal error occurred: failed calling webhook "dead.example.org": connection refused`

func refuse(w http.ResponseWriter, message string) {
	code := http.StatusForbidden
	if message == deadWebhook {
		code = http.StatusInternalServerError
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	fmt.Fprintf(w, `{"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": %d, "message": %q}`, code, message)
}

func serve(t *testing.T, a *apiServer) *apiclient.Client {
	t.Helper()
	a.objects = map[string]int{}
	s := httptest.NewTLSServer(a)
	t.Cleanup(s.Close)
	c := apiclient.Over(s.Client(), s.URL)
	t.Cleanup(c.Close)
	return c
}

// verifyWrite leaves nothing behind, and deletes what an interrupted run has left.
func TestProofByAWrite(t *testing.T) {
	a := &apiServer{}
	c := serve(t, a)
	a.objects["/api/v1/namespaces/kube-system/configmaps/hactl-upgrade-m1"] = 0
	must.Do(t, verifyWrite(t.Context(), c, "m1"))
	if want := []string{"DELETE hactl-upgrade-m1", "POST configmaps", "DELETE hactl-upgrade-m1"}; !slices.Equal(a.calls, want) || len(a.objects) > 0 {
		t.Errorf("calls %q, left behind %v", a.calls, a.objects)
	}
	a.refusal = "no space"
	if err := verifyWrite(t.Context(), c, "m1"); err == nil || !strings.Contains(err.Error(), "no space") {
		t.Errorf("a refused write: %v", err)
	}
	a.refusal = deadWebhook
	if err := verifyWrite(t.Context(), c, "m1"); apiclient.ObstacleOf(err) == nil {
		t.Errorf("a dead webhook: %v", err)
	}
	a.refusal = "exceeded quota: few, requested: configmaps=1"
	if err := verifyWrite(t.Context(), c, "m1"); err != nil {
		t.Errorf("a quota stops the upgrade: %v", err)
	}
}

func TestProofByAPod(t *testing.T) {
	const some = `{"items": [{}]}`
	for _, c := range []struct {
		what   string
		server *apiServer
		makes  bool
		want   string // of the error; empty: none
	}{
		{"it gets a node", &apiServer{nodes: some}, true, ""},
		{"there are no nodes", &apiServer{nodes: `{"items": []}`}, false, ""},
		{"a policy forbids it", &apiServer{nodes: some, refusal: "{}"}, true, ""},
		{"its webhook is dead", &apiServer{nodes: some, refusal: deadWebhook}, true, ""},
		{"a webhook holds it back", &apiServer{nodes: some, pod: `{"spec": {"schedulingGates": [{"name": "queue"}]}}`}, true, ""},
		{"it is given to another scheduler", &apiServer{nodes: some, pod: `{"spec": {"schedulerName": "batch"}}`}, true, ""},
		{"all nodes are full", &apiServer{nodes: some, pod: `{"status": {"conditions": [{"reason": "Unschedulable"}]}}`}, true, ""},
		{"nobody schedules", &apiServer{nodes: some, stubborn: true}, true, "a new pod gets no node"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		c.server.giveUp = cancel
		err := verifyScheduling(ctx, serve(t, c.server), "m1")
		cancel()
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.what, err, c.want)
		}
		if slices.Contains(c.server.calls, "POST pods") != c.makes || len(c.server.objects) > 0 {
			t.Errorf("%s: calls %q, left behind %v", c.what, c.server.calls, c.server.objects)
		}
	}
}
