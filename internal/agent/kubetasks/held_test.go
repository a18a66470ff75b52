package kubetasks

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/podhold"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/storedtest"
)

func TestHeldPodsAreReleasedAfterTheirSuccessors(t *testing.T) {
	var onW2 atomic.Pointer[string] // nil: its kubelet fails
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch pods := onW2.Load(); {
		case r.URL.Path == "/api/v1/nodes":
			fmt.Fprint(w, `{"items": [{"metadata": {"name": "w1"}}, {"metadata": {"name": "w2"}},
				{"metadata": {"name": "gone"}, "status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}]}`)
		case r.URL.Path == "/api/v1/nodes/w1/proxy/runningpods/":
			fmt.Fprint(w, `{}`)
		case r.URL.Path == "/api/v1/nodes/w2/proxy/runningpods/" && pods != nil:
			fmt.Fprintf(w, `{"items": [%s]}`, *pods)
		default:
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	defer server.Close()
	ctx, store := t.Context(), podhold.Store{KV: etcdtest.Start(t, 1, etcdtest.Options{}).Client(), Pods: "/registry/pods/"}
	must.Get(store.KV.Put(ctx, storedtest.DatabaseKey, string(storedtest.Value(t, storedtest.DatabasePod("old")))))(t)
	h := HeldPods{Troubles: &Troubles{}}
	var events []string
	h.Record = func(e event.Event) { events = append(events, e.Unit+": "+e.Detail) }
	want := func(held int, when string) {
		t.Helper()
		must.Do(t, h.release(ctx, store, apiclient.Over(server.Client(), server.URL)))
		if got := len(must.Get(store.Held(ctx))(t)); got != held {
			t.Fatalf("%s: %d pods are held, want %d", when, got, held)
		}
	}

	must.Do(t, store.HoldAll(ctx))
	onW2.Store(new(`{"metadata": {"namespace": "shop", "name": "db-0", "uid": "new"}}`))
	want(1, "while the successor runs")
	if got := h.Troubles.Notices(); len(got) > 0 {
		t.Errorf("status says at once: %+v", got)
	}
	h.since = h.since.Add(-reportAfter - time.Second)
	want(1, "while it still does")
	if got := h.Troubles.Notices(); len(got) != 1 || got[0].Text != "shop/db-0 (w2 still runs another pod in its place, db-0)" {
		t.Errorf("status says after a minute: %+v", got)
	}
	if got := strings.Join(events, "\n"); got != "pod/shop/db-0: w2 still runs another pod in its place, db-0" {
		t.Errorf("events: %s", got)
	}
	onW2.Store(new(""))
	want(0, "after it has ended")
	if got := h.Troubles.Notices(); len(got) > 0 {
		t.Errorf("status still says: %+v", got)
	}

	must.Do(t, store.HoldAll(ctx))
	onW2.Store(nil)
	want(1, "while a kubelet fails")
	h.muteSince["w2"] = time.Now().Add(-muteFor - time.Second)
	onW2.Store(new(`{"metadata": {"namespace": "shop", "name": "db-0", "uid": "new"}}`))
	other := HeldPods{Env: h.Env, Troubles: &Troubles{}}
	must.Do(t, other.release(ctx, store, apiclient.Over(server.Client(), server.URL)))
	onW2.Store(nil)
	want(1, "while another master sees the successor there")
	h.muteSince["w2"] = time.Now().Add(-muteFor - time.Second)
	want(0, "after it has failed all masters for long")
}
