package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
)

// tasks turns each task into commands on its machine.
type tasks struct {
	*Config
	machines map[string]machine
	found    *findings
	lead     *leadMaster
	joins    *joins
	result   *Result

	masterToken func() ([]byte, error) // that of the current stage
}

// admit prepares the cluster for the masters that a stage adds.
func (ts *tasks) admit(ctx context.Context, s plan.Stage) error {
	ts.masterToken = sync.OnceValues(func() ([]byte, error) { return ts.newMasterToken(ctx) })
	return each(ts.Parallel, s.Share, func(name string) error {
		return fault(name, ts.machines[name].putConfig(ctx, layout.Layout{}.ConfigFile(), s.Tasks[0].Config))
	})
}

// newMasterToken returns the token with which masters meet.
func (ts *tasks) newMasterToken(ctx context.Context) ([]byte, error) {
	if !ts.found.hasCluster() {
		return []byte(pki.NewToken(time.Now().Add(24*time.Hour)) + "\n"), nil
	}
	read := func() ([]byte, error) { return ts.lead.output(ctx, "cat", ts.Cluster.Token.File) }
	if token, err := read(); err == nil && pki.TokenValid(strings.TrimSpace(string(token)), time.Now().Add(tokenTime)) == nil {
		return token, nil
	}
	if err := ts.lead.quiet().do(ctx, "token", "rotate", "--yes", "--ttl", (2 * tokenTime).String()); err != nil {
		return nil, err
	}
	return read()
}

// do carries out a task.
func (ts *tasks) do(ctx context.Context, t plan.Task) error {
	m := ts.machines[t.Machine]
	if t.Action != plan.UpgradeNode { // upgradeNode drains first
		if err := m.install(ctx, t.Packages); err != nil {
			return err
		}
	}
	switch t.Action {
	case plan.Install:
		_, err := ts.getKubelet(ctx, m, t)
		if err == nil && t.Kubernetes != "" {
			_, err = ts.download(ctx, m, t.Kubernetes)
		}
		return err
	case plan.Import:
		return m.importImages(ctx, t.Images)
	case plan.Bootstrap, plan.JoinMaster, plan.Reconfigure, plan.Restore:
		return ts.bootstrap(ctx, m, t)
	case plan.UpgradeHactl:
		args := []string{"upgrade", "apply", "--yes", "--hactl"}
		if len(t.Packages) > 0 {
			args = append(args, "--package", uploaded(t.Packages[0].File))
		}
		return m.do(ctx, append(args, ts.Flags.forUpgrade(true)...)...)
	case plan.UpgradeKubernetes:
		return ts.upgradeKubernetes(ctx, m, t)
	case plan.Finalize:
		return m.do(ctx, append([]string{"upgrade", "finalize", "--yes"}, ts.Flags.forUpgrade(false)...)...)
	case plan.JoinWorker:
		return ts.joins.joinWorker(ctx, m, t)
	case plan.UpgradeNode:
		return ts.upgradeNode(ctx, m, t)
	case plan.Remove:
		return ts.remove(ctx, m, ts.found.Machines[t.Machine])
	case plan.Forget:
		return ts.forget(ctx, t.Machine)
	case plan.AdoptPlan:
		return ts.planAdoption(ctx, m)
	case plan.AdoptCheck, plan.AdoptApply, plan.AdoptUndo, plan.AdoptCommit:
		return ts.adopt(ctx, m, t)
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

// bootstrap runs the command that makes or changes a master.
func (ts *tasks) bootstrap(ctx context.Context, m machine, t plan.Task) error {
	err := m.putConfig(ctx, stagedConfig, t.Config)
	needsToken := t.Action == plan.Bootstrap || t.Action == plan.JoinMaster
	if err == nil && needsToken {
		var token []byte
		if token, err = ts.masterToken(); err == nil {
			err = m.put(ctx, ts.Cluster.Token.File, "600", token)
		}
	}
	if err != nil {
		return err
	}
	args := slices.Concat([]string{"-f", stagedConfig, "--name", t.Machine}, ts.Flags.Preflight, ts.Flags.Bootstrap)
	if t.Config.CheckMasterCount() != nil && ts.Cluster.CheckMasterCount() == nil { // a successor joins before a master leaves
		args = append(args, "--allow-even")
	}
	if t.Action == plan.Bootstrap || t.Action == plan.Restore {
		for _, name := range ts.Without {
			args = append(args, "--without", name)
		}
	}
	switch t.Action {
	case plan.JoinMaster:
		return m.finish(ctx, append([]string{"join"}, args...)...)
	case plan.Restore:
		const key = scratch + "recovery.key"
		if err := m.put(ctx, key, "600", ts.Identity); err != nil {
			return err
		}
		return m.finish(ctx, slices.Concat([]string{"restore", "--yes", "--identity", key}, args, ts.Flags.Restore, []string{uploaded(ts.Backup.File)})...)
	default:
		return m.finish(ctx, append([]string{"bootstrap"}, args...)...)
	}
}

func (ts *tasks) upgradeKubernetes(ctx context.Context, m machine, t plan.Task) error {
	from := "/usr/libexec/hactl/kube"
	if len(t.Packages) == 0 && ts.found.Machines[t.Machine].Installed[plan.Kube] != t.Kubernetes {
		dir, err := ts.download(ctx, m, t.Kubernetes)
		if err != nil {
			return err
		}
		from = dir
	}
	return m.do(ctx, append([]string{"upgrade", "apply", "--yes", "--steps", "2", "--from", from}, ts.Flags.forUpgrade(false)...)...)
}

// drains reports whether a machine that is to leave has a node, and refuses if its pods would be lost.
func (ts *tasks) drains(ctx context.Context, name string) (bool, error) {
	node, err := ts.lead.output(ctx, ts.lead.kubectlCommand("get", "node", "--ignore-not-found", "-o", "name", "--", name)...)
	if err != nil || len(node) == 0 {
		return false, err
	}
	return true, ts.lead.quiet().do(ctx, slices.Concat([]string{"maintenance", "begin", "--dry-run", "--node-only"}, ts.Flags.Drain, []string{name})...)
}

func (ts *tasks) remove(ctx context.Context, m machine, f plan.Facts) error {
	if f.Role != plan.Spare && !f.Left && f.Unfinished != "reset" {
		args := []string{"leave", "--yes"}
		if drain, err := ts.drains(ctx, f.Name); err != nil {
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

func (ts *tasks) forget(ctx context.Context, name string) error {
	if _, err := ts.lead.call(ctx, nil, "forget_node", ts.lead.kubectl(), name); err != nil {
		return err
	}
	if s := ts.found.Status; s == nil || !slices.ContainsFunc(s.Etcd.Members, func(m status.Member) bool { return m.Name == name }) {
		return nil
	}
	return ts.lead.do(ctx, "etcd", "member", "remove", "--yes", name)
}

// adopt runs a step of hactl adopt.
func (ts *tasks) adopt(ctx context.Context, m machine, t plan.Task) error {
	args := map[plan.Action][]string{
		plan.AdoptCheck:  {"apply", "-f", stagedConfig, "--dry-run"},
		plan.AdoptApply:  {"apply", "-f", stagedConfig},
		plan.AdoptUndo:   {"undo"},
		plan.AdoptCommit: {"commit"},
	}[t.Action]
	if t.Config != nil {
		if err := m.putConfig(ctx, stagedConfig, t.Config); err != nil {
			return err
		}
	}
	return m.finish(ctx, slices.Concat([]string{"adopt"}, args, []string{"--yes"}, ts.Flags.Adopt)...)
}

// planAdoption puts the file that describes kubeadm's cluster into the result.
func (ts *tasks) planAdoption(ctx context.Context, m machine) error {
	var p struct {
		Config      string
		Differences []string
		Refusals    []struct{ Problem, Fix string }
	}
	out, err := m.hactl(ctx, "", "adopt", "plan", "-o", "json")
	if unread := json.Unmarshal(out, &p); unread != nil {
		return cmp.Or(err, unread)
	}
	var refusals []error
	for _, no := range p.Refusals {
		refusals = append(refusals, exitcode.Errorf(exitcode.Refused, "%s", plain.Text(no.Problem)).WithHint("%s", plain.Text(no.Fix)))
	}
	if len(refusals) > 0 {
		return errors.Join(refusals...)
	}
	planned, err := config.Parse("the plan", []byte(p.Config))
	if err != nil {
		return err
	}
	text, err := config.BriefWithVersion(withLogins(planned, ts.Cluster))
	for _, d := range p.Differences {
		ts.result.Notes = append(ts.result.Notes, plain.Text(d))
	}
	ts.result.Config = string(text)
	return err
}

// withLogins gives a planned cluster the name and the ssh settings of the user's file.
func withLogins(planned, file *config.Cluster) *config.Cluster {
	planned.Name, planned.SSH = file.Name, file.SSH
	for i, m := range planned.Masters {
		if j := slices.IndexFunc(file.Masters, func(own config.Master) bool { return own.Address == m.Address }); j >= 0 {
			planned.Masters[i].SSH = file.Masters[j].SSH
		}
	}
	return planned
}
