package kubetasks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/older"
	"github.com/hactl/hactl/test/must"
)

func TestServiceCheck(t *testing.T) {
	hook := func(name string) string {
		return fmt.Sprintf(`{"clientConfig":{"service":{"namespace":"a","name":%q,"port":8443}}}`, name)
	}
	list := func(items string) string { return `{"metadata":{},"items":[` + items + `]}` }
	objects := map[string]string{
		"mutatingwebhookconfigurations":   list(`{"webhooks":[{"clientConfig":{"url":"https://example.com"}},` + hook("policy") + `]}`),
		"validatingwebhookconfigurations": list(`{"webhooks":[` + strings.Join([]string{hook("policy"), hook("idle"), hook("external"), hook("gone")}, ",") + `]}`),
		"apiservices": list(`{"metadata":{"name":"v1.apps"},"spec":{},"status":{"conditions":[{"type":"Available","status":"True"}]}},
			{"metadata":{"name":"v1.metrics"},"spec":{"service":{"namespace":"b","name":"metrics"}},
			 "status":{"conditions":[{"type":"Available","status":"False","reason":"FailedDiscoveryCheck"}]}}`),
		"nodes":  list(`{"metadata":{"name":"w1"}},{"metadata":{"name":"w2"}}`),
		"policy": `{"spec":{"clusterIP":"192.0.2.1"}}`, "idle": `{"spec":{"clusterIP":"192.0.2.2"}}`,
		"metrics": `{"spec":{"clusterIP":"2001:db8::3"}}`, "external": `{"spec":{"externalName":"example.com"}}`,
	}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if name := path.Base(r.URL.Path); name == "endpointslices" {
			fmt.Fprint(w, list(fmt.Sprintf(`{"endpoints":[{"conditions":{"ready":%v}}]}`, !strings.HasSuffix(r.URL.Query().Get("labelSelector"), "=idle"))))
		} else if text, ok := objects[name]; ok {
			fmt.Fprint(w, text)
		} else {
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	works := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	}
	fails := func(_ context.Context, address string) (net.Conn, error) {
		return nil, errors.New("no way to " + address)
	}

	s := &ServiceCheck{Env: part.Env{Cluster: config.Default()}, Troubles: &Troubles{}}
	s.Register(prometheus.NewRegistry())
	round := func(dial dialFunc, want ...string) {
		t.Helper()
		must.Do(t, s.check(t.Context(), apiclient.Over(server.Client(), server.URL), dial))
		var got []string
		for _, n := range s.Troubles.Notices() {
			got = append(got, n.Code+" "+n.Name+": "+n.Text)
			textOnly := &status.Watchdog{Notices: []status.WatchNotice{{Code: n.Code, Text: n.Text}}}
			older.CompleteWatchdog(textOnly)
			if read := textOnly.Notices[0].NoticeFacts; n.Object == "" || n.NoticeFacts != read {
				t.Errorf("%q has the facts %+v, and an older release reads %+v", n.Text, n.NoticeFacts, read)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	const down = "apiservice-down apiservices: v1.metrics (FailedDiscoveryCheck)"
	round(fails)
	round(fails, down, "services-unreachable direct: a/policy (no way to 192.0.2.1:8443), b/metrics (no way to [2001:db8::3]:443)")
	round(works, down)
	starts := func(context.Context, string) (net.Conn, error) { return nil, errors.New("connection refused") }
	for range startRounds {
		round(starts, down)
	}
	round(starts, down, "services-unreachable direct: a/policy (connection refused), b/metrics (connection refused)")
	s.Cluster.APIServer.ExtraArgs = map[string]string{"enable-aggregator-routing": "true"}
	round(fails, down)
	round(fails, down)
	s.Cluster.APIServer.PodAccess = config.PodsBalancer
	round(fails, down, "pod-access hactl-pods: w1, w2")
}

// The pause varies by a twentieth. Without a kubeconfig, the check only logs a line.
func TestServicesAreCheckedAfterHalfAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for d, want := range map[time.Duration]int{28 * time.Second: 0, 32 * time.Second: 1} {
			var log strings.Builder
			logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
			ctx, cancel := context.WithTimeout(t.Context(), d)
			err := (&ServiceCheck{Env: part.Env{Layout: layout.Layout{Root: t.TempDir()}, Logger: logger}}).Run(ctx)
			cancel()
			if got := strings.Count(log.String(), "not checked"); err != nil || got != want {
				t.Errorf("%d checks in %v, want %d; %v", got, d, want, err)
			}
		}
	})
}
