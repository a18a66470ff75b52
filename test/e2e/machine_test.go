//go:build e2e

package e2e

import (
	"sync"
	"testing"
	"time"
)

// machine is shared by the clusters of the tests that run at once.
var machine sync.RWMutex

// share is called by a test that may run beside others, before it starts a cluster.
func share(t *testing.T) {
	t.Parallel()
	machine.RLock()
	t.Cleanup(machine.RUnlock)
}

// alone waits until the other tests have ended, and lets none begin before t has. The test of which
// t is a part must have called share.
//
// Beside clusters that start, an API server can get no processor for a second. Balancers then
// rightly take it to hang, and reset its connections. So a test that lets no request fail must be
// alone.
func alone(t *testing.T) {
	began := time.Now()
	machine.RUnlock()
	machine.Lock()
	t.Cleanup(func() {
		machine.Unlock()
		machine.RLock()
	})
	t.Logf("waited %v for the other tests", time.Since(began).Round(time.Second))
}
