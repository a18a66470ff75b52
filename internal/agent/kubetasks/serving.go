package kubetasks

import (
	"path/filepath"

	"github.com/hactl/hactl/internal/kube/serving"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

// kubeletPKI is where a kubelet stores its certificates.
const kubeletPKI = "/var/lib/kubelet/pki"

// newApprover approves kubelets' serving certificates. Every master does that; none leads.
func (a *Agent) newApprover() *serving.Approver {
	l := a.cfg.Layout
	return serving.New(serving.Config{
		Kubeconfig: l.Kubeconfig("super-admin"), APIServer: filepath.Join(l.PKI(), "apiserver.crt"),
		Services: a.cfg.Cluster.Kubernetes.ServiceCIDR, Pods: a.cfg.Cluster.Kubernetes.ClusterCIDR, Kubelet: l.Under(kubeletPKI),
		Approved: func(node, request string) {
			a.events.Record(event.Event{
				Source: sourceCertificates, Unit: "node/" + node, Action: "approve", Reason: "serving certificate", Detail: request, Result: "ok",
			})
		},
		Trouble: func(err error) { a.troubles.set("kubelets", status.CodeServingCertificates, err) },
		Logger:  a.cfg.Logger,
	})
}
