//go:build lab

package masters

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// writer creates ConfigMaps through every front door in turn, and remembers those that were
// acknowledged.
type writer struct {
	clients []*http.Client
	doors   []string
	stop    context.CancelFunc
	done    chan struct{}

	mu     sync.Mutex
	acked  []string
	failed int
	faults []string // the first few errors
}

// writer returns a writer that has started; lost stops it.
func (m *masters) writer(t *testing.T, names ...string) *writer {
	t.Helper()
	w := m.doors(t, names...)
	ctx, stop := context.WithCancel(t.Context())
	w.stop = stop
	go w.run(ctx)
	t.Cleanup(func() { stop(); <-w.done })
	return w
}

// doors returns a writer that has not started.
func (m *masters) doors(t *testing.T, names ...string) *writer {
	t.Helper()
	w := &writer{done: make(chan struct{})}
	for _, n := range names {
		h := must.Get(m.Named(n))(t)
		w.doors = append(w.doors, fmt.Sprintf("https://%s:6443", h.Address()))
		w.clients = append(w.clients, &http.Client{
			Timeout: 5 * time.Second,
			Transport: &http.Transport{
				DialContext:     m.DialContext,
				TLSClientConfig: m.adminTLS(t),
			},
		})
	}
	return w
}

// adminTLS returns the CA and the client certificate of the current admin.conf.
func (m *masters) adminTLS(t *testing.T) *tls.Config {
	t.Helper()
	return must.Get(m.TLS(t.Context(), "admin.conf"))(t)
}

func (w *writer) run(ctx context.Context) {
	defer close(w.done)
	for i, began := 0, time.Now().Unix(); ctx.Err() == nil; i++ {
		name := fmt.Sprintf("written-%d-%d", began, i) // the test may have had another writer before
		_, err := w.create(ctx, i%len(w.doors), name)
		w.mu.Lock()
		if err == nil {
			w.acked = append(w.acked, name)
		} else {
			if w.failed++; len(w.faults) < 8 && ctx.Err() == nil {
				w.faults = append(w.faults, fmt.Sprintf("%s through %s: %v", time.Now().Format(time.TimeOnly), w.doors[i%len(w.doors)], err))
			}
		}
		w.mu.Unlock()
		sleep.For(ctx, 100*time.Millisecond) // without a pause, the writes would take all processors from the hosts
	}
}

// create returns what the API answers.
func (w *writer) create(ctx context.Context, door int, name string) ([]byte, error) {
	body, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "ConfigMap", "metadata": map[string]string{"name": name}})
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.doors[door]+"/api/v1/namespaces/default/configmaps", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	return w.do(door, req, http.StatusCreated)
}

func (w *writer) do(door int, req *http.Request, want int) ([]byte, error) {
	resp, err := w.clients[door].Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != want {
		err = fmt.Errorf("%s: %.200s", resp.Status, data)
	}
	return data, err
}

// progress waits until another write is acknowledged.
func (w *writer) progress(t *testing.T, what string) {
	t.Helper()
	w.mu.Lock()
	before := len(w.acked)
	w.mu.Unlock()
	testwait.For(t, "writes "+what, patience, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.acked) < before+5 {
			return fmt.Errorf("%d were acknowledged since, %d failed in all", len(w.acked)-before, w.failed)
		}
		return nil
	})
}

// lost stops the writer and fails the test if anything that was acknowledged is missing.
func (w *writer) lost(t *testing.T) {
	t.Helper()
	w.stop()
	<-w.done
	if len(w.acked) == 0 {
		t.Fatal("nothing was written")
	}
	var have []string
	testwait.For(t, "the list of what was written", patience, func() error {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, w.doors[0]+"/api/v1/namespaces/default/configmaps", nil)
		if err != nil {
			return err
		}
		data, err := w.do(0, req, http.StatusOK)
		if err != nil {
			return err
		}
		var list struct {
			Items []struct{ Metadata struct{ Name string } }
		}
		if err := json.Unmarshal(data, &list); err != nil {
			return err
		}
		have = nil
		for _, i := range list.Items {
			have = append(have, i.Metadata.Name)
		}
		return nil
	})
	slices.Sort(have)
	for _, name := range w.acked {
		if _, there := slices.BinarySearch(have, name); !there {
			t.Errorf("%s was acknowledged, and is lost", name)
		}
	}
	t.Logf("measure: %d writes acknowledged, %d failed, none lost; of the failed: %s", len(w.acked), w.failed, strings.Join(w.faults, "; "))
}
