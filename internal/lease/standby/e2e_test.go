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
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/test/apiserver"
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
	server := apiserver.Start(t, "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition")
	bin, admin := server.Bin, server.Kubeconfig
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
