package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	// answer is how long a client waits for an answer: a second more than the guide's HAProxy takes to
	// try the next server.
	answer = 6 * time.Second
	// settling is how long it may take until new clients are served.
	settling = 20 * time.Second
	// informers is how many each client has, each with its own connection. One alone would be on another
	// API server in two of three incidents, and the median would not show its silence.
	informers = 4
)

// startClients runs the clients in wg until ctx ends. It returns when all are served.
func startClients(ctx context.Context, wg *sync.WaitGroup, clients []*client, rate int) (logs []*clientLog, err error) {
	for _, c := range clients {
		l := &clientLog{kind: c.kind, every: time.Second / time.Duration(rate)}
		if err := c.inform(ctx, wg, l); err != nil {
			return nil, err
		}
		logs = append(logs, l)
	}
	for i, c := range clients {
		c.send(ctx, wg, logs[i])
	}
	return logs, untilServed(ctx, logs, time.Now().Add(settling))
}

// untilServed waits until all clients are served, or else returns why not at end.
func untilServed(ctx context.Context, logs []*clientLog, end time.Time) error {
	for {
		var errs []error
		now := time.Now()
		for _, l := range logs {
			errs = append(errs, l.served(now))
		}
		if err := errors.Join(errs...); err == nil || now.After(end) || ctx.Err() != nil {
			return err
		}
		pause(ctx, lately/5)
	}
}

// send runs the client's reader and writer in wg until ctx ends, which also ends their requests.
func (c *client) send(ctx context.Context, wg *sync.WaitGroup, l *clientLog) {
	request := func(own context.Context, method, path, body string) (*http.Request, error) {
		own, cancel := context.WithCancel(own)
		context.AfterFunc(ctx, cancel)
		r, err := http.NewRequestWithContext(own, method, c.server+path, strings.NewReader(body))
		if err == nil {
			r.Header.Set("Content-Type", "application/json")
		}
		return r, err
	}
	reader := load.Config{Name: reads, TLS: c.tls, Dial: c.dial, Every: l.every, Timeout: answer, RetryAfter: true, Ended: l.ended}
	reader.Request = func(ctx context.Context, _ int) (*http.Request, error) {
		return request(ctx, http.MethodGet, namespace, "")
	}
	writer := reader
	writer.Name, writer.KeepConnections = writes, true
	writer.Request = func(ctx context.Context, i int) (*http.Request, error) {
		name := objectName(c.kind, i)
		return request(ctx, http.MethodPut, maps+"/"+name, fmt.Sprintf(`{"metadata":{"name":%q},"data":{"at":"%d"}}`, name, time.Now().UnixNano()))
	}
	wg.Go(func() { load.Run(ctx, reader) })
	wg.Go(func() { load.Run(ctx, writer) })
}

// inform runs the client's informers in wg until ctx ends. It returns when they have listed the objects.
func (c *client) inform(ctx context.Context, wg *sync.WaitGroup, l *clientLog) error {
	var all []cache.SharedInformer
	for i := range informers {
		connection := &http.Client{Transport: c.transport(true)}
		informer, err := newInformer(c.server, connection, func() { l.heard(i, time.Now()) })
		if err != nil {
			return err
		}
		wg.Go(func() {
			defer connection.CloseIdleConnections()
			informer.RunWithContext(ctx)
		})
		all = append(all, informer)
	}
	starting, cancel := context.WithTimeout(ctx, settling)
	defer cancel()
	if !insist(starting, func(context.Context) bool {
		return !slices.ContainsFunc(all, func(i cache.SharedInformer) bool { return !i.HasSynced() })
	}) {
		return fmt.Errorf("%s: an informer does not start", c.kind)
	}
	return nil
}

// newInformer returns client-go's informer for what all clients write, as its factories make it. It
// calls changed for each change.
func newInformer(server string, connection *http.Client, changed func()) (cache.SharedInformer, error) {
	api, err := typed.NewForConfigAndClient(&rest.Config{Host: server, ContentConfig: rest.ContentConfig{ContentType: runtime.ContentTypeProtobuf}}, connection)
	if err != nil {
		return nil, err
	}
	configMaps := api.ConfigMaps(metav1.NamespaceDefault)
	informer := cache.NewSharedInformer(cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			return configMaps.List(ctx, o)
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			return configMaps.Watch(ctx, o)
		},
	}, api), &corev1.ConfigMap{}, 0)
	_, err = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{UpdateFunc: func(old, now any) {
		if old.(*corev1.ConfigMap).ResourceVersion != now.(*corev1.ConfigMap).ResourceVersion { // a new list has all
			changed()
		}
	}})
	return informer, errors.Join(err, informer.SetWatchErrorHandler(func(*cache.Reflector, error) {}))
}

// crowd keeps n idle watches of kubelets open until the returned function is called. kube-apiserver
// counts and queues them apart from the requests of other users.
func crowd(ctx context.Context, c *client, n int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			kubelet := apiclient.Over(&http.Client{Transport: c.transport(true)}, c.server).As("system:node:"+worker, "system:nodes")
			defer kubelet.Close()
			apiclient.Follow(ctx, kubelet, apiclient.Services, func(string, []*corev1.Service) {}, func(watch.EventType, *corev1.Service) {})
		})
	}
	return func() { cancel(); wg.Wait() }
}
