//go:build e2e && alerts

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/testwait"
)

// TestFullOfHistory changes a large object until etcd is full of its old revisions. The agents make
// room by themselves, and the API accepts writes again. Then the same happens once more.
func TestFullOfHistory(t *testing.T) {
	c := newCluster(t, "127.0.63.0")
	large := tempFile(t, "large", strings.Repeat("x", 1000<<10))
	c.up(t, "--drop-in", tempFile(t, "drop-in.yaml", "etcd: {quota: 64Mi}\n"))
	c.waitHealthy(t)
	k := kubectl{c.kubectl, c.Kubeconfig()}
	k.must(t, "", "create", "configmap", "large", "--from-file="+large)
	changes := 0
	change := func() error {
		changes++
		out, err := k.run(t.Context(), "", "annotate", "--overwrite", "configmap", "large", fmt.Sprintf("change=%d", changes))
		if err != nil {
			return fmt.Errorf("%s: %w", out, err)
		}
		return nil
	}
	for range 2 {
		testwait.For(t, "etcd to be full", 3*time.Minute, func() error {
			for {
				if err := change(); err != nil && strings.Contains(err.Error(), "database space exceeded") {
					return nil
				} else if err != nil {
					return err
				}
			}
		})
		full := time.Now()
		testwait.For(t, "the agents to make room", 10*time.Minute, change)
		t.Logf("measure: full after %d changes, and written to again after %.0f s", changes, time.Since(full).Seconds())
		c.waitHealthy(t)
	}
}
