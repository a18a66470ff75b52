package worker

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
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

	"google.golang.org/grpc"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	runtime "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/must"
)

const token = "abcdef.0123456789abcdef"

// world is a cluster and a machine, as far as joining needs them. The lab's tests use a real
// kubelet, runtime and API server.
type world struct {
	*testing.T
	units.Host        // the methods that workers do not use
	pki        string // the cluster's directory
	port       int    // of its control-plane endpoint
	ticket     joining.Ticket
	cfg        Config
	talk       bytes.Buffer

	mu     sync.Mutex
	nodes  map[string]map[string]any
	pods   []string          // on this node; the first one can only be evicted last
	data   map[string]string // the masters' configuration
	active map[string]time.Time
	units  map[string][]byte
	calls  []string
	unseen int // requests that are refused before the API server has seen the token
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{T: t, pki: t.TempDir(), nodes: map[string]map[string]any{}, active: map[string]time.Time{}, units: map[string][]byte{}}
	store := must.Get(pki.New(pki.Config{Dir: w.pki, Cluster: "prod"}))(w.T)
	must.Get(store.EnsureCAs())(w.T)
	must.Get(store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "m1", Address: "127.0.0.1"}, ServiceIP: "10.96.0.1"}))(w.T)
	pair := must.Get(tls.LoadX509KeyPair(filepath.Join(w.pki, "apiserver.crt"), filepath.Join(w.pki, "apiserver.key")))(w.T)
	server := httptest.NewUnstartedServer(w)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	w.port = server.Listener.Addr().(*net.TCPAddr).Port
	ca := must.Get(os.ReadFile(filepath.Join(w.pki, "ca.crt")))(w.T)
	w.data = map[string]string{
		joining.KeyCA: string(ca), joining.KeyVersion: config.Default().Kubernetes.Version,
		joining.KeyCluster: fmt.Sprintf("%s\napiVersion: hactl/v1alpha1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 127.0.0.1}]\nfrontDoor: {port: %d}\n", joining.Mark, w.port),
	}
	w.ticket = joining.Ticket{Cluster: "prod", Token: token, Servers: []string{"127.0.0.1:1", server.Listener.Addr().String()}, CA: ca}
	w.cfg = Config{
		Layout: layout.Layout{Root: t.TempDir()}, Ticket: &w.ticket, Name: "w1", Socket: w.runtime(quietRuntime{}), Hactl: "/usr/bin/hactl", Ignore: []string{"all"},
		Host: w, Progress: &w.talk,
		Balancer: func(_ context.Context, c *config.Cluster, listen string) (map[string][]byte, error) {
			return map[string][]byte{"hactl-lb.service": []byte(c.Name + " " + listen), "hactl-lb.socket": []byte(listen + "\n")}, nil
		},
	}
	return w
}

// runtime serves a container runtime.
func (w *world) runtime(server runtime.RuntimeServiceServer) (socket string) {
	socket = filepath.Join(w.TempDir(), "s")
	ln := must.Get(net.Listen("unix", socket))(w.T)
	s := grpc.NewServer()
	runtime.RegisterRuntimeServiceServer(s, server)
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(ln) }()
	w.Cleanup(func() { s.Stop(); <-done })
	return socket
}

// quietRuntime has no pods.
type quietRuntime struct {
	runtime.UnimplementedRuntimeServiceServer
}

func (quietRuntime) Version(context.Context, *runtime.VersionRequest) (*runtime.VersionResponse, error) {
	return &runtime.VersionResponse{RuntimeName: "fake", RuntimeVersion: "1"}, nil
}

func (quietRuntime) Status(context.Context, *runtime.StatusRequest) (*runtime.StatusResponse, error) {
	return &runtime.StatusResponse{}, nil
}

func (quietRuntime) ListPodSandbox(context.Context, *runtime.ListPodSandboxRequest) (*runtime.ListPodSandboxResponse, error) {
	return &runtime.ListPodSandboxResponse{}, nil
}

// ServeHTTP is the API.
func (w *world) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	refuse := func(code int) { http.Error(rw, `{"message": "no"}`, code) }
	if w.unseen > 0 {
		w.unseen--
		refuse(http.StatusUnauthorized)
		return
	}
	if r.Header.Get("Authorization") != "Bearer "+token && len(r.TLS.PeerCertificates) == 0 {
		refuse(http.StatusUnauthorized)
		return
	}
	name := strings.TrimPrefix(r.URL.Path, "/api/v1/nodes/")
	n, there := w.nodes[name]
	switch {
	case strings.HasSuffix(r.URL.Path, "/configmaps/"+joining.ConfigMap):
		_ = json.NewEncoder(rw).Encode(map[string]any{"data": w.data})
	case strings.HasSuffix(r.URL.Path, "/configmaps/"+joining.KubeletConfig):
		_ = json.NewEncoder(rw).Encode(map[string]any{"data": map[string]string{joining.KeyKubelet: "maxPods: 110\n"}})
	case strings.Contains(r.URL.Path, "/leases/") && !w.kubeletFails():
		_ = json.NewEncoder(rw).Encode(map[string]any{"spec": map[string]any{"renewTime": metav1.NewMicroTime(time.Now().Add(time.Minute))}})
	case r.URL.Path == "/api/v1/pods":
		items := []any{}
		for _, p := range w.pods {
			items = append(items, map[string]any{"metadata": map[string]string{"name": p, "namespace": "default"}})
		}
		_ = json.NewEncoder(rw).Encode(map[string]any{"items": items})
	case strings.HasSuffix(r.URL.Path, "/eviction"):
		if i := slices.Index(w.pods, strings.Split(r.URL.Path, "/")[6]); i > 0 || len(w.pods) == 1 {
			w.pods = slices.Delete(w.pods, i, i+1)
			return
		}
		refuse(http.StatusTooManyRequests)
	case strings.HasSuffix(name, "/status"):
		var sent struct{ Status map[string]any }
		_ = json.NewDecoder(r.Body).Decode(&sent)
		maps.Copy(w.nodes[strings.TrimSuffix(name, "/status")]["status"].(map[string]any), sent.Status)
	case !there:
		refuse(http.StatusNotFound)
	case r.Method == http.MethodPatch:
		var sent struct {
			Metadata struct{ Labels map[string]any }
		}
		_ = json.NewDecoder(r.Body).Decode(&sent)
		if sent.Metadata.Labels[joining.LeftLabel] == "true" && n["spec"] == nil {
			delete(w.nodes, name) // which the masters do
			return
		}
		maps.Copy(n["metadata"].(map[string]any)["labels"].(map[string]any), sent.Metadata.Labels)
		maps.DeleteFunc(n["metadata"].(map[string]any)["labels"].(map[string]any), func(_ string, v any) bool { return v == nil })
		_ = json.NewEncoder(rw).Encode(n)
	default:
		_ = json.NewEncoder(rw).Encode(n)
	}
}

func (w *world) node(name string) {
	w.nodes[name] = map[string]any{
		"metadata": map[string]any{"name": name, "labels": map[string]any{}},
		"status":   map[string]any{"conditions": []map[string]string{{"type": "Ready", "status": "True"}}},
	}
}

// The following methods are systemd. Its kubelet gets its certificate and registers the node at
// once.

func (w *world) Start(_ context.Context, name string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls = append(w.calls, "start "+name)
	if w.active[name].IsZero() {
		w.active[name] = time.Now()
	}
	l := w.cfg.Layout
	if _, err := os.Stat(l.Under("/var/lib/kubelet/pods")); err != nil && name == balancerName+".service" {
		return fmt.Errorf("the balancer's sandbox cannot hide the kubelet's files: %w", err)
	}
	if name != kubeletUnit {
		return nil
	}
	if _, err := os.Stat(l.Kubeconfig("kubelet")); err == nil {
		return nil
	}
	if _, err := os.Stat(l.Kubeconfig("bootstrap-kubelet")); err != nil {
		return err
	}
	w.node("w1")
	text, err := pki.Kubeconfig{
		Cluster: "prod", User: "w1", Server: fmt.Sprintf("https://127.0.0.1:%d", w.port), CAFile: caFile(l),
		CertFile: filepath.Join(w.pki, "apiserver-kubelet-client.crt"), KeyFile: filepath.Join(w.pki, "apiserver-kubelet-client.key"),
	}.Marshal()
	return errors.Join(err, os.WriteFile(l.Kubeconfig("kubelet"), text, 0o600))
}

func (w *world) Restart(ctx context.Context, name string, _ bool) error {
	w.mu.Lock()
	delete(w.active, name)
	w.calls = append(w.calls, "stop "+name)
	w.mu.Unlock()
	return w.Start(ctx, name)
}

func (w *world) Stop(_ context.Context, name string) error {
	delete(w.active, name)
	w.calls = append(w.calls, "stop "+name)
	return nil
}

func (w *world) State(_ context.Context, name string) (units.State, error) {
	since, on := w.active[name]
	switch {
	case on:
		return units.State{Active: units.Active, Since: since}, nil
	case name == kubeletUnit || w.units[name] != nil:
		return units.State{Active: units.Inactive}, nil
	}
	return units.State{}, units.ErrNoUnit
}

func (w *world) Outdated(want map[string][]byte) (changed []string, err error) {
	for name, text := range want {
		if !bytes.Equal(w.units[name], text) {
			changed = append(changed, name)
		}
	}
	return changed, nil
}

func (w *world) Install(_ context.Context, want map[string][]byte) error {
	maps.Copy(w.units, want)
	return nil
}
func (w *world) Enable(context.Context, ...string) error  { return nil }
func (w *world) Disable(context.Context, ...string) error { return nil }
func (w *world) Remove(_ context.Context, names ...string) error {
	for _, n := range names {
		delete(w.units, n)
	}
	return nil
}
func (w *world) Rendered() ([]string, error) { return slices.Collect(maps.Keys(w.units)), nil }

func (w *world) join() error {
	w.calls = nil
	ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
	defer cancel()
	_, err := Join(ctx, w.cfg)
	return err
}

// quick skips waiting for a serving certificate, which nobody issues here.
func (w *world) quick() {
	w.Helper()
	must.Do(w.T, os.MkdirAll(filepath.Dir(OwnSettings(w.cfg.Layout)), 0o755))
	must.Do(w.T, os.WriteFile(OwnSettings(w.cfg.Layout), []byte("serverTLSBootstrap: false\n"), 0o644))
}

func TestJoin(t *testing.T) {
	w := newWorld(t)
	w.quick()
	w.cfg.Labels = []string{"disk=ssd"}
	must.Do(w.T, w.join())
	l := w.cfg.Layout
	if _, err := os.Stat(l.Kubeconfig("bootstrap-kubelet")); err == nil {
		t.Error("the token still lies on the machine")
	}
	c, err := config.Load(l)
	if err != nil || len(c.Masters) != 1 {
		t.Errorf("the balancer's list: %v, %v", c, err)
	}
	for _, unit := range []string{"hactl-lb.service", "hactl-lb.socket", "hactl-config.timer", kubeletUnit} {
		if w.active[unit].IsZero() {
			t.Errorf("%s does not run", unit)
		}
	}
	// Again, without the token: nothing changes.
	w.cfg.Ticket, w.cfg.Labels, w.cfg.Name = nil, nil, ""
	before := w.active[kubeletUnit]
	must.Do(w.T, w.join())
	if slices.ContainsFunc(w.calls, func(c string) bool { return strings.HasPrefix(c, "stop") }) || w.active[kubeletUnit] != before {
		t.Errorf("the second time: %v", w.calls)
	}
	// Changes are passed to the kubelet, and labels are added to the existing node.
	w.cfg.Labels = []string{"disk=hdd"}
	must.Do(w.T, w.join())
	if !slices.Contains(w.calls, "stop "+kubeletUnit) {
		t.Errorf("new labels: %v", w.calls)
	}
	if got := w.nodes["w1"]["metadata"].(map[string]any)["labels"].(map[string]any)["disk"]; got != "hdd" {
		t.Errorf("the node's label is %v", got)
	}
}

// After a restore on machines at other addresses, a new token leads the node to its masters.
func TestAllMastersHaveNewAddresses(t *testing.T) {
	w := newWorld(t)
	w.quick()
	must.Do(w.T, w.join())
	l := w.cfg.Layout
	now := w.data[joining.KeyCluster]
	before := strings.Replace(now, "masters:", "apiServer: {port: 1}\nmasters:", 1) // nobody answers there
	must.Do(w.T, os.WriteFile(l.ConfigFile(), []byte(before), 0o644))
	kubelet := must.Get(os.ReadFile(l.Kubeconfig("kubelet")))(w.T)
	must.Do(w.T, os.WriteFile(l.Kubeconfig("kubelet"), bytes.Replace(kubelet, fmt.Appendf(nil, ":%d", w.port), []byte(":1"), 1), 0o600))
	w.cfg.NoWait = true // no balancer runs here, through which the kubelet would reach them
	must.Do(w.T, w.join())
	if have, err := os.ReadFile(l.ConfigFile()); err != nil || string(have) != now {
		t.Errorf("the balancer's list: %v\n%s", err, have)
	}
}

// publishNewPort gives the balancers another port, and returns a listener that has it. No balancer runs here, so
// later joins do not wait.
func (w *world) publishNewPort() net.Listener {
	other := must.Get(net.Listen("tcp", "127.0.0.1:0"))(w)
	w.serveAsAPIServer()
	w.data[joining.KeyCluster] += fmt.Sprintf("frontDoor: {port: %d}\n", other.Addr().(*net.TCPAddr).Port)
	w.cfg.NoWait = true
	return other
}

// It does so even if its first restart fails, and then a later step, since the old port is closed.
func TestTheKubeletFollowsItsBalancer(t *testing.T) {
	w := newWorld(t)
	w.quick()
	must.Do(w.T, w.join())
	file, port := w.cfg.Layout.Kubeconfig("kubelet"), w.publishNewPort()
	want := bytes.Replace(must.Get(os.ReadFile(file))(t), fmt.Appendf(nil, "127.0.0.1:%d", w.port), []byte(port.Addr().String()), 1)
	must.Do(w.T, port.Close())
	w.active[kubeletUnit] = time.Now().Add(-time.Minute) // the times of files are coarse
	must.Do(t, os.Chtimes(kubeletConfigFile(w.cfg.Layout), time.Time{}, time.Now().Add(-time.Hour)))
	for _, run := range []struct{ restarts, fails string }{{"hactl-lb.socket", kubeletUnit}, {kubeletUnit, follower + ".timer"}} {
		w.cfg.Host = failing{w, run.fails}
		must.Fail(t, w.join(), "interrupted")
		if !slices.Contains(w.calls, "stop "+run.restarts) || w.active[run.restarts].IsZero() {
			t.Errorf("%s was not restarted: %v", run.restarts, w.calls)
		}
	}
	if have, err := os.ReadFile(file); err != nil || !bytes.Equal(have, want) {
		t.Errorf("%v\n%s", err, have)
	}
}

// If it is interrupted at any step, running the command again continues.
func TestJoinCutAnywhere(t *testing.T) {
	for _, at := range hosttest.Entries(StepPreflight, StepRuntime, StepCluster, StepBalancer, StepKubelet, StepReady) {
		w := newWorld(t)
		w.quick()
		w.interrupt(Join, at)
		must.Do(w.T, w.join())
		if len(w.nodes) != 1 || w.active["hactl-lb.service"].IsZero() {
			t.Errorf("cut at %q: nodes %v, running %v", at, w.nodes, w.active)
		}
	}
}

// interrupt runs a command once for each journal entry, and ends it there.
func (w *world) interrupt(command func(context.Context, Config) (*Result, error), entries ...string) {
	w.Helper()
	for _, at := range entries {
		must.Do(w.T, hosttest.Interrupt(at, func(hook func(step, state string)) error {
			cfg := w.cfg
			cfg.Journaled = hook
			_, err := command(w.Context(), cfg)
			return err
		}))
	}
}

func TestJoinKeepsWhatWasThere(t *testing.T) {
	w := newWorld(t)
	w.quick()
	l := w.cfg.Layout
	for _, file := range []string{kubeletConfigFile(l), l.ConfigFile(), caFile(l), l.Kubeconfig("kubelet")} {
		must.Do(w.T, os.MkdirAll(filepath.Dir(file), 0o755))
		must.Do(w.T, os.WriteFile(file, []byte("somebody's\n"), 0o644))
	}
	must.Do(w.T, w.join())
	for _, file := range []string{kubeletConfigFile(l), l.ConfigFile(), caFile(l), l.Kubeconfig("kubelet")} {
		aside, _ := filepath.Glob(file + ".before-hactl-*")
		if len(aside) != 1 || !strings.Contains(w.talk.String(), aside[0]) {
			t.Errorf("%s: kept as %v; it said\n%s", file, aside, w.talk.String())
			continue
		}
		if text, err := os.ReadFile(aside[0]); err != nil || string(text) != "somebody's\n" {
			t.Errorf("%s: %q, %v", aside[0], text, err)
		}
	}
}

func TestJoinRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*world)
		words  string
	}{
		"no token":             {func(w *world) { w.cfg.Ticket = nil }, "a worker's token is needed"},
		"an old token":         {func(w *world) { w.ticket.Token = "abcdef.9999999999999999" }, "does not take the token"},
		"the name of another":  {func(w *world) { w.node("w1") }, "which is ready: another machine"},
		"a wrong label":        {func(w *world) { w.cfg.Labels = []string{"x"} }, "want KEY=VALUE"},
		"a list without a CA":  {func(w *world) { w.data[joining.KeyCA] = "" }, "no CA"},
		"a foreign CA":         {func(w *world) { w.data[joining.KeyCA] += newWorld(w.T).data[joining.KeyCA] }, "may be forged"},
		"a list of no masters": {func(w *world) { w.data[joining.KeyCluster] = "name: prod\n" }, "masters"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			c.change(w)
			must.Fail(t, w.join(), c.words)
			if !w.active[kubeletUnit].IsZero() {
				t.Error("the kubelet was started")
			}
		})
	}
}

func TestKubeletSkew(t *testing.T) {
	for _, c := range []struct {
		kubelet, cluster string
		refused          bool
	}{{"v1.36.1", "v1.36.3", false}, {"v1.33.0", "v1.36.3", false}, {"v1.32.13", "v1.36.3", true}, {"v1.37.0", "v1.36.3", true}, {"", "v1.36.3", false}} {
		if err := checkSkew(c.kubelet, c.cluster); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestFetch(t *testing.T) {
	w := newWorld(t)
	w.quick()
	ctx, l := t.Context(), w.cfg.Layout
	if _, err := Fetch(ctx, l, w, false); err == nil || !strings.Contains(err.Error(), "has not set up") {
		t.Errorf("before it joined: %v", err)
	}
	must.Do(w.T, w.join())
	if changed, err := Fetch(ctx, l, w, false); err != nil || changed != nil {
		t.Errorf("nothing is new: %v, %v", changed, err)
	}
	w.serveAsAPIServer()
	w.data[joining.KeyCluster] = strings.Replace(w.data[joining.KeyCluster], "}]", "}, {name: m2, address: 127.0.0.2}, {name: m3, address: 127.0.0.3}]", 1)
	for _, dryRun := range []bool{true, false} { // the real run would find nothing new if the dry run wrote
		if changed, err := Fetch(ctx, l, w, dryRun); err != nil || !slices.Equal(changed, []string{l.ConfigFile()}) {
			t.Errorf("a master more, dry run %v: %v, %v", dryRun, changed, err)
		}
	}
	if c, err := config.Load(l); err != nil || len(c.Masters) != 3 {
		t.Errorf("%v", err)
	}
	// An invalid list is rejected, because it would leave the balancer without backends.
	w.data[joining.KeyCluster] = "masters: []"
	if changed, err := Fetch(ctx, l, w, false); err == nil || changed != nil {
		t.Errorf("a wrong list: %v, %v", changed, err)
	}
}

// serveAsAPIServer publishes this world's port as that of the API servers.
func (w *world) serveAsAPIServer() {
	w.data[joining.KeyCluster] = strings.Replace(w.data[joining.KeyCluster], "frontDoor:", "apiServer:", 1)
}

// Whoever may write ConfigMaps in kube-system can neither add a CA nor cut a worker off.
func TestFetchRefusesForgeries(t *testing.T) {
	w := newWorld(t)
	w.quick()
	must.Do(w.T, w.join())
	w.serveAsAPIServer()
	l, genuine := w.cfg.Layout, maps.Clone(w.data)
	store := must.Get(pki.New(pki.Config{Dir: w.pki, Cluster: "prod"}))(w.T)
	stages := must.Get(store.ChangeCA("ca"))(w.T)
	for name, c := range map[string]struct{ key, text, words string }{
		"a second CA":           {joining.KeyCA, genuine[joining.KeyCA] + newWorld(t).data[joining.KeyCA], "may be forged"},
		"the next CA too early": {joining.KeyCA, string(stages.Alone["ca.crt"]), "do not lead to the cluster"},
		"other masters":         {joining.KeyCluster, strings.Replace(genuine[joining.KeyCluster], "127.0.0.1", "127.0.0.9", 1), "do not lead to the cluster"},
	} {
		w.data[c.key] = c.text
		if changed, err := Fetch(t.Context(), l, w, false); changed != nil || err == nil || !strings.Contains(err.Error(), c.words) {
			t.Errorf("%s: changed %v, %v", name, changed, err)
		}
		w.data[c.key] = genuine[c.key]
	}
	w.data[joining.KeyCA] = string(stages.Trust["ca.crt"])
	if changed, err := Fetch(t.Context(), l, w, false); err != nil || !slices.Contains(changed, caFile(l)) {
		t.Errorf("a rotation: changed %v, %v", changed, err)
	}
}

func TestAnAddedCAIsKept(t *testing.T) {
	for name, replace := range map[string]func(*world) error{
		"join":  (*world).join,
		"fetch": func(w *world) error { _, err := Fetch(w.Context(), w.cfg.Layout, w, false); return err },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.quick()
			must.Do(w.T, w.join())
			if name == "fetch" {
				w.serveAsAPIServer()
			}
			file, edited := caFile(w.cfg.Layout), w.data[joining.KeyCA]+newWorld(t).data[joining.KeyCA]
			must.Do(w.T, os.WriteFile(file, []byte(edited), 0o644))
			must.Do(w.T, replace(w))
			copies, _ := filepath.Glob(file + ".before-hactl*")
			if len(copies) != 1 {
				t.Fatalf("copies: %v", copies)
			}
			if text, err := os.ReadFile(copies[0]); err != nil || string(text) != edited {
				t.Errorf("%q, %v", text, err)
			}
		})
	}
}

// The file from the masters is recognised by its beginning, so that it is replaced later, and
// removed by reset.
func TestTheMastersListIsKnown(t *testing.T) {
	list := ""
	server := httptest.NewTLSServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			http.Error(rw, "{}", http.StatusNotFound)
			return
		}
		var sent struct{ Data map[string]string }
		_ = json.NewDecoder(r.Body).Decode(&sent)
		list += sent.Data[joining.KeyCluster]
	}))
	defer server.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	api := must.Get(apiclient.New(apiclient.Config{Server: server.URL, CA: ca}))(t)
	defer api.Close()
	if err := joining.Publish(t.Context(), api, config.Default(), joining.CA{Trusted: ca, Signer: ca}); err != nil || !strings.HasPrefix(list, joining.Mark) {
		t.Errorf("%v, %q; want it to begin with %q", err, list, joining.Mark)
	}
}

// The masters do not delete a tainted node. Leave says so, and if the machine joins again, it
// withdraws its wish.
func TestATaintedNodeLeaves(t *testing.T) {
	w := newWorld(t)
	w.quick()
	must.Do(w.T, w.join())
	w.nodes["w1"]["spec"] = map[string]any{"taints": []map[string]string{{"key": "quarantine"}}}
	_, err := Leave(t.Context(), w.cfg)
	if said := w.talk.String(); err != nil || !strings.Contains(said, "taint quarantine; on a master: kubectl delete node w1") {
		t.Errorf("%v; it said\n%s", err, said)
	}
	must.Do(w.T, w.join())
	if labels := w.nodes["w1"]["metadata"].(map[string]any)["labels"].(map[string]any); labels[joining.LeftLabel] != nil {
		t.Errorf("labels %v", labels)
	}
}

func TestStaticPodsAreStoppedBeforeTheKubelet(t *testing.T) {
	w := newWorld(t)
	w.quick()
	must.Do(w.T, w.join())
	inPod := []byte("ExecStart=podmaster __pod --name it")
	w.units["kube-apiserver.service"], w.units["podmaster@kube-scheduler.service"] = inPod, inPod
	w.units["podmaster@kube-controller-manager.service"], w.calls = []byte("ExecStart=podmaster -- own"), nil
	must.Get(Leave(t.Context(), w.cfg))(w.T)
	if want := []string{"stop podmaster@kube-scheduler.service", "stop kube-apiserver.service", "stop " + kubeletUnit}; !slices.Equal(w.calls[:3], want) {
		t.Errorf("%q, want first %q", w.calls, want)
	}
}

func TestLeaveAndReset(t *testing.T) {
	w := newWorld(t)
	w.quick()
	ctx, l := t.Context(), w.cfg.Layout
	if _, err := Leave(ctx, w.cfg); err == nil || !strings.Contains(err.Error(), "has not set up") {
		t.Errorf("before it joined: %v", err)
	}
	must.Do(w.T, w.join())
	w.interrupt(Leave, hosttest.Entries(StepStop, StepRemove, StepBalancer)...)
	if len(w.nodes) != 0 || len(w.active) != 0 {
		t.Errorf("after leave there are nodes %v and units %v", w.nodes, w.active)
	}
	if r, err := Read(l); err != nil || !r.Left {
		t.Errorf("%+v, %v", r, err)
	}
	_, err := Reset(ctx, w.cfg)
	must.Do(w.T, err)
	if len(w.units) != 0 {
		t.Errorf("units are left: %v", slices.Collect(maps.Keys(w.units)))
	}
	var left []string
	must.Do(w.T, filepath.WalkDir(l.Root, func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			left = append(left, strings.TrimPrefix(path, l.Root))
		}
		return err
	}))
	if !slices.Equal(left, []string{"/etc/hactl/kubelet.yaml"}) {
		t.Errorf("files are left: %v", left)
	}
}

// A clone of a node's disk, or a machine that was replaced, leaves the node of that name alone.
func TestOnlyThisMachinesNodeIsDrainedAndDeleted(t *testing.T) {
	for _, c := range []struct {
		address, machine string
		left             int
	}{{"127.0.0.1", "ours", 0}, {"192.0.2.7", "ours", 1}, {"127.0.0.1", "another", 1}} {
		w := newWorld(t)
		w.quick()
		must.Do(w.T, w.join())
		must.Do(w.T, os.WriteFile(w.cfg.Layout.Under("/etc/machine-id"), []byte("ours\n"), 0o644))
		w.nodes["w1"]["status"] = map[string]any{
			"addresses": []map[string]string{{"type": "Hostname", "address": "w1"}, {"type": "InternalIP", "address": c.address}},
			"nodeInfo":  map[string]string{"machineID": c.machine},
		}
		w.pods, w.cfg.Drain = []string{"web"}, true
		if _, err := Leave(t.Context(), w.cfg); len(w.pods) != c.left || (err != nil) != (c.left > 0) {
			t.Errorf("%+v: pods %v are left: %v", c, w.pods, err)
		}
		w.cfg.Drain = false
		r := must.Get(Reset(t.Context(), w.cfg))(w.T)
		if len(w.nodes) != c.left {
			t.Errorf("%+v: %d nodes are left: %+v", c, len(w.nodes), r.Steps)
		}
	}
}

// A pod that cannot be evicted yet does not block the others, and drain waits for it.
func TestDrain(t *testing.T) {
	w := newWorld(t)
	w.quick()
	must.Do(w.T, w.join())
	w.pods, w.cfg.Drain = []string{"held", "a", "b"}, true
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r := must.Get(Leave(ctx, w.cfg))(w.T)
	if s := r.Steps[0]; s.Name != StepDrain || s.Note != "3 pods moved" || len(w.pods) > 0 {
		t.Errorf("%+v; left are %v", s, w.pods)
	}
	if !strings.Contains(w.talk.String(), "waiting: pod held in default cannot be evicted yet") {
		t.Errorf("it said\n%s", w.talk.String())
	}
}

// A node refuses the token of an unrelated CA until it is reset.
func TestTheHintAfterAnUnendorsedCA(t *testing.T) {
	trusted, published := []byte(newWorld(t).data[joining.KeyCA]), newWorld(t).data
	for _, joined := range []bool{false, true} {
		coded, ok := errors.AsType[*exitcode.Error](checkCA(trusted, published, joined))
		if !ok || strings.Contains(coded.Hint, "hactl reset") != joined {
			t.Errorf("joined: %v: %+v", joined, coded)
		}
	}
}
