package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	namespace = "/api/v1/namespaces/default"
	maps      = namespace + "/configmaps"
	pods      = namespace + "/pods"
	node      = "/api/v1/nodes/bench"
)

// client uses the API from outside of the masters.
type client struct {
	server string
	tls    *tls.Config
	dial   func(ctx context.Context, network, addr string) (net.Conn, error)
}

func newClient(ctx context.Context, m *masters, address string) (*client, error) {
	conf, err := m.TLS(ctx, "super-admin.conf")
	if err != nil {
		return nil, err
	}
	return &client{server: fmt.Sprintf("https://%s:%d", address, m.config.FrontDoor.Port), tls: conf, dial: m.DialContext}, nil
}

// api returns a client that keeps its connection like client-go, or opens one for each request.
func (c *client) api(keep bool) *apiclient.Client {
	return apiclient.Over(&http.Client{Transport: c.transport(keep)}, c.server)
}

func (c *client) transport(keep bool) *http.Transport {
	return &http.Transport{
		DialContext: c.dial, TLSClientConfig: c.tls.Clone(), DisableKeepAlives: !keep, ForceAttemptHTTP2: keep, HTTP2: load.Pings(),
	}
}

// do sends a request over a new connection.
func (c *client) do(ctx context.Context, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, answer)
	defer cancel()
	return c.api(false).Do(ctx, method, path, in, out)
}

// asKubelet makes the requests of a kubelet. kube-apiserver counts and queues them apart from those of
// other users.
type asKubelet struct{ *http.Transport }

func (k asKubelet) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Impersonate-User", "system:node:bench")
	r.Header.Set("Impersonate-Group", "system:nodes")
	return k.Transport.RoundTrip(r)
}

type object = map[string]any

// prepare creates a node without a kubelet, and waits until it gets a pod.
func (c *client) prepare(ctx context.Context) error {
	room := object{"cpu": "64", "memory": "64Gi", "pods": "10000"}
	name := object{"name": "bench"}
	if err := c.do(ctx, http.MethodPost, "/api/v1/nodes", object{"metadata": name}, nil); err != nil {
		return err
	}
	if err := c.do(ctx, http.MethodPut, node+"/status", object{"metadata": name, "status": object{"allocatable": room, "capacity": room}}, nil); err != nil {
		return err
	}
	_, err := c.bindPod(ctx)
	return errors.Join(err, c.tidy(ctx))
}

// bindPod creates a pod that can run on any node, and returns how long it takes until it has one.
func (c *client) bindPod(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	name := fmt.Sprintf("p%d", began.UnixNano())
	pod := object{
		"metadata": object{"name": name, "labels": object{"run": "pod"}},
		"spec": object{
			"automountServiceAccountToken": false, "terminationGracePeriodSeconds": 0,
			"tolerations": []object{{"operator": "Exists"}}, "containers": []object{{"name": "c", "image": "none"}},
		},
	}
	if err := insist(ctx, "create a pod", func(ctx context.Context) error {
		err := c.do(ctx, http.MethodPost, pods, pod, nil)
		if apiclient.Is(err, http.StatusConflict) { // an earlier attempt has created it
			return nil
		}
		return err
	}); err != nil {
		return 0, err
	}
	err := insist(ctx, "a node for a pod", func(ctx context.Context) error {
		var p struct{ Spec struct{ NodeName string } }
		if err := c.do(ctx, http.MethodGet, pods+"/"+name, nil, &p); err != nil {
			return err
		}
		if p.Spec.NodeName == "" {
			return errors.New("it has none yet")
		}
		return nil
	})
	return time.Since(began), err
}

// tidy deletes what the clients have created.
func (c *client) tidy(ctx context.Context) error {
	for _, path := range []string{maps, pods} {
		if err := waitFor(ctx, "the old objects to go", func() error {
			return c.do(ctx, http.MethodDelete, path+"?labelSelector=run", nil, nil)
		}); err != nil {
			return err
		}
	}
	return nil
}

const (
	longest = 3 * time.Minute       // that anything may take
	again   = 50 * time.Millisecond // from one attempt to the next
)

// insist calls try every 50 ms, without waiting for earlier calls, until one returns nil. So a call
// that hangs does not keep it from noticing that things work again.
func insist(ctx context.Context, what string, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, longest)
	defer cancel()
	done := make(chan struct{}, 1)
	var last atomic.Value
	tick := time.NewTicker(again)
	defer tick.Stop()
	for {
		go func() {
			if err := try(ctx); err != nil {
				last.Store(err.Error())
				return
			}
			select {
			case done <- struct{}{}:
			default:
			}
		}()
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("%s: %w: %v", what, ctx.Err(), last.Load())
		case <-tick.C:
		}
	}
}
