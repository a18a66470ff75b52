// Command podclients is a pod's clients of the API and of a Service, and tells what they have noticed.
//
//	podclients URL...
//
// It gets each URL, and changes the ConfigMap clock in the namespace default, five times a second on new
// connections. Informers with client-go's defaults follow that ConfigMap. GET :8080/?since=UNIXNANO waits until
// all of them work, and answers with a line for each kind.
//
// Unlike a test that dials from a pod's network namespace, it is in the pod's control group, where a service proxy
// may have put its programs.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/drill/load"
)

const (
	every = 200 * time.Millisecond
	// informers are enough for each of three masters to get some.
	informers = 15
)

func main() { log.Fatal(run(context.Background(), os.Args[1:])) }

func run(ctx context.Context, urls []string) error {
	api, err := rest.InClusterConfig()
	if err != nil {
		return err
	}
	tls, err := rest.TLSConfigFor(api)
	if err != nil {
		return err
	}
	h := &history{streams: append([]string{api.Host}, urls...)}
	go load.Run(ctx, load.Config{Name: api.Host, TLS: tls, Every: every, Timeout: 2 * time.Second, Ended: h.ended, Request: func(ctx context.Context, _ int) (*http.Request, error) {
		now := strings.NewReader(fmt.Sprintf(`{"data": {"now": "%d"}}`, time.Now().UnixNano()))
		r, err := http.NewRequestWithContext(ctx, http.MethodPatch, api.Host+"/api/v1/namespaces/default/configmaps/clock", now)
		if err == nil {
			r.Header = http.Header{"Content-Type": {"application/merge-patch+json"}, "Authorization": {"Bearer " + api.BearerToken}}
		}
		return r, err
	}})
	for _, url := range urls {
		go load.Run(ctx, load.Config{Name: url, Every: every, Timeout: 2 * time.Second, Ended: h.ended, Request: func(ctx context.Context, _ int) (*http.Request, error) {
			return http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		}})
	}
	for i := range informers {
		if err := inform(ctx, *api, func() { h.heard(i) }); err != nil {
			return err
		}
	}
	return http.ListenAndServe(":8080", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		since, err := strconv.ParseInt(r.FormValue("since"), 10, 64)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		for sleep.For(r.Context(), every) {
			if report, settled := h.report(time.Unix(0, since)); settled {
				fmt.Fprint(w, report)
				return
			}
		}
	}))
}

// inform starts an informer on a connection of its own.
func inform(ctx context.Context, api rest.Config, changed func()) error {
	api.Dial = (&net.Dialer{Timeout: 30 * time.Second, KeepAlive: 30 * time.Second}).DialContext // like client-go's, but not shared
	client, err := dynamic.NewForConfig(&api)
	if err != nil {
		return err
	}
	maps := client.Resource(schema.GroupVersionResource{Version: "v1", Resource: "configmaps"}).Namespace("default")
	_, controller := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: &cache.ListWatch{
			ListWithContextFunc:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return maps.List(ctx, o) },
			WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) { return maps.Watch(ctx, o) },
		},
		ObjectType: &unstructured.Unstructured{},
		Handler:    cache.ResourceEventHandlerFuncs{UpdateFunc: func(_, _ any) { changed() }},
	})
	go controller.RunWithContext(ctx)
	return nil
}
