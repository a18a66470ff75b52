//go:build faults && linux

package adopt

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// An API server that listens on all addresses calls itself at ::1, or without that at 127.0.0.1. If those calls went
// to the bridge, it would never become ready.
func TestKubeadmsServerReachesItselfDuringAnUndo(t *testing.T) {
	if !inOwnNetwork(t, "true", "ip address delete ::1/128 dev lo") {
		return
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := withKeys(t, kubeadms("192.0.2.1"))
	var bridged atomic.Int32
	serveAPI(t, s, ":6444", func(http.ResponseWriter, *http.Request) { bridged.Add(1) })
	isBridged := func(address string) bool {
		before := bridged.Load()
		return ready(ctx, s.layout, address) == nil && bridged.Load() > before
	}
	diverted := s.diversions(localAddresses())
	must.Do(t, divert(diverted))
	addresses := []string{"192.0.2.1:6443", "127.0.0.1:6443"}
	if slices.Contains(localAddresses(), loopback6) {
		addresses = append(addresses, "[::1]:6443")
	}
	for _, address := range addresses {
		if !isBridged(address) {
			t.Errorf("nothing serves at %s before kubeadm's server listens", address)
		}
	}
	serveAPI(t, s, ":6443", func(http.ResponseWriter, *http.Request) {})
	must.Do(t, s.awaitKubeadmsServer(ctx, diverted))
	for i, address := range addresses {
		if itself := i == len(addresses)-1; isBridged(address) == itself {
			t.Errorf("%s is diverted: %t", address, itself)
		}
	}
}
