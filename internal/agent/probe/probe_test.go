package probe

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/hactl/hactl/internal/config"
)

// The balancer answers no handshake meanwhile, for which the watchdog must not restart it.
func TestAServerThatIsStartingIsNoAPIServer(t *testing.T) {
	var started atomic.Bool
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !started.Load() {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer server.Close()
	at, client := server.Listener.Addr().(*net.TCPAddr), server.Client()
	c := &config.Cluster{Masters: []config.Master{{Name: "m1", Address: at.IP.String()}, {Name: "m2", Address: at.IP.String()}}}
	c.APIServer.Port = at.Port
	p := &Probes{cluster: c, self: c.Masters[0], APIServer: client, TLS: client.Transport.(*http.Transport).TLSClientConfig}
	for _, want := range []bool{false, true} {
		started.Store(want)
		if err := p.AnyAPIServer(t.Context()); (err == nil) != want {
			t.Errorf("started %v: %v", want, err)
		}
	}
}
