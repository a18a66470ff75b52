package standby

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/base/sleep"
)

// promotion is the state of a standby when its lease begins. Its informer is at revision 5, and etcd at 20.
type promotion struct {
	path     string
	newest   uint64        // the revision of the last event
	many     bool          // a list has three pages, and the second has the newest object
	pageLag  time.Duration // of each page but the first
	lag      time.Duration // of every watch
	failures int           // of the list
	relists  bool          // the first watch sends initial events, for 5 s

	mutant mutant
	at     atomic.Uint64 // the informer's revision
	bad    atomic.Bool   // client-go would have listed again
}

// mutant breaks a rule by altering what the proxy sees.
type mutant struct {
	request func(*http.Request) // of the scheduler
	page    func(*metav1.PartialObjectMetadataList)
}

func pageOf(next string, revisions ...uint64) *metav1.PartialObjectMetadataList {
	page := &metav1.PartialObjectMetadataList{ResourceVersion: "20", Continue: next}
	for _, r := range revisions {
		page.Items = append(page.Items, metav1.PartialObjectMetadata{Name: "99", ResourceVersion: fmt.Sprint(r)})
	}
	return page
}

func encode(page *metav1.PartialObjectMetadataList) []byte {
	return append([]byte(protobufMagic), must((&runtime.Unknown{Raw: must(page.Marshal())}).Marshal())...)
}

func (p *promotion) RoundTrip(r *http.Request) (*http.Response, error) {
	query := r.URL.Query()
	token := query.Get("continue")
	if token == "" {
		p.failures--
	} else if !sleep.For(r.Context(), p.pageLag) {
		return nil, r.Context().Err()
	}
	if p.failures >= 0 || query.Get("fieldSelector") != "a!=b" || query.Has("resourceVersion") {
		return nil, errors.New("no answer")
	}
	page := pageOf("", p.newest, 2)
	if p.many {
		page = map[string]*metav1.PartialObjectMetadataList{"": pageOf("b", 2), "b": pageOf("c", p.newest, 3), "c": pageOf("", 4)}[token]
	}
	if p.mutant.page != nil {
		p.mutant.page(page)
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(encode(page)))}, nil
}

// ServeHTTP is a watch, and the informer that reads it.
func (p *promotion) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	began, events, query := time.Now(), 0, r.URL.Query()
	send := func(after time.Duration, text string, revision uint64) {
		if sleep.For(r.Context(), after) {
			_, _ = io.WriteString(w, text)
			p.at.Store(revision)
			events++
		}
	}
	if query.Has("sendInitialEvents") {
		send(0, "an object, and "+initialEventsEnd[:9], 5)
		send(5*time.Second, initialEventsEnd[9:], 5)
		began, events = time.Now(), 0
	} else if p.at.Load() < p.newest {
		send(p.lag, "an event", p.newest)
	}
	if query.Get("timeoutSeconds") == "3" {
		send(time.Second, "a bookmark", 20)
	}
	<-r.Context().Done()
	if events == 0 && time.Since(began) < time.Second {
		p.bad.Store(true)
	}
}

// promote returns what is wrong when the election is answered.
func (p *promotion) promote(t *testing.T, m mutant) (wrong string) {
	p.mutant = m
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var logged strings.Builder
		begun := make(chan struct{})
		h := proxy{begun, p, &caches{api: p, log: log.New(&logged, "", 0)}}
		p.at.Store(5)
		go func() {
			for initial := p.relists; ctx.Err() == nil; initial = false {
				target := fmt.Sprintf("%s?watch=true&fieldSelector=a!=b&timeoutSeconds=300&resourceVersion=%d", cmp.Or(p.path, "/api/v1/pods"), p.at.Load())
				if initial {
					target += "&sendInitialEvents=true"
				}
				r := httptest.NewRequestWithContext(ctx, http.MethodGet, target, nil)
				if m.request != nil {
					m.request(r)
				}
				h.ServeHTTP(httptest.NewRecorder(), r)
			}
		}()
		synctest.Wait()
		close(begun)
		began := time.Now()
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, leases, nil))
		switch {
		case logged.Len() > 0:
			wrong = logged.String()
		case p.at.Load() < p.newest:
			wrong = "the cache is stale"
		case p.bad.Load():
			wrong = "the informer lists again"
		case p.lag == 0 && !p.relists && p.failures == -1 && time.Since(began) > min(p.pageLag, time.Second)+time.Second/2:
			wrong = "it waits for nothing"
		}
	})
	return wrong
}

func TestCatchUpMutants(t *testing.T) {
	broken := func(m mutant) string {
		for name, p := range map[string]*promotion{
			"nothing is new":          {newest: 5},
			"a prompt watch":          {newest: 9},
			"a slow watch":            {newest: 9, lag: 2500 * time.Millisecond},
			"a slow watch of claims":  {newest: 9, lag: time.Second / 2, path: "/apis/resource.k8s.io/v1/resourceclaims"},
			"many pods":               {newest: 9, lag: time.Second / 2, many: true},
			"many pods, and no event": {newest: 5, many: true},
			"a bookmark comes first":  {newest: 9, many: true, pageLag: 4 * time.Second},
			"a page fails":            {newest: 9, lag: pageTimeout + time.Second, many: true, pageLag: time.Hour},
			"the API fails, too":      {newest: 9, lag: 2 * time.Second, failures: 3},
			"during a list":           {newest: 9, relists: true},
		} {
			if wrong := p.promote(t, m); wrong != "" {
				return name + ": " + wrong
			}
		}
		return ""
	}
	if wrong := broken(mutant{}); wrong != "" {
		t.Error(wrong)
	}
	for name, m := range map[string]mutant{
		"a standby's caches are fresh": {request: func(r *http.Request) { r.URL.Path += "/unknown" }},
		"only pods matter":             {request: func(r *http.Request) { r.URL.Path = strings.TrimSuffix(r.URL.Path, "claims") }},
		"an open watch has caught up":  {request: func(r *http.Request) { r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "Version=5", "Version=20", 1) }},
		"the first page is enough":     {page: func(l *metav1.PartialObjectMetadataList) { l.Continue = "" }},
	} {
		if broken(m) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}

// A page that is cut short must not pass for the last one, or for one with older objects.
func TestATruncatedPage(t *testing.T) {
	page := encode(pageOf("b", 2, 9))
	for n := range page {
		var got, want progress
		if err := got.add(page[:n]); err == nil { // only the wrapper's last fields are missing
			want = progress{current: 20, newest: 9, next: "b"}
		}
		if got != want {
			t.Errorf("%d of %d bytes: %+v, want %+v", n, len(page), got, want)
		}
	}
}

func FuzzPage(f *testing.F) {
	f.Add(encode(pageOf("b", 2, 9)))
	f.Add([]byte(`{"items":[]}`))
	f.Fuzz(func(t *testing.T, page []byte) {
		before := progress{current: 20, newest: 5, next: "a"}
		after := before
		if err := after.add(page); after.newest < before.newest || (err != nil && after != before) {
			t.Errorf("%+v, %v", after, err)
		}
	})
}

func TestCatchUpEnds(t *testing.T) {
	for want, p := range map[string]*promotion{
		"it is at revision 5 of 9": {newest: 9, lag: time.Hour},
		"list: no answer":          {newest: 9, failures: 1e6},
	} {
		if got := p.promote(t, mutant{}); !strings.Contains(got, "/api/v1/pods may be stale: "+want) {
			t.Errorf("the log has %q, want %q", got, want)
		}
	}
}
