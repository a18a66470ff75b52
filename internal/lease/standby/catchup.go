package standby

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/url"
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
	// listLimit is how many objects are read to find the newest. With more, a bookmark comes about as soon.
	listLimit = 5000
	// listTimeout is the deadline of that read, and listPause the pause after it has failed.
	listTimeout, listPause = 5 * time.Second, 100 * time.Millisecond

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
	target  atomic.Uint64 // the revision that it has to reach; 0: none yet
}

// reading is an informer's latest list or watch.
type reading struct {
	selector string
	from     uint64             // the informer has everything up to this revision
	ripe     chan struct{}      // closed when a cut would not make it list again
	cut      context.CancelFunc // ends the request
}

// serve forwards r, and notes it if it fills one of the caches. A cache that is first filled during the lease
// is as fresh as a cold scheduler's, and is not followed.
func (cs *caches) serve(w http.ResponseWriter, r *http.Request, begun bool, next http.Handler) {
	claims, _ := path.Match("/apis/resource.k8s.io/*/resourceclaims", r.URL.Path)
	if !begun && (claims || r.URL.Path == "/api/v1/pods") {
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
		w = &spotter{ResponseWriter: w, want: []byte(initialEventsEnd), found: func() { time.AfterFunc(afterInitialEvents, ripen) }}
	default:
		now.from = revision(query.Get("resourceVersion"))
		w = &spotter{ResponseWriter: w, found: func() { time.AfterFunc(afterEvent, ripen) }}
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

func (c *cache) catchUp(ctx context.Context, api http.RoundTripper, path string) error {
	now, changed := c.reading.Get()
	target, err := newest(ctx, api, path, now.selector)
	for err != nil {
		if !sleep.For(ctx, listPause) {
			return err
		}
		target, err = newest(ctx, api, path, now.selector)
	}
	c.target.Store(target)
	defer c.target.Store(0)
	for ripe := now.ripe; now.from < target; {
		select {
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

// newest returns a revision at which a watch has seen every object as it is now. That is the newest object's,
// which an event brings. If there are too many objects, it is the current one, which only a later event or a
// bookmark brings.
func newest(ctx context.Context, api http.RoundTripper, path, selector string) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	query := url.Values{"fieldSelector": {selector}, "limit": {strconv.Itoa(listLimit)}} // without a revision, the read is consistent
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, path+"?"+query.Encode(), nil)
	if err != nil {
		return 0, err
	}
	r.Header.Set("Accept", "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1")
	resp, err := api.RoundTrip(r)
	if err != nil {
		return 0, fmt.Errorf("list: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("list: %s", resp.Status)
	}
	type metadata struct{ ResourceVersion, Continue string }
	var list struct {
		Metadata metadata
		Items    []struct{ Metadata metadata }
	}
	if err := json.NewDecoder(resp.Body).Decode(&list); err != nil {
		return 0, fmt.Errorf("list: %w", err)
	}
	if list.Metadata.Continue != "" {
		return revision(list.Metadata.ResourceVersion), nil
	}
	var most uint64
	for _, item := range list.Items {
		most = max(most, revision(item.Metadata.ResourceVersion))
	}
	return most, nil
}

// revision returns the number in a resource version, or 0.
func revision(version string) uint64 {
	n, _ := strconv.ParseUint(version, 10, 64)
	return n
}

// spotter calls found once, when want has been written. If want is empty, that is after the first write.
type spotter struct {
	http.ResponseWriter
	want, tail []byte
	found      func()
}

func (s *spotter) Write(p []byte) (int, error) {
	n, err := s.ResponseWriter.Write(p)
	if s.found == nil {
		return n, err
	}
	s.tail = append(s.tail, p...)
	if bytes.Contains(s.tail, s.want) {
		s.found()
		s.found = nil
	}
	s.tail = append(s.tail[:0], s.tail[max(0, len(s.tail)-len(s.want)):]...)
	return n, err
}

// Unwrap lets the proxy flush.
func (s *spotter) Unwrap() http.ResponseWriter { return s.ResponseWriter }
