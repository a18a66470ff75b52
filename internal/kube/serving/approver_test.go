package serving

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const requests = "/apis/certificates.k8s.io/v1/certificatesigningrequests"

// cluster is a fake API server with nodes and signing requests. The lab's tests use a real one.
type cluster struct {
	mu       sync.Mutex
	nodes    []Node
	requests []Request
	approved []string
	lists    int    // of all nodes
	podAt    string // the address of a pod
	denied   string // the request whose approval a policy denies
	binding  string // of the policy for addresses
	broken   bool   // nodes cannot be listed
}

// ServeHTTP keeps a watch open for as long as it was asked to, like a real server.
func (c *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.answer(w, r)
	if lasting, err := time.ParseDuration(r.URL.Query().Get("timeoutSeconds") + "s"); err == nil {
		_ = http.NewResponseController(w).Flush()
		select {
		case <-r.Context().Done():
		case <-time.After(lasting):
		}
	}
}

func (c *cluster) answer(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch path := r.URL.Path; {
	case path == "/api/v1/pods" && strings.Contains(r.URL.Query().Get("fieldSelector"), "status.podIP="+c.podAt+","):
		fmt.Fprint(w, `{"items": [{"metadata": {"namespace": "prod", "name": "vault-0"}}]}`)
	case path == "/api/v1/pods" || path == "/api/v1/services" || path == "/api/v1/namespaces":
		fmt.Fprint(w, `{}`)
	case strings.HasSuffix(path, "bindings/hactl-node-addresses") && c.binding != "":
		fmt.Fprint(w, c.binding)
	case path == requests+"/"+c.denied+"/approval":
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 403,
			"message": "ValidatingAdmissionPolicy 'p' with binding 'b' denied request"}`)
	case path == "/api/v1/nodes" && !c.broken:
		// Each page contains one node.
		i := len(r.URL.Query().Get("continue"))
		if i == 0 {
			c.lists++
		}
		page := map[string]any{"items": c.nodes[i:min(i+1, len(c.nodes))]}
		if i+1 < len(c.nodes) {
			page["metadata"] = map[string]string{"continue": strings.Repeat("x", i+1)}
		}
		_ = json.NewEncoder(w).Encode(page)
	case path == requests && r.URL.Query().Get("watch") == "true":
		for _, request := range c.requests {
			_ = json.NewEncoder(w).Encode(map[string]any{"type": "ADDED", "object": request})
		}
	case r.Method == http.MethodPatch && strings.HasSuffix(path, "/approval"):
		name := strings.TrimSuffix(strings.TrimPrefix(path, requests+"/"), "/approval")
		var sent Request
		_ = json.NewDecoder(r.Body).Decode(&sent)
		i := slices.IndexFunc(c.requests, func(r Request) bool { return r.Name == name })
		if c.requests[i].ResourceVersion != sent.ResourceVersion {
			http.Error(w, `{"message": "modified"}`, http.StatusConflict)
			return
		}
		c.requests[i].Status = sent.Status
		c.requests[i].ResourceVersion += "0"
		c.approved = append(c.approved, name)
	default:
		http.Error(w, path, http.StatusNotFound)
	}
}

func (c *cluster) ask(t *testing.T, name string, q *question) {
	t.Helper()
	q.r.Spec.Request = signed(t, q.csr)
	q.r.Name, q.r.ResourceVersion = name, "7"
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests = append(c.requests, q.r)
}

// approver returns an Approver for c.
func approver(t *testing.T, c *cluster, approved func(node, request string)) *Approver {
	t.Helper()
	server := httptest.NewTLSServer(c)
	t.Cleanup(server.Close)
	dir := t.TempDir()
	store := must.Get(pki.New(pki.Config{Dir: dir, Cluster: "prod"}))(t)
	must.Get(store.EnsureCAs())(t)
	must.Get(store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "m1", Address: "10.0.0.1"}, ServiceIP: "10.96.0.1"}))(t)
	k := pki.Kubeconfig{
		Cluster: "c", User: "u", Server: server.URL, CA: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
		CertFile: filepath.Join(dir, "apiserver-kubelet-client.crt"), KeyFile: filepath.Join(dir, "apiserver-kubelet-client.key"),
	}
	text := must.Get(k.Marshal())(t)
	kubeconfig := filepath.Join(dir, "super-admin.conf")
	must.Do(t, os.WriteFile(kubeconfig, text, 0o600))
	return New(Config{
		Kubeconfig: kubeconfig, APIServer: filepath.Join(dir, "apiserver.crt"), Services: ranges("10.96.0.0/16"), Kubelet: dir,
		Approved: approved, Trouble: func(error) {}, Logger: slog.New(slog.DiscardHandler),
	})
}

// All requests that wait at the same time need only one list of all nodes; the next watch starts
// with a new one.
func TestManyRequestsAreCheap(t *testing.T) {
	c := &cluster{nodes: asks(t, "w1").f.Nodes}
	a := approver(t, c, func(string, string) {})
	a.maxListAge = time.Hour
	for lists := 1; lists <= 2; lists++ {
		for range 3 {
			c.ask(t, fmt.Sprint("r", len(c.requests)), asks(t, "w1", "10.0.0.11"))
		}
		if left, err := a.round(t.Context(), time.Second); left || err != nil {
			t.Fatal(left, err)
		}
		if len(c.approved) != 3*lists || c.lists != lists {
			t.Errorf("%d approved with %d lists, want %d with %d", len(c.approved), c.lists, 3*lists, lists)
		}
	}
}

// A network plugin can give pods addresses from outside the configured range.
func TestAPodsAddressIsNotApproved(t *testing.T) {
	c := &cluster{nodes: asks(t, "w1").f.Nodes, podAt: "10.0.0.11"}
	c.ask(t, "r", asks(t, "w1", "10.0.0.11"))
	a := approver(t, c, func(string, string) { t.Error("it was approved") })
	if left, err := a.round(t.Context(), time.Second); !left || err != nil || !strings.Contains(a.pending["r"], "pod prod/vault-0") {
		t.Errorf("left %v, %v: %v", left, err, a.pending)
	}
}

func TestACloudsNamesWaitForThePolicy(t *testing.T) {
	const swept = `{"metadata": {"annotations": {"hactl/swept": "true"}}}`
	for _, binding := range []string{"", "{}", swept} {
		q := inCloud("w1", "w1.cloud.test", nil)(t)
		c := &cluster{nodes: q.f.Nodes, binding: binding}
		c.ask(t, "r", q)
		a := approver(t, c, func(string, string) {})
		a.cfg.Cloud = q.f.Cloud
		if left, err := a.round(t.Context(), time.Second); err != nil || left == (binding == swept) {
			t.Errorf("with the binding %q: left %v, %v", binding, left, err)
		}
	}
}

func TestADeniedApprovalDoesNotHoldUpOthers(t *testing.T) {
	c := &cluster{nodes: asks(t, "w1").f.Nodes, denied: "first"}
	c.ask(t, "first", asks(t, "w1", "10.0.0.11"))
	c.ask(t, "second", asks(t, "w2", "10.0.0.12"))
	a := approver(t, c, func(string, string) {})
	_, err := a.round(t.Context(), time.Second)
	if apiclient.ObstacleOf(err) == nil {
		t.Errorf("the round ended with %v", err)
	}
	// On a slow machine the first round may end before it comes to the second request.
	if _, _ = a.round(t.Context(), time.Second); !slices.Equal(c.approved, []string{"second"}) {
		t.Errorf("approved %v", c.approved)
	}
}

func TestTroubleIsReportedWhileItLasts(t *testing.T) {
	c := &cluster{broken: true}
	c.ask(t, "r", asks(t, "w1", "10.0.0.11"))
	a := approver(t, c, nil)
	var trouble error
	a.cfg.Trouble = func(err error) { trouble = err }
	for round := 1; round <= toleratedFailures+1; round++ {
		_, err := a.round(t.Context(), time.Second)
		if a.report(err); (trouble != nil) != (round > toleratedFailures) {
			t.Errorf("round %d: %v, trouble %v", round, err, trouble)
		}
	}
	for _, err := range []error{nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}, &apiclient.Error{Code: http.StatusTooManyRequests}} {
		a.failures, a.waited = toleratedFailures, false
		if a.report(err); trouble != nil {
			t.Errorf("after a round with %v: %v", err, trouble)
		}
	}
}

func TestApprover(t *testing.T) {
	c := &cluster{nodes: asks(t, "w1").f.Nodes}
	c.ask(t, "good", asks(t, "w1", "10.0.0.11"))
	c.ask(t, "foreign", asks(t, "w1", "10.0.0.12"))
	told := make(chan string, 10)
	a := approver(t, c, func(node, request string) { told <- node + " " + request })
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- a.Run(ctx) }()
	if got := <-told; got != "w1 good" {
		t.Errorf("told of %q", got)
	}
	// A request that was not approved is checked again, because the node reports its addresses a
	// little later.
	c.mu.Lock()
	c.nodes = []Node{node("w1", "10.0.0.11", "10.0.0.12")}
	c.mu.Unlock()
	testwait.For(t, "the other one", time.Minute, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !slices.Equal(c.approved, []string{"good", "foreign"}) {
			return errors.New(strings.Join(c.approved, ", "))
		}
		return nil
	})
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A master's kubelet is recognised by its certificate, including the previous one.
func TestCredentials(t *testing.T) {
	dir := t.TempDir()
	if ids, err := credentials(filepath.Join(dir, "none")); err != nil || ids != nil {
		t.Errorf("without a kubelet: %v, %v", ids, err)
	}
	cert := apiServer(t)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: []byte("k")})...)
	for _, name := range []string{"kubelet-client-2026-01-01-00-00-00.pem", "kubelet-client-current.pem", "kubelet-server-current.pem"} {
		must.Do(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	ids, err := credentials(dir)
	if err != nil || len(ids) != 2 || !strings.HasPrefix(ids[0], "X509SHA256=") || len(ids[0]) != len("X509SHA256=")+64 {
		t.Errorf("%v, %v", ids, err)
	}
}
