package apply

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/status"
)

// do carries out a task.
func (r *run) do(ctx context.Context, t plan.Task) error {
	m := r.machines[t.Machine]
	if t.Action != plan.UpgradeNode { // which drains first
		if err := m.install(ctx, t.Packages); err != nil {
			return err
		}
	}
	switch t.Action {
	case plan.Install:
		_, err := r.getKubelet(ctx, m, t)
		if err == nil && t.Kubernetes != "" {
			_, err = r.download(ctx, m, t.Kubernetes)
		}
		return err
	case plan.Import:
		return m.importImages(ctx, t.Images)
	case plan.Bootstrap, plan.JoinMaster, plan.Reconfigure, plan.Restore:
		return r.bootstrap(ctx, m, t)
	case plan.UpgradeHactl:
		args := []string{"upgrade", "apply", "--yes", "--hactl"}
		if len(t.Packages) > 0 {
			args = append(args, "--package", uploaded(t.Packages[0].File))
		}
		return m.do(ctx, append(args, r.upgradeFlags(true)...)...)
	case plan.UpgradeKubernetes:
		return r.upgradeKubernetes(ctx, m, t)
	case plan.Finalize:
		return m.do(ctx, append([]string{"upgrade", "finalize", "--yes"}, r.upgradeFlags(false)...)...)
	case plan.JoinWorker:
		return r.joinWorker(ctx, m, t)
	case plan.UpgradeNode:
		return r.upgradeNode(ctx, m, t)
	case plan.Remove:
		return r.remove(ctx, m, r.input.Machines[t.Machine])
	case plan.Forget:
		return r.forget(ctx, t.Machine)
	case plan.AdoptPlan:
		return r.planAdoption(ctx, m)
	case plan.AdoptCheck, plan.AdoptApply, plan.AdoptUndo, plan.AdoptCommit:
		return r.adopt(ctx, m, t)
	}
	return fmt.Errorf("unknown action %s", t.Action)
}

func (m machine) importImages(ctx context.Context, archives []plan.File) error {
	for _, f := range archives {
		if err := m.host.Run(ctx, remote.Command{Args: shell("import", uploaded(f), f.SHA256), Stderr: m.progress}); err != nil {
			return err
		}
	}
	return nil
}

// bootstrap runs the command that makes a master, or changes one.
func (r *run) bootstrap(ctx context.Context, m machine, t plan.Task) error {
	err := m.putConfig(ctx, stagedConfig, t.Config)
	if err == nil && (t.Action == plan.Bootstrap || t.Action == plan.JoinMaster) {
		var token []byte
		if token, err = r.masterToken(); err == nil {
			err = m.put(ctx, r.Cluster.Token.File, "600", token)
		}
	}
	if err != nil {
		return err
	}
	args := slices.Concat([]string{"-f", stagedConfig, "--name", t.Machine}, r.Flags.Preflight, r.Flags.Bootstrap)
	if t.Config.CheckMasterCount() != nil && r.Cluster.CheckMasterCount() == nil { // a successor joins before a master leaves
		args = append(args, "--allow-even")
	}
	if t.Action == plan.Bootstrap || t.Action == plan.Restore {
		for _, name := range r.Without {
			args = append(args, "--without", name)
		}
	}
	switch t.Action {
	case plan.JoinMaster:
		return m.finish(ctx, append([]string{"join"}, args...)...)
	case plan.Restore:
		const key = scratch + "recovery.key"
		if err := m.put(ctx, key, "600", r.Identity); err != nil {
			return err
		}
		return m.finish(ctx, slices.Concat([]string{"restore", "--yes", "--identity", key}, args, r.Flags.Restore, []string{uploaded(r.Backup.File)})...)
	default:
		return m.finish(ctx, append([]string{"bootstrap"}, args...)...)
	}
}

// upgradeFlags leaves out the checks that only the other kind of upgrade has.
func (r *run) upgradeFlags(ofHactl bool) []string {
	args := slices.Clone(r.Flags.Upgrade)
	for _, name := range r.Flags.Ignore {
		among := func(names ...string) bool { return slices.Contains(names, strings.ToLower(name)) }
		if among("all", "agents", "cluster", "backup") || among("etcd", "package") == ofHactl {
			args = append(args, "--ignore", name)
		}
	}
	return args
}

func (r *run) upgradeKubernetes(ctx context.Context, m machine, t plan.Task) error {
	from := "/usr/libexec/hactl/kube"
	if len(t.Packages) == 0 && r.input.Machines[t.Machine].Installed[plan.Kube] != t.Kubernetes {
		dir, err := r.download(ctx, m, t.Kubernetes)
		if err != nil {
			return err
		}
		from = dir
	}
	return m.do(ctx, append([]string{"upgrade", "apply", "--yes", "--steps", "2", "--from", from}, r.upgradeFlags(false)...)...)
}

func (r *run) kubectl() string { return path.Join(r.Cluster.Kubernetes.BinDir, "kubectl") }

// kubectlCommand returns the command line of a master's kubectl, as the administrator.
func (r *run) kubectlCommand(args ...string) []string {
	return append([]string{"env", "NO_PROXY=*", r.kubectl(), "--kubeconfig", layout.Layout{}.Kubeconfig("admin"), "--request-timeout=30s"}, args...)
}

// drains reports whether a machine that is to leave has a node, and refuses if its pods would be lost.
func (r *run) drains(ctx context.Context, name string) (bool, error) {
	node, err := r.lead().output(ctx, r.kubectlCommand("get", "node", "--ignore-not-found", "-o", "name", "--", name)...)
	if err != nil || len(node) == 0 {
		return false, err
	}
	return true, r.lead().quiet().do(ctx, slices.Concat([]string{"maintenance", "begin", "--dry-run", "--node-only"}, r.Flags.Drain, []string{name})...)
}

func (r *run) remove(ctx context.Context, m machine, f plan.Facts) error {
	if f.Role != plan.Spare && !f.Left && f.Unfinished != "reset" {
		args := []string{"leave", "--yes"}
		if drain, err := r.drains(ctx, f.Name); err != nil {
			return err
		} else if drain {
			args = append(args, "--drain")
		}
		if err := m.finish(ctx, args...); err != nil {
			return err
		}
	}
	return m.do(ctx, "reset", "--yes")
}

func (r *run) forget(ctx context.Context, name string) error {
	if _, err := r.lead().call(ctx, nil, "forget_node", r.kubectl(), name); err != nil {
		return err
	}
	if s := r.input.Status; s == nil || !slices.ContainsFunc(s.Etcd.Members, func(m status.Member) bool { return m.Name == name }) {
		return nil
	}
	return r.lead().do(ctx, "etcd", "member", "remove", "--yes", name)
}
