package addon

import (
	"context"
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

func TestKubeadmsNodesKeepTheirWayToTheAPI(t *testing.T) {
	const (
		kubeadms = "clusters:\n- cluster:\n    server: https://10.0.0.10:6443\n"
		patch    = `, addons: {kube-proxy: {patches: [{target: {kind: DaemonSet, name: kube-proxy}, patch:
  'spec: {template: {spec: {containers: [{name: kube-proxy, env: [{name: KUBERNETES_SERVICE_HOST, value: 10.0.0.10}]}]}}}'}]}}`
	)
	for name, c := range map[string]struct {
		addon, more, kubeconfig string
		err                     error
		code                    int
	}{
		"kube-proxy":          {addon: config.AddonKubeProxy, kubeconfig: kubeadms, code: exitcode.Refused},
		"the network":         {addon: config.AddonNetwork, kubeconfig: kubeadms, code: exitcode.Refused},
		"no answer":           {addon: config.AddonKubeProxy, err: errors.New("no answer"), code: exitcode.Failed},
		"with the patch":      {addon: config.AddonKubeProxy, kubeconfig: kubeadms, more: patch},
		"DNS":                 {addon: config.AddonDNS, kubeconfig: kubeadms},
		"not kubeadm's":       {addon: config.AddonKubeProxy},
		"nodes with balancer": {addon: config.AddonKubeProxy, kubeconfig: "server: https://127.0.0.1:6443"},
	} {
		cluster := must.Get(config.Parse("cluster.yaml", []byte("{apiVersion: hactl/v1, kind: Cluster, name: a, masters: [{name: m1, address: 192.0.2.1}]"+c.more+"}")))(t)
		objects := must.Get(builtin.Render(c.addon, cluster))(t)
		s := session{kubeadmsProxy: func(context.Context, layout.Layout) (string, error) { return c.kubeconfig, c.err }}
		if err := s.checkBalancers(t.Context(), objects); exitcode.Of(err) != c.code {
			t.Errorf("%s: %v, want exit code %d", name, err, c.code)
		}
	}
}
