package standby

import (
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

	"github.com/hactl/hactl/internal/base/sleep"
)

// promotion is the state of a standby when its lease begins. Its informer is at revision 5, and etcd at 20.
type promotion struct {
	path     string
	newest   uint64        // the revision of the last event
	many     bool          // a list is incomplete
	lag      time.Duration // of every watch
	failures int           // of the list
	relists  bool          // the first watch sends initial events, for 5 s

	at  atomic.Uint64 // the informer's revision
	bad atomic.Bool   // client-go would have listed again
}

func (p *promotion) RoundTrip(r *http.Request) (*http.Response, error) {
	if p.failures--; p.failures >= 0 || r.URL.Query().Get("fieldSelector") != "a!=b" || r.URL.Query().Has("resourceVersion") {
		return nil, errors.New("no answer")
	}
	list := fmt.Sprintf(`{"metadata":{"resourceVersion":"20"},"items":[{"metadata":{"resourceVersion":"%d"}},{"metadata":{"resourceVersion":"2"}}]}`, p.newest)
	if p.many {
		list = `{"metadata":{"resourceVersion":"20","continue":"x"},"items":[{"metadata":{"resourceVersion":"2"}}]}`
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(list))}, nil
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

// promote returns what is wrong when the election is answered. change may alter the scheduler's requests.
func (p *promotion) promote(t *testing.T, change func(*http.Request)) (wrong string) {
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
				change(r)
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
		case p.lag == 0 && !p.many && !p.relists && p.failures == -1 && time.Since(began) > time.Second/2:
			wrong = "it waits for nothing"
		}
	})
	return wrong
}

func TestCatchUpMutants(t *testing.T) {
	broken := func(change func(*http.Request)) string {
		for name, p := range map[string]*promotion{
			"nothing is new":          {newest: 5},
			"a prompt watch":          {newest: 9},
			"a slow watch":            {newest: 9, lag: 2500 * time.Millisecond},
			"a slow watch of claims":  {newest: 9, lag: time.Second / 2, path: "/apis/resource.k8s.io/v1/resourceclaims"},
			"many pods":               {newest: 9, lag: time.Second / 2, many: true},
			"many pods, and no event": {newest: 5, many: true},
			"the API fails, too":      {newest: 9, lag: 2 * time.Second, failures: 3},
			"during a list":           {newest: 9, relists: true},
		} {
			if wrong := p.promote(t, change); wrong != "" {
				return name + ": " + wrong
			}
		}
		return ""
	}
	if wrong := broken(func(*http.Request) {}); wrong != "" {
		t.Error(wrong)
	}
	for name, change := range map[string]func(*http.Request){
		"a standby's caches are fresh": func(r *http.Request) { r.URL.Path += "/unknown" },
		"only pods matter":             func(r *http.Request) { r.URL.Path = strings.TrimSuffix(r.URL.Path, "claims") },
		"an open watch has caught up":  func(r *http.Request) { r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "Version=5", "Version=20", 1) },
	} {
		if broken(change) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}

func TestCatchUpEnds(t *testing.T) {
	for want, p := range map[string]*promotion{
		"it is at revision 5 of 9": {newest: 9, lag: time.Hour},
		"list: no answer":          {newest: 9, failures: 1e6},
	} {
		if got := p.promote(t, func(*http.Request) {}); !strings.Contains(got, "/api/v1/pods may be stale: "+want) {
			t.Errorf("the log has %q, want %q", got, want)
		}
	}
}
