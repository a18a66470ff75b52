package joining

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestOnlyUnannouncedAddressesArePublished(t *testing.T) {
	node := func(name, annotations string, internal ...string) string {
		addresses := `{"type": "ExternalIP", "address": "203.0.113.9"}, {"type": "Hostname", "address": "w"}`
		for _, a := range internal {
			addresses += fmt.Sprintf(`, {"type": "InternalIP", "address": %q}`, a)
		}
		return fmt.Sprintf(`{"metadata": {"name": %q, "resourceVersion": "2", "annotations": {%s}}, "status": {"addresses": [%s]}}`, name, annotations, addresses)
	}
	const v4, v6 = `"flannel.alpha.coreos.com/public-ip": `, `"flannel.alpha.coreos.com/public-ipv6": `
	events, published := make(chan string), make(chan string)
	api := clientOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPatch:
			var patch struct{ Data map[string]string }
			_ = json.NewDecoder(r.Body).Decode(&patch)
			published <- patch.Data[KeySenders]
		case r.URL.Query().Get("watch") == "":
			fmt.Fprintf(w, `{"metadata": {"resourceVersion": "1"}, "items": [%s, %s]}`,
				node("plain", v4+`"10.0.0.1"`, "10.0.0.1", "fd00::1"), node("new", "", "10.0.0.2"))
		default:
			for event := range events {
				fmt.Fprintln(w, event)
				w.(http.Flusher).Flush()
			}
		}
	}))
	ctx, stop := context.WithCancel(t.Context())
	defer close(events)
	defer stop()
	go PublishSenders(ctx, api) // it ends with the test
	want := func(text string) {
		t.Helper()
		if got := <-published; got != text {
			t.Fatalf("published %s, want %s", got, text)
		}
	}
	send := func(kind, node string) { events <- fmt.Sprintf(`{"type": %q, "object": %s}`, kind, node) }
	want("[]")
	behindNAT := node("new", v4+`"203.0.113.2"`, "10.0.0.2")
	send("MODIFIED", behindNAT)
	want(`["10.0.0.2"]`)
	send("MODIFIED", behindNAT) // a heartbeat writes nothing
	send("ADDED", node("dual", v4+`"10.0.0.3", `+v6+`"2001:db8::3"`, "10.0.0.3", "fd00::3"))
	want(`["10.0.0.2","fd00::3"]`)
	send("DELETED", behindNAT)
	want(`["fd00::3"]`)
}

func TestPublishAndPublishSendersLeaveEachOtherAlone(t *testing.T) {
	s, _ := serve(t)
	raced := false
	api := clientOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && !raced {
			raced, s.data(t, ConfigMap)[KeySenders] = true, `["10.0.0.2"]`
			http.Error(w, `{"message": "modified"}`, http.StatusConflict)
			return
		}
		s.ServeHTTP(w, r)
	}))
	for _, ca := range []string{"old", "new"} {
		must.Do(t, Publish(t.Context(), api, cluster(), CA{Trusted: []byte(ca)}))
	}
	if data := s.data(t, ConfigMap); data[KeyCA] != "new" || data[KeySenders] != `["10.0.0.2"]` {
		t.Errorf("%v", data)
	}
}
