package main

import (
	"crypto/tls"
	"net/http/httptest"
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/additions/relay"
	"github.com/hactl/hactl/test/must"
)

// Without the setting at the top of main.go, the client offers P-384, and has to start over.
func TestAHandshakeWithTheRelayTakesOneRoundTrip(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.TLS = &tls.Config{}
	relay.OnThisMachine(server.TLS)
	server.StartTLS()
	defer server.Close()
	conn := must.Get(tls.Dial("tcp", server.Listener.Addr().String(), &tls.Config{InsecureSkipVerify: true}))(t)
	defer conn.Close()
	if state := conn.ConnectionState(); state.HelloRetryRequest || state.CurveID != tls.X25519 {
		t.Errorf("the handshake used %v; it started over: %t", state.CurveID, state.HelloRetryRequest)
	}
}
