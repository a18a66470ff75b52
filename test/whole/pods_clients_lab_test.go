//go:build lab

package whole

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/must"
)

const (
	apiService = "10.96.0.1:443"
	// tick is the time between two changes that the informers hear of. A much shorter one can overload four hosts on two cores.
	tick = 200 * time.Millisecond
)

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// What an informer may notice.
const (
	nothing       = false
	newConnection = true
)

// notices causes an incident while the pod opens connections and runs informers, and a ConfigMap changes
// through the API server of the master named writer. It logs what the pod has noticed.
func (p pod) notices(what, writer string, reconnects bool, cause func()) {
	p.t.Helper()
	ctx, stop := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	dial := must.Get(p.host("w1").Dialer(ctx, p.pid))(p.t)
	admin := p.adminTLS()
	running.Go(func() {
		clock := fmt.Sprintf("https://%s:6444/api/v1/namespaces/%s/configmaps/clock", p.host(writer).Address(), p.ns)
		load.Run(ctx, load.Config{TLS: admin, Dial: p.DialContext, KeepConnections: true, Every: tick, Request: func(ctx context.Context, _ int) (*http.Request, error) {
			r, err := http.NewRequestWithContext(ctx, http.MethodPatch, clock, strings.NewReader(fmt.Sprintf(`{"data": {"now": "%d"}}`, time.Now().UnixNano())))
			if err == nil {
				r.Header.Set("Content-Type", "application/merge-patch+json")
			}
			return r, err
		}})
	})
	var all []*informer
	count := 9
	if reconnects {
		count = p.enoughInformers()
	}
	for range count {
		all = append(all, p.inform(ctx, apiService, dial, schema.GroupVersionResource{Version: "v1", Resource: "configmaps"}, p.ns))
	}
	hear := func(events int) {
		p.t.Helper()
		since := time.Now()
		for _, i := range all {
			p.until("an informer to get events", func() error {
				if got := len(i.since(since)); got < events {
					return fmt.Errorf("%d of %d", got, events)
				}
				return nil
			})
		}
	}
	hear(3)
	var opened []load.Result
	running.Go(func() {
		opened = load.Run(ctx, load.Config{TLS: admin, Dial: dial, Every: tick / 2, Request: func(ctx context.Context, _ int) (*http.Request, error) {
			return http.NewRequestWithContext(ctx, http.MethodGet, "https://"+apiService+"/version", nil)
		}})
	})
	for _, i := range all {
		i.dials.Store(0)
	}
	began := time.Now()
	cause()
	caused := time.Now()
	hear(25)
	stop()
	running.Wait()

	var failed, again int
	var slowest, silence time.Duration
	for _, r := range opened {
		slowest = max(slowest, r.End.Sub(r.Due))
		if r.Err == nil {
			continue
		}
		if failed++; !reconnects || r.Start.After(caused) { // a request that a lost server has is lost with it
			p.t.Errorf("%s: a connection that was opened %v later: %v", what, r.Start.Sub(began), r.Err)
		}
	}
	for _, i := range all {
		last := began
		for _, e := range i.since(began) {
			silence, last = max(silence, e.at.Sub(last)), e.at
		}
		again += min(1, int(i.dials.Load()))
	}
	p.t.Logf("%s: %d of %d new connections failed, the slowest took %v; %d of %d informers connected again, the longest silence was %v",
		what, failed, len(opened), slowest.Round(time.Millisecond), again, len(all), silence.Round(time.Millisecond))
	if (again > 0) != reconnects {
		p.t.Errorf("%s: %d informers connected again", what, again)
	}
}

// enoughInformers returns how many it takes for w1's balancer to give three to each master. It first fills up
// the masters with fewer connections, such as one that has just returned.
func (p pod) enoughInformers() (n int) {
	p.t.Helper()
	var balancer lb.Status
	p.until("the balancer to use all masters", func() error {
		out := p.sh("w1", hostcluster.Hactl+" lb status -o json || true")
		balancer = lb.Status{}
		p.ok(json.Unmarshal([]byte(out), &balancer))
		if slices.ContainsFunc(balancer.Backends, func(b lb.BackendStatus) bool { return !b.Usable }) {
			return errors.New(out)
		}
		return nil
	})
	busiest := slices.MaxFunc(balancer.Backends, func(a, b lb.BackendStatus) int { return cmp.Compare(a.Connections, b.Connections) })
	for _, b := range balancer.Backends {
		n += int(busiest.Connections-b.Connections) + 3
	}
	return n
}

func (p pod) adminTLS() *tls.Config {
	master := must.Get(p.Master(p.t.Context()))(p.t)
	cfg := must.Get(p.REST(p.t.Context(), master))(p.t)
	admin := must.Get(rest.TLSConfigFor(cfg))(p.t)
	admin.NextProtos = nil // each transport offers what it speaks
	return admin
}

// informer is client-go's, on a connection of its own.
type informer struct {
	dials atomic.Int32

	mu     sync.Mutex
	events []change
}

type change struct {
	at     time.Time
	object *unstructured.Unstructured
}

// inform runs an informer until ctx ends. It sends neither pings nor keep-alives, so that it never leaves a lost
// server unless it is told to.
func (p pod) inform(ctx context.Context, server string, dial dialer, what schema.GroupVersionResource, namespace string) *informer {
	i := &informer{}
	transport := &http.Transport{TLSClientConfig: p.adminTLS(), ForceAttemptHTTP2: true}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		i.dials.Add(1)
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return c, c.(*net.TCPConn).SetKeepAlive(false)
	}
	p.t.Cleanup(transport.CloseIdleConnections)
	client := must.Get(dynamic.NewForConfigAndClient(&rest.Config{Host: "https://" + server}, &http.Client{Transport: transport}))(p.t)
	objects := client.Resource(what).Namespace(namespace)
	record := func(object any) {
		i.mu.Lock()
		defer i.mu.Unlock()
		i.events = append(i.events, change{time.Now(), object.(*unstructured.Unstructured)})
	}
	_, controller := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: &cache.ListWatch{
			ListWithContextFunc:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return objects.List(ctx, o) },
			WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) { return objects.Watch(ctx, o) },
		},
		ObjectType: &unstructured.Unstructured{},
		Handler:    cache.ResourceEventHandlerFuncs{AddFunc: record, UpdateFunc: func(_, object any) { record(object) }},
	})
	go controller.RunWithContext(ctx)
	return i
}

func (i *informer) since(t time.Time) (events []change) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, e := range i.events {
		if e.at.After(t) {
			events = append(events, e)
		}
	}
	return events
}

// endpointsAt follows the EndpointSlice kubernetes at one master's API server, like a service proxy.
func (p pod) endpointsAt(master string) *informer {
	return p.inform(p.t.Context(), p.host(master).Address().String()+":6444", p.DialContext,
		schema.GroupVersionResource{Group: "discovery.k8s.io", Version: "v1", Resource: "endpointslices"}, "default")
}

// dropped waits until the EndpointSlice lacks an address, and returns since when it does.
func (p pod) dropped(endpoints *informer, address string) (at time.Time) {
	p.t.Helper()
	p.until("the EndpointSlice to drop "+address, func() error {
		for _, e := range endpoints.since(time.Time{}) {
			if at = e.at; e.object.GetName() == "kubernetes" && !strings.Contains(fmt.Sprint(e.object.Object["endpoints"]), "["+address+"]") {
				return nil
			}
		}
		return errors.New("it is still there")
	})
	return at
}
