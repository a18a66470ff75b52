package plan

import (
	"context"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/pki"
)

// Rollback returns what speaks against going back to a version of Kubernetes. Errors of the checks
// named in ignore become warnings.
func Rollback(ctx context.Context, l layout.Layout, to string, ignore []string) finding.List {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	var found []Node
	admin, err := pki.ReadKubeconfig(l.Kubeconfig("admin"))
	if err == nil {
		err = ask(admin, func(c *apiclient.Client) (err error) { found, err = nodes(ctx, c); return err })
	}
	return judgeRollback(found, err, to, ignore)
}

// judgeRollback only warns if the nodes are unknown: a broken API is the usual reason for a rollback.
func judgeRollback(nodes []Node, nodesErr error, to string, ignore []string) finding.List {
	v := verdict{Check: CheckKubelets}
	if nodesErr != nil {
		v.Add(Warning, "kubectl get nodes, afterwards", "could not check whether a kubelet is newer than %s: %v", to, nodesErr)
	}
	judgeSkew(nodes, to, &v)
	return finding.NewList(v.Findings, ignore)
}
