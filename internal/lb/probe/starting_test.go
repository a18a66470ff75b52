package probe

import (
	"context"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
)

// The server's etcd hangs, and so does each check that includes it.
func TestAStartIsFollowedWithoutEtcd(t *testing.T) {
	for name, c := range map[string]struct {
		awaited bool
		fails   string
		want    pool.Phase
	}{
		"it has started":        {true, "", pool.Started},
		"it fills its caches":   {true, "informer-sync", pool.Loading},
		"a ping shows no phase": {false, "informer-sync", pool.Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var pings atomic.Int32
			s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch excluded := r.URL.Query()["exclude"]; {
				case r.URL.Path == "/livez/ping":
					pings.Add(1)
				case !slices.Contains(excluded, "etcd"), !slices.Contains(excluded, "etcd-readiness"), !slices.Contains(excluded, "own"):
					<-r.Context().Done()
				case c.fails != "":
					http.Error(w, "[-]"+c.fails+" failed: reason withheld", http.StatusInternalServerError)
				}
			}))
			defer s.Close()
			roots := x509.NewCertPool()
			roots.AddCert(s.Certificate())
			check, end := HTTPS(HTTPSConfig{
				Network: "tcp", Address: s.Listener.Addr().String(), Path: "/readyz?exclude=own", Name: "example.com",
				Roots: func() *x509.CertPool { return roots }, Starting: func() bool { return c.awaited },
			})
			defer end()
			ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
			defer cancel()
			if r := check(ctx, true); r.Answer != pool.NotReady || r.Phase != c.want || c.awaited != (pings.Load() == 0) {
				t.Errorf("after %d pings: %+v", pings.Load(), r)
			}
		})
	}
}
