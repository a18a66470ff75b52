package plan

import (
	"context"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/pki"
)

// Rollback returns what speaks against undoing an upgrade of Kubernetes. Errors of the checks
// named in ignore become warnings.
func Rollback(ctx context.Context, l layout.Layout, r upgrade.Record, ignore []string) finding.List {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	var found []Node
	admin, err := pki.ReadKubeconfig(l.Kubeconfig("admin"))
	if err == nil {
		err = ask(admin, func(c *apiclient.Client) (err error) { found, err = nodes(ctx, c); return err })
	}
	return append(judgeRollbackData(r, config.ReadEmulation(l), ignore), judgeRollback(found, err, r.From, ignore)...)
}

// RollbackHactl returns what speaks against undoing an upgrade of hactl while the named pods are held (package podhold).
func RollbackHactl(held, ignore []string) finding.List {
	v := verdict{Check: CheckCluster}
	if len(held) > 0 {
		v.Add(Error, "wait until they are released; after a minute, hactl status says what they wait for",
			"pods such as %s are held since a restore or a recovery, and releases before 0.6.0 would never let them start", held[0])
	}
	return finding.NewList(v.Findings, ignore)
}

// judgeRollbackData checks that the old version can read the data. now is this master's emulation, which a
// restore may have ended.
func judgeRollbackData(r upgrade.Record, now config.Emulation, ignore []string) finding.List {
	const problem, fix = "%s, and Kubernetes does not promise that %s reads everything that %s wrote", "restore a backup from before that, with the old version"
	v := verdict{Check: CheckEmulation}
	switch {
	case upgrade.Minor(r.From) >= upgrade.Minor(r.To):
	case r.Emulates == "":
		v.Add(Warning, fix, problem, "the upgrade took one step", r.From, r.To)
	case r.Kind() == upgrade.KindFinalization, !r.UnderWay() && now.Version() == "":
		v.Add(Error, fix, problem, "the upgrade was finalized", r.From, r.To)
	}
	return finding.NewList(v.Findings, ignore)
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
