package kubetasks

import (
	"context"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/kube/serving"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

// kubeletPKI is where a kubelet stores its certificates.
const kubeletPKI = "/var/lib/kubelet/pki"

// Approver approves kubelets' serving certificates. Every master does that; none leads.
type Approver struct {
	part.Env
	Troubles *Troubles
}

// Run approves until ctx ends.
func (a Approver) Run(ctx context.Context) error {
	l := a.Layout
	var cloud map[string]netip.Addr
	if a.Cluster.HasCloud() {
		cloud = map[string]netip.Addr{}
		for _, m := range a.Cluster.Machines() {
			cloud[strings.ToLower(m.Name)], _ = netip.ParseAddr(m.Address) // the file is valid
		}
	}
	return serving.New(serving.Config{
		Kubeconfig: l.Kubeconfig("super-admin"), APIServer: filepath.Join(l.PKI(), "apiserver.crt"),
		Services: a.Cluster.Kubernetes.ServiceRanges(), Pods: a.Cluster.Kubernetes.PodRanges(), Kubelet: l.Under(kubeletPKI), Cloud: cloud,
		Approved: func(node, request string) {
			a.Record(event.Event{
				Source: event.SourceCertificates, Unit: "node/" + node, Action: "approve", Reason: "serving certificate", Detail: request, Result: "ok",
			})
		},
		Trouble: func(err error) { a.Troubles.set("kubelets", status.CodeServingCertificates, err) },
		Logger:  a.Logger,
	}).Run(ctx)
}
