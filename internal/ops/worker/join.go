package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/kubeletconf"
	"github.com/hactl/hactl/internal/kube/cri"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Join makes this machine a node, or returns the reason why it cannot. ctx limits the waiting.
func Join(ctx context.Context, cfg Config) (*Result, error) {
	if err := cfg.useOwnMaster(ctx); err != nil {
		return nil, err
	}
	cfg.awaitRejoiner(ctx)
	r, err := newRun(cfg)
	if err == nil {
		err = r.settle()
	}
	if err == nil {
		err = r.takeKubelet(ctx)
	}
	if err != nil {
		return nil, err
	}
	if cfg.DryRun {
		return &r.result, r.plan(ctx)
	}
	unlock, err := r.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	return &r.result, r.join(ctx, steps.Step{Name: StepPreflight, Do: r.preflight}, steps.Step{Name: StepRuntime, Do: r.runtime})
}

// join runs the first steps, asks the cluster, and runs those that its answer calls for.
func (r *run) join(ctx context.Context, first ...steps.Step) error {
	if err := r.runSteps(ctx, append(first, steps.Step{Name: StepCluster, Do: r.askCluster})...); err != nil {
		return err
	}
	all := []steps.Step{{Name: StepBalancer, Do: r.balancer}}
	if r.settings != nil {
		all = append(all, steps.Step{Name: StepMachine, Do: r.prepare})
	}
	all = append(all, steps.Step{Name: StepKubelet, Do: r.startKubelet})
	if !r.cfg.NoWait {
		all = append(all, steps.Step{Name: StepReady, Do: r.ready})
	}
	if !r.cfg.NoWait && !r.registerOnly && r.settings != nil && r.settings.Complete {
		all = append(all, steps.Step{Name: StepNetwork, Do: r.prove})
	}
	return r.runSteps(ctx, all...)
}

// settle determines the node's name and settings: the current flags override those of earlier
// runs.
func (r *run) settle() error {
	if err := checkLabels(r.cfg.Labels); err != nil {
		return err
	}
	if _, err := parseTaints(r.cfg.Taints); err != nil {
		return err
	}
	if len(r.cfg.Labels) > 0 {
		r.record.Labels = r.cfg.Labels
	}
	if len(r.cfg.Taints) > 0 {
		r.record.Taints = r.cfg.Taints
	}
	if r.cfg.Socket != "" {
		r.record.Socket = r.cfg.Socket
	}
	if r.cfg.NodeIP != "" {
		if _, err := parseNodeIPs(r.cfg.NodeIP); err != nil {
			return exitcode.Errorf(exitcode.Usage, "--node-ip: %w", err).WithHint("--node-ip 10.0.0.21, or --node-ip 10.0.0.21,fd00::21")
		}
		r.record.NodeIP = strings.ReplaceAll(r.cfg.NodeIP, " ", "")
	}
	had := r.record.Node
	if m := r.cfg.master; m != nil && m.cluster.MastersAreNodes() {
		had, r.record.Configured = cmp.Or(had, strings.ToLower(m.self.Name)), true
	}
	_, err := asNode(r.cfg.Layout)
	r.unnamed, r.wasNode = r.cfg.Name == "" && had == "", err == nil && !r.record.Left
	name, err := nameOf(r.cfg.Name, had)
	if err != nil {
		return err
	}
	if r.known && !r.record.Left && name != r.record.Node {
		return exitcode.Errorf(exitcode.Refused, "this machine is node %s, and a node keeps its name", r.record.Node).
			WithHint("hactl leave; then run the same command again")
	}
	r.record.Node, r.record.Master, r.record.Left = name, r.cfg.master != nil, false
	if r.cfg.Ticket != nil {
		r.record.Cluster = r.cfg.Ticket.Cluster
	}
	r.result.Cluster, r.result.Node = r.record.Cluster, name
	r.kubelet = findKubelet(r.cfg.Layout)
	return nil
}

func (r *run) preflight(ctx context.Context) (string, error) {
	report, err := r.check(ctx)
	if err != nil {
		return "", err
	}
	return "the machine passes the checks", r.printFindings(report)
}

// printFindings prints a report's findings, and returns its error.
func (r *run) printFindings(report *preflight.Report) error {
	for _, f := range report.Findings {
		r.Say("%s %s: %s\n  try: %s", f.Level, f.Check, plain.Text(f.Problem), plain.Text(f.Fix))
	}
	return report.Err()
}

// port returns the port of the control-plane endpoint, as far as it is known before the masters are asked.
func (r *run) port() int {
	if r.cfg.master != nil {
		return r.cfg.master.cluster.FrontDoor.Port
	}
	if r.cfg.Ticket != nil && len(r.cfg.Ticket.Servers) > 0 {
		if _, port, err := net.SplitHostPort(r.cfg.Ticket.Servers[0]); err == nil {
			n, _ := strconv.Atoi(port) // 0 means any port, which is never taken
			return n
		}
	}
	if c, err := config.Load(r.cfg.Layout); err == nil {
		return c.FrontDoor.Port
	}
	return config.Default().FrontDoor.Port
}

// runtime starts the container runtime, and asks it for what the kubelet must know.
func (r *run) runtime(ctx context.Context) (string, error) {
	if _, err := systemd.StartInstalled(ctx, r.cfg.Host, systemd.ContainerRuntimes()...); err != nil {
		return "", err
	}
	about, err := r.askRuntime(ctx)
	if err != nil && r.prepares() && r.record.Socket != "" { // Docker's containerd has CRI disabled
		r.runtimeErr = err
		return "it does not serve kubelets yet", nil
	}
	return about, err
}

func (r *run) askRuntime(ctx context.Context) (string, error) {
	var err error
	if r.record.Socket == "" {
		if r.record.Socket, err = cri.Find(cri.Sockets()); err != nil {
			return "", err
		}
	}
	r.record.Socket = strings.TrimPrefix(r.record.Socket, "unix://")
	var about cri.Runtime
	watch := unitwatch.New(r.cfg.Host, r.Say)
	err = r.until(ctx, "journalctl -u containerd; then run the same command again to continue", func(ctx context.Context) (_ string, err error) {
		if about, err = cri.Ask(ctx, r.record.Socket); errors.Is(err, cri.ErrStarting) {
			return err.Error(), watch.Check(ctx, containerdUnit)
		}
		return "", err
	})
	if err != nil {
		return "", err
	}
	r.driver = about.CgroupDriver
	note := fmt.Sprintf("%s %s at %s", about.Name, about.Version, about.Socket)
	switch about.CgroupDriver {
	case "":
		return note + ", which does not report its cgroup driver", nil
	case cri.Cgroupfs:
		if r.prepares() && !r.record.Pending {
			return note, nil // the step machine may change it
		}
		return note + "; it uses the cgroupfs driver beside systemd: better set " + about.SystemdSetting() + " in its configuration", nil
	}
	return note + "; cgroup driver " + about.CgroupDriver, nil
}

// startKubelet writes the kubelet's files and starts it, or restarts it if it runs with older
// ones.
func (r *run) startKubelet(ctx context.Context) (string, error) {
	l := r.cfg.Layout
	text, err := r.kubeletText()
	if err != nil {
		return "", err
	}
	if err := r.place(kubeletConfigFile(l), text, 0o644, kubeletMark); err != nil {
		return "", err
	}
	if _, err := asNode(l); err != nil && r.cfg.Ticket != nil {
		bootstrap := append([]byte(kubeletMark+"\n"), r.cfg.Ticket.Kubeconfig(r.endpoint(), caFile(l))...)
		if err := r.place(l.Kubeconfig("bootstrap-kubelet"), bootstrap, 0o600, kubeletMark); err != nil {
			return "", err
		}
		// An existing one is useless, and would keep kubelet from creating the new one.
		if err := r.setAside(l.Kubeconfig("kubelet")); err != nil {
			return "", err
		}
		if r.settings != nil { // after a restore, kubelet would go on with certificates of the old CA
			r.restart = true
			if err := errors.Join(r.setAside(clientFile(l)), r.setAside(servingFile(l))); err != nil {
				return "", err
			}
		}
		if err := r.certifyFencer(ctx); err != nil {
			return "", err
		}
	}
	if err := r.placeDropIn(); err != nil {
		return "", err
	}
	if err := r.keepKubelet(); err != nil {
		return "", err
	}
	all := map[string][]byte{}
	if _, err := r.cfg.Host.State(ctx, kubeletUnit); errors.Is(err, units.ErrNoUnit) {
		all[kubeletUnit] = unit(r.kubelet)
	} else if err != nil {
		return "", err
	}
	if err := os.MkdirAll(l.Under("/etc/kubernetes/manifests"), 0o755); err != nil {
		return "", err
	}
	if err := r.installEnabled(ctx, all, kubeletUnit); err != nil { // also makes systemd read the drop-in
		return "", err
	}
	if err := r.repointKubelet(); err != nil {
		return "", err
	}
	note, err := r.runKubelet(ctx)
	if err == nil {
		err = r.acceptTuning(ctx)
	}
	if err != nil {
		return note, err
	}
	if err := r.restartStaleFlannel(ctx); err != nil { // pods must not hold up a repair
		r.Say("warning: if this node's address has changed, delete its pod of flannel in kube-system; hactl could not: %v", err)
	}
	if !r.record.Pending {
		return note, nil
	}
	r.record.Pending = false
	return note, r.record.write(l)
}

// repointKubelet writes the balancer's new address or port into the kubelet's kubeconfig. It first gives the kubelet's
// configuration a new time, so that the kubelet is restarted even if this run is interrupted.
func (r *run) repointKubelet() error {
	file, want := r.cfg.Layout.Kubeconfig("kubelet"), "https://"+r.endpoint()
	k, err := pki.ReadKubeconfig(file)
	if err != nil || k.Server == want {
		return nil //nolint:nilerr // the kubelet has yet to create it
	}
	if r.cfg.master == nil && !strings.HasPrefix(k.Server, "https://127.0.0.1:") {
		return nil // somebody else has chosen that server
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := os.Chtimes(kubeletConfigFile(r.cfg.Layout), time.Time{}, time.Now()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.Write(file, bytes.ReplaceAll(text, []byte(k.Server), []byte(want)), 0o600)
}

// moveKubelet makes a running kubelet use the balancer's new port.
func (r *run) moveKubelet(ctx context.Context) error {
	if err := r.repointKubelet(); err != nil {
		return err
	}
	l := r.cfg.Layout
	s, _ := r.cfg.Host.State(ctx, kubeletUnit)
	repointed := changedSince(s.Since, kubeletConfigFile(l)) && changedSince(s.Since, l.Kubeconfig("kubelet"))
	if s.Active != units.Active || !repointed {
		return nil // runKubelet starts it, or returns the error
	}
	return r.cfg.Host.Restart(ctx, kubeletUnit, false)
}

// runKubelet starts the kubelet, or restarts it if it is out of date. Its pods keep running.
func (r *run) runKubelet(ctx context.Context) (string, error) {
	l := r.cfg.Layout
	s, err := r.cfg.Host.State(ctx, kubeletUnit)
	if err != nil {
		return "", err
	}
	program, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", s.MainPID)) // empty without a process
	switch {
	case s.Active == units.Inactive:
	case changedSince(s.Since, kubeletConfigFile(l), dropInFile(l), l.Kubeconfig("bootstrap-kubelet")):
		return "restarted: its configuration changed", r.cfg.Host.Restart(ctx, kubeletUnit, false)
	case r.restart, r.settings != nil && !r.nested && strings.HasSuffix(program, " (deleted)"): // bootstrap upgrades no kubelet
		return r.kubelet + " " + r.version + " is restarted", r.cfg.Host.Restart(ctx, kubeletUnit, false)
	}
	return r.kubelet + " " + r.version + " runs", r.cfg.Host.Start(ctx, kubeletUnit)
}

// kubeletFlags returns the flags that come from cluster.yaml and --node-ip.
func (r *run) kubeletFlags() (flags []string) {
	if r.addresses != "" {
		flags = append(flags, "--node-ip="+r.addresses)
	}
	if r.settings != nil && r.settings.Cloud {
		flags = append(flags, "--cloud-provider="+config.CloudExternal)
	}
	if r.named.Name != "" {
		flags = append(flags, "--node-labels="+joining.NewLabel+"=true") // kubelet merges it with an earlier one
	}
	return flags
}

func (r *run) kubeletText() ([]byte, error) {
	own, err := readOwn(r.cfg.Layout)
	if err != nil {
		return nil, err
	}
	own = kubeletconf.Merge(r.tuning().Kubelet, own)
	m := machine{socket: r.record.Socket, driver: r.driver, resolv: resolvConf(r.cfg.Layout), derived: r.settings.KubeletFields()}
	taints, err := parseTaints(slices.Concat(r.named.Taints, r.record.Taints))
	if err != nil {
		return nil, err
	}
	for _, t := range taints { // the API refuses a node with the same one twice
		if !slices.ContainsFunc(m.taints, func(have taint) bool { return have.Key == t.Key && have.Effect == t.Effect }) {
			m.taints = append(m.taints, t)
		}
	}
	if r.settings != nil && r.cfg.master != nil {
		m.reserved = reservation()
	}
	// The kubelet would stop a control plane of static pods before hactl has handed over its work.
	if staticPods := r.cfg.master != nil && r.cfg.master.cluster.StaticPods(); r.settings != nil && !staticPods {
		m.grace = r.settings.ShutdownGrace
	}
	warn := func(where string, all []string) {
		for _, what := range all {
			r.Say("warning: %s: %s", where, plain.Text(what))
		}
	}
	text, _ := os.ReadFile(OwnSettings(r.cfg.Layout)) // readOwn has read it, too
	cluster, _ := decodeSettings(r.base)              // kubeletConfiguration returns the error
	warn("the ConfigMap "+joining.KubeletConfig, ignoredSettings(r.base))
	warn(OwnSettings(r.cfg.Layout), ignoredSettings(text))
	warn("the kubelet's settings", lostProtections(kubeletconf.Merge(cluster, own)))
	warn("the kubelet's settings", append(overridden(cluster, m, own), kubeletconf.LostThresholds(kubeletconf.Merge(cluster, own))...))
	return kubeletConfiguration(r.base, m, own)
}

// changedSince reports whether one of the files is newer than since.
func changedSince(since time.Time, files ...string) bool {
	return slices.ContainsFunc(files, func(file string) bool {
		fi, err := os.Stat(file)
		return err == nil && fi.ModTime().After(since)
	})
}

// setAside renames a file that is in the way, and says so.
func (r *run) setAside(path string) error {
	if _, err := os.Lstat(path); err != nil {
		return nil //nolint:nilerr // there is none
	}
	aside := asideOf(path)
	r.Say("%s is no longer used, and was renamed to %s", path, aside)
	return os.Rename(path, aside)
}

// plan says what Join would do.
func (r *run) plan(ctx context.Context) error {
	note := func(step, format string, args ...any) {
		text := fmt.Sprintf(format, args...)
		r.result.Steps = append(r.result.Steps, steps.Result{Name: step, Note: text})
		fmt.Fprintf(r.cfg.Progress, "%s: %s\n", step, text)
	}
	if _, err := r.preflight(ctx); err != nil {
		return err
	}
	note(StepPreflight, "the machine passes the checks; it would be node %s", r.record.Node)
	if about, err := r.askRuntime(ctx); err != nil {
		note(StepRuntime, "enable and start the container runtime; now %v", err)
	} else {
		note(StepRuntime, "%s", about)
	}
	about, err := r.askCluster(ctx)
	if err != nil {
		return err
	}
	note(StepCluster, "%s", about)
	if r.cfg.master == nil {
		note(StepBalancer, "write %s and %s; start a balancer at %s", r.cfg.Layout.ConfigFile(), caFile(r.cfg.Layout), r.endpoint())
	}
	if r.settings != nil && r.settings.Service.IsValid() {
		note(StepBalancer, "lead pods' connections to %s through the balancer, with an interface and an nftables table named %s", r.settings.Service, podsName)
	}
	if r.settings != nil && r.settings.FilterVXLAN {
		note(StepBalancer, "take VXLAN only from the cluster's nodes, with an nftables table named hactl-vxlan")
	}
	if r.settings != nil {
		keys := append(sysctlKeys(r.cfg.Layout, r.kernelNeeds(), r.record.Kernel), slices.Sorted(maps.Keys(r.tuning().Sysctls))...)
		note(StepMachine, "set %s, now and at every boot", strings.Join(keys, ", "))
		if edit, err := r.planRuntime(); err != nil {
			return err
		} else if edit != nil && len(edit.Changes) > 0 {
			note(StepMachine, "containerd: %s", strings.Join(edit.Changes, "; "))
		}
	}
	text, err := r.kubeletText()
	if err != nil {
		return err
	}
	note(StepKubelet, "write %s and %s; enable and start kubelet %s\n%s",
		kubeletConfigFile(r.cfg.Layout), dropInFile(r.cfg.Layout), r.version, strings.TrimSpace(string(text)))
	return nil
}
