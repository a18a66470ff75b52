package configmaps

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// api is a small API server in memory, which can make one mistake.
type api struct {
	mistake string

	mu      sync.Mutex
	written []metav1.PartialObjectMetadata
	changed chan struct{} // closed by the next write
}

const first = 100 // the revision of the first write

func (a *api) RoundTrip(r *http.Request) (*http.Response, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Method == http.MethodPost {
		var o metav1.PartialObjectMetadata
		if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
			return nil, err
		}
		o.ResourceVersion = strconv.Itoa(first + len(a.written))
		a.written = append(a.written, o)
		close(a.changed)
		a.changed = make(chan struct{})
		return answer(http.StatusCreated, o), nil
	}
	if r.URL.Query().Has("watch") {
		since, err := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
		if err != nil {
			return nil, err
		}
		in, out := io.Pipe()
		go a.tell(r.Context(), out, since+1-first)
		return &http.Response{StatusCode: http.StatusOK, Body: in}, nil
	}
	list := append([]metav1.PartialObjectMetadata(nil), a.written...)
	switch n := len(list); {
	case a.mistake == "a write is forgotten" && n > 10:
		list = append(list[:5], list[6:]...)
	case a.mistake == "a read is late" && n > 10 && n < 20:
		list = list[:5]
	}
	var seen metav1.PartialObjectMetadataList
	seen.ResourceVersion, seen.Items = strconv.Itoa(first+len(a.written)-1), list
	return answer(http.StatusOK, seen), nil
}

func answer(code int, content any) *http.Response {
	text, err := json.Marshal(content)
	if err != nil {
		panic(err)
	}
	return &http.Response{StatusCode: code, Body: io.NopCloser(strings.NewReader(string(text)))}
}

// tell writes the events of a watch that begins with the n-th write.
func (a *api) tell(ctx context.Context, to *io.PipeWriter, n int) {
	for ; ; n++ {
		a.mu.Lock()
		for n >= len(a.written) {
			changed := a.changed
			a.mu.Unlock()
			select {
			case <-ctx.Done():
				_ = to.CloseWithError(ctx.Err())
				return
			case <-changed:
			}
			a.mu.Lock()
		}
		o := a.written[n]
		a.mu.Unlock()
		if a.mistake == "the watch skips a write" && n == 7 {
			continue
		}
		text, err := json.Marshal(map[string]any{"type": "ADDED", "object": o})
		if err == nil {
			_, err = to.Write(text)
		}
		if err != nil {
			return // nobody reads any more
		}
	}
}

// The judge must be able to say no.
func TestClientsNoticeMistakes(t *testing.T) {
	for mistake, want := range map[string]string{
		"":                        "",
		"a write is forgotten":    "no order",
		"a read is late":          "no order",
		"the watch skips a write": "has not told of",
	} {
		synctest.Test(t, func(t *testing.T) {
			server := &api{mistake: mistake, changed: make(chan struct{})}
			var stores []Store
			for i := range 2 {
				stores = append(stores, Store{HTTP: &http.Client{Transport: server}, Server: fmt.Sprintf("http://m%d", i), Namespace: "n"})
			}
			c := Begin(t.Context(), stores...)
			time.Sleep(10 * time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			r, err := c.Judge(ctx)
			if r.Acknowledged < 50 || (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %+v, %v; want %q", mistake, r, err, want)
			}
		})
	}
}
