package witness

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/failover"
)

// Master is what a master knows, unlike a node.
type Master interface {
	// Terms returns the witnesses that a node should name, or false while the nodes are not known.
	Terms(node string) (failover.Promise, bool)
	// Gone reports whether the cluster is known to have no such node, as after its deletion or revocation.
	Gone(node string) bool
}

// Serve is a witness until ctx ends. master is nil on a node.
func Serve(ctx context.Context, ln net.Listener, t *Trust, master Master) error {
	var mu sync.Mutex
	ledger, began := failover.Ledger{}, time.Now()
	server := &http.Server{
		ReadTimeout: 10 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 4096,
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug), // anybody can fail a handshake
	}
	mux := http.NewServeMux()
	handle := func(pattern string, forNodes bool, answer func(node string, r *http.Request) (any, bool)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			node := nodeOf(r.TLS.PeerCertificates[0])
			isNode := node != ""
			gone := isNode && forNodes && master != nil && master.Gone(node)
			if isNode != forNodes || gone {
				w.WriteHeader(http.StatusForbidden)
			} else if v, ok := answer(node, r); !ok {
				w.WriteHeader(http.StatusServiceUnavailable)
			} else {
				_ = json.NewEncoder(w).Encode(v) // the client may be gone
			}
		})
	}
	handle("POST /vouch", true, func(node string, _ *http.Request) (any, bool) {
		mu.Lock()
		defer mu.Unlock()
		ledger.Vouch(node, time.Since(began))
		return true, true
	})
	handle("GET /quiet/{node}", false, func(_ string, r *http.Request) (any, bool) {
		mu.Lock()
		defer mu.Unlock()
		return ledger.Quiet(r.PathValue("node"), time.Since(began)), true
	})
	if master != nil {
		handle("GET /terms", true, func(node string, _ *http.Request) (any, bool) { return master.Terms(node) })
	}
	server.Handler = mux
	defer server.Close() // no connection may outlive its ledger
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	err := server.Serve(tls.NewListener(ln, &tls.Config{
		MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true, VerifyConnection: t.verify,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return t.pair() },
	}))
	if ctx.Err() != nil {
		return nil
	}
	return err
}
