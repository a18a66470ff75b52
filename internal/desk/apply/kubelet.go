package apply

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/desk/roster"
)

// download runs hactl kube get on a machine, and returns where the binaries are.
func (ts *tasks) download(ctx context.Context, m machine, args ...string) (string, error) {
	get := []string{"kube", "get", "--yes"}
	if strings.Contains(ts.Flags.ReleaseURL, "@") {
		return "", exitcode.Errorf(exitcode.Usage, "--kube-release-url has a login, which would be in the machines' process lists and logs").
			WithHint("a mirror without a login, or packages of that version (docs/apply.md#upgrade)")
	}
	if ts.Flags.ReleaseURL != "" {
		get = append(get, "--from="+ts.Flags.ReleaseURL)
	}
	out, err := m.hactl(ctx, "", append(get, args...)...)
	return strings.TrimSpace(string(out)), err
}

// getKubelet downloads a task's kubelet, if necessary. It returns the arguments with which hactl join switches to that kubelet.
func (ts *tasks) getKubelet(ctx context.Context, m machine, t plan.Task) (switchTo []string, err error) {
	if t.Kubelet == "" {
		return nil, nil
	}
	help, err := m.quiet().hactl(ctx, "", "kube", "get", "--help")
	if err != nil {
		return nil, err
	}
	if !bytes.Contains(help, []byte("--kubelet")) { // the plan cannot see into a package
		m.say("warning: its hactl is too old to download kubelet %s", t.Kubelet)
		return nil, nil
	}
	switchTo = []string{"--kubelet", t.Kubelet}
	if !t.Download && t.Action == plan.UpgradeNode {
		return switchTo, nil
	}
	if _, err := ts.download(ctx, m, switchTo...); err != nil {
		return nil, exitcode.Errorf(exitcode.Of(err), "%w", err).
			WithHint("the same command again; without Internet access: --kube-release-url, packages of %s (docs/apply.md#upgrade), or --keep-kubelets",
				t.Kubelet)
	}
	return switchTo, nil
}

// upgradeNode leaves the node in maintenance after a failure, which is how the next run finds the node. It downloads first, so
// that no node is drained for a kubelet that cannot be had.
func (ts *tasks) upgradeNode(ctx context.Context, m machine, t plan.Task) error {
	packages := t.Packages
	if len(packages) > 0 && packages[0].Name == plan.Hactl && t.Kubelet != "" { // pods do not notice a new hactl
		if err := m.install(ctx, packages[:1]); err != nil {
			return err
		}
		packages = packages[1:]
	}
	switchTo, err := ts.getKubelet(ctx, m, t)
	if err != nil {
		return err
	}
	askQuietly := func(ctx context.Context, args ...string) {
		c := remote.Command{Args: append([]string{"maintenance"}, args...), Urgent: true}
		_, _ = remote.Hactl(ctx, ts.lead.host, c) // an older hactl cannot renew, and lets nothing lapse
	}
	return roster.Attend(ctx, t.Machine, askQuietly, func() error {
		begin := []string{"maintenance", "begin", "--yes", "--node-only", "--reason", plan.Reason}
		begin = slices.Concat(begin, ts.Flags.Drain, ts.Flags.Maintenance, []string{t.Machine})
		if _, err := remote.Hactl(ctx, ts.lead.host, remote.Command{Args: begin, Lease: commandLease, Stderr: m.progress}, roster.LapseEnv); err != nil {
			return err
		}
		if err := m.install(ctx, packages); err != nil {
			return err
		}
		if _, err := m.output(ctx, "systemctl", "try-restart", "kubelet"); err != nil {
			return err
		}
		if err := m.do(ctx, slices.Concat([]string{"join", "--worker"}, switchTo, ts.joinFlags(t.Machine))...); err != nil {
			return err
		}
		end := slices.Concat([]string{"maintenance", "end", "--yes"}, ts.Flags.Maintenance, []string{t.Machine})
		_, err := remote.Hactl(ctx, ts.lead.host, remote.Command{Args: end, Outlives: true, Stderr: m.progress}) // no Scratch: several run at once
		return err
	})
}
