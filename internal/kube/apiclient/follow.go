package apiclient

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/url"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
)

// The back-off, unless the server asks for a longer one. The reflector's default grows from 0.8 s
// to 30 s, which is too slow for node failover.
const (
	minBackoff       = 10 * time.Millisecond
	maxRedialBackoff = 200 * time.Millisecond // without a response: how late a server's return is noticed
	maxRelistBackoff = time.Second            // after an error response
)

// Follow repeats ListAndWatch until ctx ends.
func Follow[T any, P Object[T]](ctx context.Context, c *Client, r Resource, listed func(version string, all []*T), changed func(watch.EventType, *T)) {
	relists := backoff.Backoff{Base: minBackoff, Max: maxRelistBackoff, Jitter: -1}
	for ctx.Err() == nil {
		began := time.Now()
		err := ListAndWatch[T, P](ctx, c, r, listed, changed)
		if time.Since(began) > timeout {
			relists.Reset()
		}
		pause := relists.Next()
		if response, ok := errors.AsType[*Error](err); ok {
			pause = max(pause, response.After)
		} else if err != nil {
			pause = min(pause, maxRedialBackoff)
		}
		sleep.For(ctx, pause)
	}
}

// ListAndWatch runs client-go's reflector. It calls listed with the objects of r, and then changed for each event,
// both in the caller's goroutine, and keeps no object. A broken watch resumes from its last event. ListAndWatch
// returns when ctx ends, or when a new list is needed.
func ListAndWatch[T any, P Object[T]](ctx context.Context, c *Client, r Resource,
	listed func(version string, all []*T), changed func(watch.EventType, *T)) error {
	var discard klog.Logger
	source := &listWatch[T, P]{client: c, resource: r, redials: backoff.Backoff{Base: minBackoff, Max: maxRedialBackoff, Jitter: -1}}
	funcs := &cache.ListWatch{ListWithContextFunc: source.list, WatchFuncWithContext: source.watch}
	reflector := cache.NewReflectorWithOptions(cache.ToListWatcherWithWatchListSemantics(funcs, source), new(T), store[T]{listed, changed}, cache.ReflectorOptions{
		Name: string(r), Logger: &discard, Backoff: &wait.Backoff{}, // source backs off
	})
	return reflector.ListAndWatchWithContext(klog.NewContext(ctx, discard))
}

// listWatch makes a reflector's requests.
type listWatch[T any, P Object[T]] struct {
	client   *Client
	resource Resource
	redials  backoff.Backoff // unlike the reflector's, it starts anew after any progress
	watched  bool
	version  string // at which the last watch began
}

// IsWatchListSemanticsUnSupported turns off streaming lists, which not every supported API server has.
func (*listWatch[T, P]) IsWatchListSemanticsUnSupported() bool { return true }

// list ignores the reflector's options, which accept a stale cache. A node that is missing there would count as deleted.
func (l *listWatch[T, P]) list(ctx context.Context, _ metav1.ListOptions) (runtime.Object, error) {
	items, version, err := list(ctx, l.client, l.resource, nil, func(o T) runtime.RawExtension {
		P(&o).SetManagedFields(nil)
		return runtime.RawExtension{Object: P(&o)}
	})
	return &metav1.List{ResourceVersion: version, Items: items}, err
}

// watch reports a transient failure as "too many requests", after which a reflector resumes instead of listing again.
func (l *listWatch[T, P]) watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	if o.ResourceVersion != l.version {
		l.redials.Reset()
	}
	if l.watched {
		sleep.For(ctx, l.redials.Next())
	}
	l.watched, l.version = true, o.ResourceVersion
	events, err := openWatch[T, P](ctx, l.client, l.resource, url.Values{"allowWatchBookmarks": {"true"}, "resourceVersion": {o.ResourceVersion}})
	response, responded := errors.AsType[*Error](err)
	switch {
	case err == nil:
		return watch.NewStreamWatcherWithLogger(klog.FromContext(ctx), events, apierrors.NewClientErrorReporter(http.StatusTooManyRequests, http.MethodGet, "")), nil
	case responded && response.After > 0:
		sleep.For(ctx, response.After)
	case responded, errors.As(err, new(*tls.CertificateVerificationError)): // the caller may have a new CA
		return nil, err
	}
	return nil, apierrors.NewTooManyRequests(err.Error(), 0)
}

// store is a cache.ReflectorStore that passes everything on.
type store[T any] struct {
	listed  func(version string, all []*T)
	changed func(watch.EventType, *T)
}

func (s store[T]) Add(o any) error    { s.changed(watch.Added, o.(*T)); return nil }
func (s store[T]) Update(o any) error { s.changed(watch.Modified, o.(*T)); return nil }
func (s store[T]) Delete(o any) error { s.changed(watch.Deleted, o.(*T)); return nil }
func (s store[T]) Resync() error      { return nil }

func (s store[T]) Replace(objects []any, version string) error {
	all := make([]*T, len(objects))
	for i, o := range objects {
		all[i] = o.(*T)
	}
	s.listed(version, all)
	return nil
}
