package kube

import "fmt"

// egressConfig returns the EgressSelectorConfiguration that sends the API server's connections to
// kubelets, Services and pods to the master's proxy; nil if there is none. Those to etcd, to issuers and
// to webhooks that are named by a URL stay direct.
func (h host) egressConfig() []byte {
	if !h.cluster.Tunnels() {
		return nil
	}
	return fmt.Appendf(nil, `# The way to Services and pods; made by hactl.
apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
- name: cluster
  connection:
    proxyProtocol: HTTPConnect
    transport:
      uds:
        udsName: %q
`, h.EgressSocket())
}
