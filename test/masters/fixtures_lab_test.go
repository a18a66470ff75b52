//go:build lab

package masters

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/whole"
)

func TestMain(m *testing.M) { hostcluster.Main(m) }

var three = []string{"m1", "m2", "m3"}

const noNodes = `mastersAsNodes: none
addons: {network: {enabled: false}, kube-proxy: {enabled: false}, dns: {enabled: false}, metrics: {enabled: false}}
`

// controlPlane is three masters that are no nodes. The hosts m4 and m5 have only its cluster.yaml and token.
var controlPlane = hostcluster.Fixture[*masters]{
	Boot: func(t *testing.T, disks string) *masters { return boot(t, hosts.Config{Hosts: 5, Disks: disks}) },
	Create: func(m *masters, t *testing.T) {
		m.apply(t, "", three...)
		m.awaitEvent(t, "m1", "the first test restore, which each copy would repeat", time.Time{}, "backup", func(e event.Event) bool { return e.Action == "rehearse" })
	},
	Await: func(m *masters, t *testing.T) { m.healthy(t, three...) },
}

// shared returns the running controlPlane. The test must have no parallel subtests: while it waits for them, go
// would start the next one.
func shared(t *testing.T) *masters {
	t.Helper()
	t.Parallel() // after all other tests, which would end it
	return controlPlane.Share(t)
}

// nodes is the default cluster, whose three masters are nodes and run the add-ons. Its CA is a company's
// intermediate one, and w1 can join it. Its tests are in the files nodes_*, so they follow each other.
var nodes = hostcluster.Fixture[*masters]{
	Boot: func(t *testing.T, disks string) *masters {
		return bootNodes(t, whole.Options{Workers: 1, Lab: hosts.Config{Disks: disks}})
	},
	Create: func(m *masters, t *testing.T) {
		must.Do(t, m.Host(1).CopyTo(t.Context(), companyCA(t), "/root/company"))
		m.shell(t, "m1", "cd /root/company && install -D -m 0644 ca.crt /etc/kubernetes/pki/ca.crt && install -m 0600 ca.key /etc/kubernetes/pki/ca.key")
		m.apply(t, "", three...)
	},
	Await: (*masters).addonsReady,
}

// up boots n hosts without a kubelet, for a test about creation, or with settings that no other test has.
func up(t *testing.T, n int) *masters {
	t.Helper()
	return upWith(t, hosts.Config{Hosts: n})
}

// upWith is like up, but with the caller's configuration of the lab.
func upWith(t *testing.T, cfg hosts.Config) *masters {
	t.Helper()
	m := boot(t, cfg)
	t.Cleanup(func() { hostcluster.End(t, m) })
	return m
}

// upNodes is like up, with hosts that can be nodes.
func upNodes(t *testing.T, o whole.Options) *masters {
	t.Helper()
	m := bootNodes(t, o)
	t.Cleanup(func() { hostcluster.End(t, m) })
	return m
}

// boot boots hosts with hactl, Kubernetes' control plane and the same token. The caller ends them.
func boot(t *testing.T, cfg hosts.Config) *masters {
	t.Helper()
	if cfg.Packages == nil {
		cfg.Packages = []string{"nftables", "openssl", "strace"}
	}
	cfg.Routed = true
	c := must.Get(hostcluster.Up(t.Context(), filepath.Join("..", "..", "bin"), cfg))(t)
	if cfg.Disks == "" {
		must.Do(t, c.GiveToken(t.Context(), 24*time.Hour, c.Names()...))
	}
	return &masters{Cluster: c}
}

func bootNodes(t *testing.T, o whole.Options) *masters {
	t.Helper()
	c := must.Get(whole.Prepare(t.Context(), o))(t)
	return &masters{Cluster: c.Cluster, whole: c}
}

// apply creates or changes the cluster of the named masters, with more sections in cluster.yaml.
func (m *masters) apply(t *testing.T, more string, names ...string) {
	t.Helper()
	m.configureAt(t, nil, more, names...)
	m.bootstrap(t, names)
	m.healthy(t, names...)
}

// Diagnosis returns the last messages of all units on all hosts.
func (m *masters) Diagnosis(ctx context.Context) (all string) {
	for _, h := range m.Hosts() {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		out, err := h.Exec(ctx, "sh", "-c", "systemctl list-units --no-pager --no-legend 'hactl*' 'kube*' 'podmaster*'; cat /var/lib/hactl/bootstrap.json; "+
			"journalctl --no-pager -o short-precise -n 100 -u 'hactl*'; journalctl --no-pager -o short-precise -n 40 -u 'kube*' -u 'podmaster*' -u containerd")
		cancel()
		all += fmt.Sprintf("=== %s (%v)\n%s", h.Name(), err, out)
	}
	return all
}
