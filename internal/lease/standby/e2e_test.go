//go:build e2e

package standby

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

const patience = 5 * time.Minute

// lagging is a way to the API on which the first watch of pods can stop delivering.
type lagging struct {
	http.RoundTripper
	limit   string // replaces pageSize
	onePage bool   // further pages fail
	deaf    atomic.Bool
	watches atomic.Int32
	lists   atomic.Int32 // of all pods, by the scheduler
}

func (l *lagging) RoundTrip(r *http.Request) (*http.Response, error) {
	query := r.URL.Query()
	if r.URL.Path != "/api/v1/pods" {
		return l.RoundTripper.RoundTrip(r)
	}
	if strings.Contains(r.Header.Get("Accept"), "PartialObjectMetadataList") {
		if l.onePage && query.Get("continue") != "" {
			return nil, errors.New("no answer")
		}
		query.Set("limit", l.limit)
		r.URL.RawQuery = query.Encode()
	} else if !query.Has("watch") || query.Has("sendInitialEvents") {
		l.lists.Add(1)
	}
	resp, err := l.RoundTripper.RoundTrip(r)
	if err == nil && query.Has("watch") && l.watches.Add(1) == 1 {
		resp.Body = deafBody{resp.Body, &l.deaf, r.Context()}
	}
	return resp, err
}

type deafBody struct {
	io.ReadCloser
	deaf *atomic.Bool
	ctx  context.Context
}

func (b deafBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.deaf.Load() {
		<-b.ctx.Done()
		return 0, b.ctx.Err()
	}
	return n, err
}

// A pod prefers the node x, but may not run beside another one, which the last holder has bound to x. A real
// scheduler has not seen that when its lease begins.
func TestARealSchedulerCatchesUp(t *testing.T) {
	bin, admin := startAPIServer(t)
	api := must(kube.API(admin))
	defer api.Close()
	create := func(t *testing.T, path, object string) {
		t.Helper()
		testwait.For(t, path, patience, func() error {
			return api.Do(t.Context(), http.MethodPost, "/api/v1/"+path, json.RawMessage(object), nil)
		})
	}
	for _, node := range []string{"x", "y"} {
		create(t, "nodes", fmt.Sprintf(`{"metadata":{"name":%q,"labels":{"host":%[1]q}},"status":{"allocatable":{"pods":"99","cpu":"9","memory":"9Gi"}}}`, node))
	}
	for _, c := range []struct{ name, limit, want string }{
		{"few-pods", "5000", "y"}, {"many-pods", "1", "y"}, {"one-page", "1", "y"}, {"mutant-that-does-not-wait", "5000", "x"},
	} {
		t.Run(c.name, func(t *testing.T) {
			create(t, "namespaces/default/pods", fmt.Sprintf(`{"metadata":{"name":%q},"spec":{"containers":[{"name":"c","image":"none"}],"affinity":{
				"nodeAffinity":{"preferredDuringSchedulingIgnoredDuringExecution":[{"weight":100,"preference":{"matchExpressions":[{"key":"host","operator":"In","values":["x"]}]}}]},
				"podAntiAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":[{"topologyKey":"host","labelSelector":{"matchLabels":{"case":%[1]q}}}]}}}}`, c.name))
			way, begun, synced := &lagging{RoundTripper: &upstream{kubeconfig: admin}, limit: c.limit, onePage: c.name == "one-page"}, make(chan struct{}), make(chan struct{})
			p := proxy{begun, forward(way, log.New(t.Output(), "", 0)), &caches{api: way, log: log.New(failing{t}, "", 0)}}
			if c.want == "x" {
				p.caches.once.Do(func() {})
			}
			waits := sync.OnceFunc(func() { close(synced) })
			k := serveAPI(t, func(w http.ResponseWriter, r *http.Request) {
				if strings.HasPrefix(r.URL.Path, leases) {
					waits()
				}
				p.ServeHTTP(w, r)
			})
			s := must(parse([]string{filepath.Join(bin, "kube-scheduler"), "--leader-elect=false", "--secure-port=0", "--kubeconfig=" + admin}))
			cmd := must(s.start(must(k.Marshal())))
			defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
			select {
			case <-synced:
			case <-time.After(patience):
				t.Fatal("the scheduler does not begin its election")
			}

			way.deaf.Store(true)
			create(t, "namespaces/default/pods", fmt.Sprintf(`{"metadata":{"generateName":"last-","labels":{"case":%q}},"spec":{"nodeName":"x","containers":[{"name":"c","image":"none"}]}}`, c.name))
			create(t, "namespaces/default/configmaps", `{"metadata":{"generateName":"later-"}}`) // no pod has the current revision
			began := time.Now()
			close(begun)
			var pod struct{ Spec struct{ NodeName string } }
			testwait.For(t, "a binding", patience, func() error {
				if err := api.Do(t.Context(), http.MethodGet, "/api/v1/namespaces/default/pods/"+c.name, nil, &pod); err != nil || pod.Spec.NodeName != "" {
					return err
				}
				return errors.New("there is none")
			})
			t.Logf("measure: bound after %.2fs and %d watches", time.Since(began).Seconds(), way.watches.Load())
			if pod.Spec.NodeName != c.want || way.lists.Load() != 1 {
				t.Errorf("bound to %s after %d lists, want %s after one", pod.Spec.NodeName, way.lists.Load(), c.want)
			}
		})
	}
}

// failing is a log that must stay empty.
type failing struct{ *testing.T }

func (f failing) Write(p []byte) (int, error) { f.Errorf("%s", p); return len(p), nil }

// startAPIServer returns the directory of Kubernetes' programs, and an administrator's kubeconfig.
func startAPIServer(t *testing.T) (bin, kubeconfig string) {
	bin, _, err := programs.Find(t.Context(), programs.Kube)
	etcd, l, c := etcdtest.Start(t, 1, etcdtest.Options{}), layout.Layout{Root: t.TempDir()}, config.Default()
	c.Name, c.Masters = "test", []config.Master{{Name: "m1", Address: etcdtest.Address(t)}}
	if err := errors.Join(err, l.MkdirAll()); err != nil {
		t.Fatal(err)
	}
	must(master.EnsureSecrets(l, c))
	if err := must(master.New(c, "m1", l, master.Binaries{})).WriteFiles(); err != nil {
		t.Fatal(err)
	}
	kubeconfig = l.Kubeconfig("super-admin")
	at := must(url.Parse(must(pki.ReadKubeconfig(kubeconfig)).Server))
	file := func(name string) string { return filepath.Join(l.PKI(), name) }
	cmd := exec.Command(filepath.Join(bin, "kube-apiserver"),
		"--etcd-servers="+etcd.Endpoints()[0], "--bind-address="+at.Hostname(), "--secure-port="+at.Port(), "--advertise-address=192.0.2.1",
		"--service-cluster-ip-range=10.96.0.0/16", "--tls-cert-file="+file("apiserver.crt"), "--tls-private-key-file="+file("apiserver.key"),
		"--client-ca-file="+file("ca.crt"), "--service-account-issuer=test", "--service-account-key-file="+file("sa.pub"),
		"--service-account-signing-key-file="+file("sa.key"), "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition")
	cmd.Stderr, cmd.SysProcAttr = t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	return bin, kubeconfig
}
