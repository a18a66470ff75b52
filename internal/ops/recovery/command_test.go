package recovery

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

// warnsOfCronJobs runs a command up to its question, and declines.
func warnsOfCronJobs(t *testing.T, cfg Config, command func(Options) error) {
	t.Helper()
	said, warned := "", false
	cfg.Say = func(format string, _ ...any) { said += format + "\n" }
	err := command(Options{Config: cfg, Confirm: func(string) (bool, error) {
		warned = strings.Contains(said, "CronJobs")
		return false, nil
	}})
	if err != nil || !warned {
		t.Errorf("no warning of CronJobs before the question: %v\n%s", err, said)
	}
}

// Users who name masters as lost have to confirm it. Masters that themselves report lost data
// need no confirmation.
func TestRecoverAsksWhetherTheSilentAreGone(t *testing.T) {
	f := Finding{Newest: "m3", Lost: []string{"m1", "m2"}}
	for want, named := range map[string][]string{
		"Continue with the data of m3, and without m1, m2?":                                           nil,
		"Are these permanently lost, and not only unreachable: m1, m2? Continue with the data of m3?": {"m1", "m2"},
	} {
		if got := question(f, named); got != want {
			t.Errorf("with %v named: %q, want %q", named, got, want)
		}
	}
}

// A balancer that has found no ready API server tries any, so one good answer through it proves nothing.
func TestRecoverAwaitsTheBalancer(t *testing.T) {
	api := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer api.Close()
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must.Get(x509.MarshalPKCS8PrivateKey(api.TLS.Certificates[0].PrivateKey))(t)})
	k, l := pki.Kubeconfig{Cluster: "prod", User: "admin", Server: api.URL, CA: cert, Cert: cert, Key: key}, layout.Layout{Root: t.TempDir()}
	must.Do(t, atomicfile.MkdirWrite(l.Kubeconfig("super-admin"), must.Get(k.Marshal())(t), 0o600, 0o700))

	for ready, want := range map[bool]string{true: "waiting for the API", false: "the API does not serve yet; hactl status says why"} {
		ctx, giveUp := context.WithCancel(t.Context())
		var asked atomic.Int32
		balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if asked.Add(1) < 3 {
				w.WriteHeader(http.StatusServiceUnavailable)
			} else if !ready {
				giveUp()
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
		var said string
		say := func(format string, _ ...any) { said = format }
		Options{Config: Config{Cluster: &config.Cluster{}, Layout: l, Balancer: balancer.Listener.Addr().String(), Say: say}}.awaitAPI(ctx)
		balancer.Close()
		giveUp()
		if asked.Load() < 3 || said != want {
			t.Errorf("after %d questions to the balancer: %q, want 3 and %q", asked.Load(), said, want)
		}
	}
}
