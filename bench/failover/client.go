package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/images"
)

const (
	namespace = "/api/v1/namespaces/default"
	maps      = namespace + "/configmaps"
	pods      = namespace + "/pods"
)

// The kinds of client.
const (
	onNode = "node"
	inPod  = "pod"
	person = "person"
)

func kinds() []string { return []string{onNode, inPod, person} }

// client is one way to the API. Its code runs in this process, and its sockets are where such a client's are.
type client struct {
	kind   string
	server string
	tls    *tls.Config
	dial   func(ctx context.Context, network, addr string) (net.Conn, error)
}

// connect makes the three clients, and the objects that they write.
func (p *plane) connect(ctx context.Context) error {
	conf, err := p.TLS(ctx, "super-admin.conf")
	if err != nil {
		return err
	}
	w, err := p.Named(worker)
	if err != nil {
		return err
	}
	fromNode, err := w.Dialer(ctx, 1)
	if err != nil {
		return err
	}
	port := strconv.Itoa(p.config.FrontDoor.Port)
	p.admin = &client{onNode, "https://127.0.0.1:" + port, conf, fromNode}
	pid, err := p.startPod(ctx)
	if err != nil {
		return err
	}
	fromPod, err := w.Dialer(ctx, pid)
	if err != nil {
		return err
	}
	var service struct{ Spec struct{ ClusterIP string } }
	if err := p.admin.do(ctx, http.MethodGet, namespace+"/services/kubernetes", nil, &service); err != nil {
		return err
	}
	p.clients = []*client{
		p.admin,
		{inPod, "https://" + net.JoinHostPort(service.Spec.ClusterIP, "443"), conf, fromPod},
		{person, "https://" + net.JoinHostPort(virtual, port), conf, p.DialContext},
	}
	return p.admin.createObjects(ctx)
}

// startPod starts the pod whose network a client uses, and returns its process on the worker.
func (p *plane) startPod(ctx context.Context) (pid int, err error) {
	err = waitFor(ctx, "the client's pod", func() error {
		if err := p.admin.create(ctx, pods, object{
			"metadata": object{"name": "client"},
			"spec": object{
				"nodeName": worker, "tolerations": []object{{"operator": "Exists"}},
				"containers": []object{{"name": "c", "image": images.PodworkName, "args": []string{"serve", ":8099"}}},
			},
		}); err != nil {
			return err
		}
		out, err := p.Exec(ctx, worker, "pgrep", "-f", "^/podwork serve :8099")
		if err == nil {
			pid, err = strconv.Atoi(strings.TrimSpace(out))
		}
		return err
	})
	return pid, err
}

// ring is how many objects each client writes in turn. They are so many that writes which wait seldom
// conflict, and so few that informers start quickly.
const ring = 10

func objectName(kind string, i int) string { return fmt.Sprintf("%s-%d", kind, i%ring) }

func (c *client) createObjects(ctx context.Context) error {
	for _, kind := range kinds() {
		for i := range ring {
			if err := c.create(ctx, maps, object{"metadata": object{"name": objectName(kind, i)}}); err != nil {
				return err
			}
		}
	}
	return nil
}

// transport keeps its connection like client-go's, or opens one for each request.
func (c *client) transport(keep bool) *http.Transport {
	return &http.Transport{
		DialContext: c.dial, TLSClientConfig: c.tls.Clone(), DisableKeepAlives: !keep, ForceAttemptHTTP2: keep, HTTP2: load.Pings(),
	}
}

// do sends a request over a new connection.
func (c *client) do(ctx context.Context, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, answer)
	defer cancel()
	return apiclient.Over(&http.Client{Transport: c.transport(false)}, c.server).Do(ctx, method, path, in, out)
}

type object = map[string]any

// create creates an object, unless an earlier attempt has.
func (c *client) create(ctx context.Context, path string, o object) error {
	if err := c.do(ctx, http.MethodPost, path, o, nil); !apiclient.Is(err, http.StatusConflict) {
		return err
	}
	return nil
}

// bindPod creates a pod, and returns the seconds until it has a node. The pod is for Windows, which the
// scheduler ignores: the kubelet then refuses it, and starts nothing.
func (c *client) bindPod(ctx context.Context) figure {
	ctx, cancel := context.WithTimeout(ctx, schedulerPatience)
	defer cancel()
	began := time.Now()
	name := fmt.Sprintf("p%d", began.UnixNano())
	pod := object{
		"metadata": object{"name": name, "labels": object{"run": "new"}},
		"spec": object{
			"automountServiceAccountToken": false, "terminationGracePeriodSeconds": 0, "os": object{"name": "windows"},
			"tolerations": []object{{"operator": "Exists"}}, "containers": []object{{"name": "c", "image": "none"}},
		},
	}
	bound := insist(ctx, func(ctx context.Context) bool { return c.create(ctx, pods, pod) == nil }) &&
		insist(ctx, func(ctx context.Context) bool {
			var p struct{ Spec struct{ NodeName string } }
			return c.do(ctx, http.MethodGet, pods+"/"+name, nil, &p) == nil && p.Spec.NodeName != ""
		})
	return figure{time.Since(began).Seconds(), !bound}
}

// deleteNewPods deletes the pods of bindPod.
func (c *client) deleteNewPods(ctx context.Context) error {
	return waitFor(ctx, "the new pods to go", func() error { return c.do(ctx, http.MethodDelete, pods+"?labelSelector=run", nil, nil) })
}

// again is the time from one attempt to the next.
const again = 50 * time.Millisecond

// insist calls try every 50 ms, without waiting for earlier calls, until one succeeds or ctx ends. So a
// call that hangs does not keep it from noticing that things work again.
func insist(ctx context.Context, try func(context.Context) bool) bool {
	trying, done := context.WithCancel(ctx)
	defer done()
	for ; trying.Err() == nil; pause(trying, again) {
		go func() {
			if try(trying) {
				done()
			}
		}()
	}
	return ctx.Err() == nil
}
