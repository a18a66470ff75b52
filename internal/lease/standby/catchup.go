package standby

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"net/http"
	"path"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// catchUpLimit is how long the election waits for the caches. Upstream's election waits as long after a crash.
	catchUpLimit = 15 * time.Second
	// listPause is the pause after the first page of a list has failed.
	listPause = 100 * time.Millisecond

	// client-go lists everything again if a watch ends within shortWatch and without an event. It counts from
	// the moment at which it has stored the initial events. A watch may be cut so long after its first bytes
	// or its initial events have passed.
	shortWatch, afterEvent, afterInitialEvents = time.Second, 20 * time.Millisecond, 2 * shortWatch
	// bookmarkTimeout is the shortest timeout of a watch that gets a bookmark, which is due 2 s before the end.
	bookmarkTimeout = "3"
	// initialEventsEnd is in the bookmark that follows the initial events, in every encoding.
	initialEventsEnd = "k8s.io/initial-events-end"
)

// caches follows those of the scheduler's caches in which it records its decisions: pods have their node, and
// resource claims their devices.
//
// It decodes no watch. A watch that is cut is resumed by client-go, whose request says how far it has come.
type caches struct {
	api    http.RoundTripper
	log    *log.Logger
	byPath sync.Map // of *cache
	once   sync.Once
}

// cache is what is known of one informer.
type cache struct {
	reading latest.Value[*reading]
	target  atomic.Uint64 // the revision that the informer has to reach; 0: none yet
}

// reading is an informer's latest list or watch.
type reading struct {
	selector string
	from     uint64             // the informer has everything up to this revision
	ripe     chan struct{}      // closed when a cut would not make the informer list again
	cut      context.CancelFunc // ends the request
}

// serve forwards r, and notes it if it fills one of the caches. A cache that is first filled during the lease
// is as fresh as a cold scheduler's, and is not followed.
func (cs *caches) serve(w http.ResponseWriter, r *http.Request, begun bool, next http.Handler) {
	claims, _ := path.Match("/apis/resource.k8s.io/*/resourceclaims", r.URL.Path)
	recordsDecisions := claims || r.URL.Path == "/api/v1/pods"
	if recordsDecisions && !begun {
		c := new(cache)
		c.reading.Set(&reading{selector: r.URL.Query().Get("fieldSelector")})
		cs.byPath.LoadOrStore(r.URL.Path, c)
	}
	if c, followed := cs.byPath.Load(r.URL.Path); followed {
		c.(*cache).serve(w, r, next)
	} else {
		next.ServeHTTP(w, r)
	}
}

func (c *cache) serve(w http.ResponseWriter, r *http.Request, next http.Handler) {
	ctx, cut := context.WithCancel(r.Context())
	defer cut()
	r = r.Clone(ctx)
	query := r.URL.Query()
	now := &reading{selector: query.Get("fieldSelector"), ripe: make(chan struct{}), cut: cut}
	ripen := sync.OnceFunc(func() { close(now.ripe) })
	switch {
	case query.Get("watch") != "true":
	case query.Get("sendInitialEvents") == "true":
		r.Header.Del("Accept-Encoding")
		w = &matchWriter{ResponseWriter: w, want: []byte(initialEventsEnd), found: func() { time.AfterFunc(afterInitialEvents, ripen) }}
	default:
		now.from = revision(query.Get("resourceVersion"))
		w = &matchWriter{ResponseWriter: w, found: func() { time.AfterFunc(afterEvent, ripen) }}
		if now.from < c.target.Load() {
			query.Set("timeoutSeconds", bookmarkTimeout)
			r.URL.RawQuery = query.Encode()
		} else {
			time.AfterFunc(shortWatch, ripen)
		}
	}
	c.reading.Set(now)
	next.ServeHTTP(w, r)
}

// catchUp returns when the caches have all that was written before its first call, or after catchUpLimit.
func (cs *caches) catchUp() {
	cs.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), catchUpLimit)
		defer cancel()
		var all sync.WaitGroup
		for path, c := range cs.byPath.Range {
			all.Go(func() {
				if err := c.(*cache).catchUp(ctx, cs.api, path.(string)); err != nil {
					cs.log.Printf("the scheduler starts after %v, although its cache of %s may be stale: %v", catchUpLimit, path, err)
				}
			})
		}
		all.Wait()
	})
}

// catchUp returns when the informer has reached the target of a new list. It does not wait for all pages: in a
// busy cluster, an event passes the first page's target sooner.
func (c *cache) catchUp(ctx context.Context, api http.RoundTripper, path string) error {
	now, changed := c.reading.Get()
	l := &list{api: api, path: path, selector: now.selector}
	for err := l.readPage(ctx); err != nil; err = l.readPage(ctx) {
		if !sleep.For(ctx, listPause) {
			return fmt.Errorf("list: %w", err)
		}
	}
	target := l.target()
	c.target.Store(target)
	defer c.target.Store(0)
	lowered := make(chan uint64, 1)
	go func() { lowered <- l.finish(ctx) }()
	for ripe := now.ripe; now.from < target; {
		select {
		case target = <-lowered:
		case <-ripe:
			now.cut()
			ripe = nil
		case <-changed:
			now, changed = c.reading.Get()
			ripe = now.ripe
		case <-ctx.Done():
			return fmt.Errorf("it is at revision %d of %d", now.from, target)
		}
	}
	return nil
}

// revision returns the number in a resource version, or 0.
func revision(version string) uint64 {
	n, _ := strconv.ParseUint(version, 10, 64)
	return n
}

// matchWriter calls found once, when want has been written. If want is empty, that is after the first write.
type matchWriter struct {
	http.ResponseWriter
	want, tail []byte
	found      func()
}

func (w *matchWriter) Write(p []byte) (int, error) {
	n, err := w.ResponseWriter.Write(p)
	if w.found == nil {
		return n, err
	}
	w.tail = append(w.tail, p...)
	if bytes.Contains(w.tail, w.want) {
		w.found()
		w.found = nil
	}
	w.tail = append(w.tail[:0], w.tail[max(0, len(w.tail)-len(w.want)):]...)
	return n, err
}

// Unwrap lets the proxy flush.
func (w *matchWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
