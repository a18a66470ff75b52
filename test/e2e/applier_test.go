//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/testwait"
)

// applySecret makes an add-on of one Secret, with a command on that master, and waits until it is ready.
func (c *cluster) applySecret(t *testing.T, master, addon, secret string) {
	t.Helper()
	text := fmt.Sprintf("apiVersion: v1\nkind: Secret\nmetadata: {name: %s}\nstringData: {word: kept}\n", secret)
	c.must(t, "addon", "apply", addon, tempFile(t, "secret.yaml", text), "--yes", "--root", c.root(master))
}

// appliers kills the agent that applies the add-ons. Its lease expires, and the next holder prunes what it
// has created.
func (c *cluster) appliers(t *testing.T) {
	etcd, k := c.etcd(t), kubectl{c.kubectl, c.Kubeconfig()}
	holder := func() string {
		resp, err := etcd.Get(t.Context(), layout.KeyAddonsLease+"term")
		var term struct {
			Holder string
			Ended  any
		}
		if err != nil || len(resp.Kvs) == 0 || json.Unmarshal(resp.Kvs[0].Value, &term) != nil {
			t.Fatalf("the lease: %v, %v", resp, err)
		}
		if term.Ended != nil {
			return ""
		}
		return term.Holder
	}
	secrets := func(want string) {
		t.Helper()
		k.eventually(t, want, "", "get", "secrets", "-l", "hactl.dev/addon=fenced", "-o", "jsonpath=[{.items[*].metadata.name}]")
	}
	if resp, err := etcd.Get(t.Context(), layout.KeyAddons, clientv3.WithPrefix(), clientv3.WithKeysOnly()); err != nil || len(resp.Kvs) > 0 {
		t.Fatalf("a cluster without add-ons has keys for them: %v, %v", resp, err)
	}

	c.applySecret(t, "m1", "fenced", "first")
	first := holder()
	other := slices.DeleteFunc(c.masters(t), func(m string) bool { return m == first })[0]
	c.must(t, "dev", "kill", first, "hactl-agent")
	c.applySecret(t, other, "fenced", "second")
	secrets("[second]")
	c.waitHealthy(t)

	c.must(t, "addon", "rm", "fenced", "--yes", "--root", c.root(first))
	secrets("[]")
	testwait.For(t, "the lease to end with the last add-on", time.Minute, func() error {
		if now := holder(); now != "" {
			return fmt.Errorf("%s has it", now)
		}
		return nil
	})
}
