package kubeadm

import (
	"context"
	"fmt"
	"strings"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
)

const cniFile = "/etc/cni/net.d/10-lab.conflist"

// connectPods installs a pod network: each node has the range that the controller manager gave it, and routes
// to the others'.
func (c *Cluster) connectPods(ctx context.Context, nodes []string) error {
	ranges := map[*hosts.Host]string{}
	for _, name := range nodes {
		const script = `$0 wait "node/$1" --for=create >&2; $0 wait "node/$1" --for='jsonpath={.spec.podCIDR}' --timeout=2m >&2; $0 get "node/$1" -o 'jsonpath={.spec.podCIDR}'`
		out, err := c.Exec(ctx, c.Masters[0], "sh", "-ec", script, hostcluster.Kubectl+" --kubeconfig=/etc/kubernetes/admin.conf", c.NodeName(name))
		if err != nil {
			return err
		}
		h, err := c.Named(name)
		if err != nil {
			return err
		}
		ranges[h] = out
	}
	return c.Each(nodes, func(h *hosts.Host) error {
		script := []string{"echo 1 >/proc/sys/net/ipv4/ip_forward"}
		var own string
		for other, pods := range ranges {
			if other.Name() == h.Name() {
				own = pods
			} else {
				script = append(script, fmt.Sprintf("ip route replace %s via %s", pods, other.Address()))
			}
		}
		if _, err := h.Exec(ctx, "sh", "-ec", strings.Join(script, "\n")); err != nil {
			return err
		}
		return h.WriteFile(ctx, cniFile, fmt.Appendf(nil, cniConfig, own), 0o644)
	})
}

const cniConfig = `{
  "cniVersion": "0.4.0",
  "name": "routed",
  "plugins": [{"type": "ptp", "ipam": {"type": "host-local", "ranges": [[{"subnet": %q}]], "routes": [{"dst": "0.0.0.0/0"}]}}]
}
`
