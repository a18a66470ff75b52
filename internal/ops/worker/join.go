package worker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/cri"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Join makes this machine a node, or returns the reason why it cannot. ctx limits the waiting.
func Join(ctx context.Context, cfg Config) (*Result, error) {
	if err := cfg.useOwnMaster(ctx); err != nil {
		return nil, err
	}
	r, err := newRun(cfg)
	if err == nil {
		err = r.settle()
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
	all := []steps.Step{
		{Name: StepPreflight, Do: r.preflight},
		{Name: StepRuntime, Do: r.runtime},
		{Name: StepCluster, Do: r.askCluster},
		{Name: StepBalancer, Do: r.balancer},
		{Name: StepKubelet, Do: r.startKubelet},
	}
	if !cfg.NoWait {
		all = append(all, steps.Step{Name: StepReady, Do: r.ready})
	}
	return &r.result, r.take(ctx, all...)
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
	name, err := nameOf(r.cfg.Name, r.record.Node)
	if err != nil {
		return err
	}
	if r.known && !r.record.Left && name != r.record.Node {
		return exitcode.Errorf(exitcode.Refused, "this machine is node %s, and a node keeps its name", r.record.Node).WithHint("hactl leave; then run the same command again")
	}
	r.record.Node, r.record.Master, r.record.Left = name, r.cfg.endpoint != "", false
	if r.cfg.Ticket != nil {
		r.record.Cluster = r.cfg.Ticket.Cluster
	}
	r.result.Cluster, r.result.Node = r.record.Cluster, name
	r.kubelet = preflight.FindKubelet()
	return nil
}

func (r *run) preflight(ctx context.Context) (string, error) {
	report, err := r.check(ctx)
	if err != nil {
		return "", err
	}
	for _, f := range report.Findings {
		r.Say("%s %s: %s\n  try: %s", f.Level, f.Check, plain.Text(f.Problem), plain.Text(f.Fix))
	}
	return "the machine passes the checks", report.Err()
}

// port returns the port of the control-plane endpoint, as far as it is known before the masters are asked.
func (r *run) port() int {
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
	return r.askRuntime(ctx)
}

func (r *run) askRuntime(ctx context.Context) (string, error) {
	var err error
	if r.record.Socket == "" {
		if r.record.Socket, err = cri.Find(cri.Sockets()); err != nil {
			return "", err
		}
	}
	r.record.Socket = strings.TrimPrefix(r.record.Socket, "unix://")
	about, err := cri.Ask(ctx, r.record.Socket)
	if err != nil {
		return "", err
	}
	r.driver = about.CgroupDriver
	note := fmt.Sprintf("%s %s at %s", about.Name, about.Version, about.Socket)
	switch about.CgroupDriver {
	case "":
		return note + ", which does not report its cgroup driver", nil
	case cri.Cgroupfs:
		return note + "; it uses the cgroupfs driver beside systemd: better set " + about.SystemdSetting() + " in its configuration", nil
	}
	return note + "; cgroup driver " + about.CgroupDriver, nil
}

// Units that keep a worker's list of masters up to date, and every node's certificates.
const (
	follower     = "hactl-config"
	followEvery  = time.Minute
	balancerName = "hactl-lb"
)

// endpoint returns the address of this machine's control-plane endpoint.
func (r *run) endpoint() string {
	if r.cfg.endpoint != "" {
		return r.cfg.endpoint
	}
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(r.cluster.FrontDoor.Port))
}

// balancer writes the list of masters, and starts a balancer in front of them.
func (r *run) balancer(ctx context.Context) (string, error) {
	l := r.cfg.Layout
	if r.cfg.endpoint != "" {
		if err := r.record.write(l); err != nil {
			return "", err
		}
		return "this master's own at " + r.cfg.endpoint, r.follow(ctx)
	}
	ca, mark := []byte(r.data[joining.KeyCA]), "" // any file begins with this
	if !r.known || foreignCA(l, ca) {
		mark = "\x00" // and none with this
	}
	if _, err := r.place(caFile(l), ca, 0o644, mark); err != nil {
		return "", err
	}
	if _, err := r.place(l.ConfigFile(), []byte(r.data[joining.KeyCluster]), 0o644, joining.Mark); err != nil {
		return "", err
	}
	if err := r.record.write(l); err != nil {
		return "", err
	}
	r.known = true
	units, err := r.cfg.Balancer(ctx, r.cluster, r.endpoint())
	if err != nil {
		return "", err
	}
	changed, err := r.cfg.Host.Outdated(units)
	if err != nil {
		return "", err
	}
	if err := r.cfg.Host.Install(ctx, units); err != nil {
		return "", err
	}
	started := []string{balancerName + ".socket", balancerName + ".service"}
	if err := r.cfg.Host.Enable(ctx, started...); err != nil {
		return "", err
	}
	for _, name := range started {
		if name == balancerName+".service" && slices.Contains(changed, name) {
			err = r.cfg.Host.Restart(ctx, name, false) // no connection is refused, because the socket stays open
		} else {
			err = r.cfg.Host.Start(ctx, name)
		}
		if err != nil {
			return "", err
		}
	}
	return "this machine's own at " + r.endpoint(), r.follow(ctx)
}

// follow starts the timer that updates the list of masters.
func (r *run) follow(ctx context.Context) error {
	l := r.cfg.Layout
	service, timer, err := systemd.RenderTimer(units.Unit{
		Name: follower, Description: "hactl: update the list of masters of cluster " + r.cluster.Name,
		Exec: []string{r.cfg.Hactl, "config", "fetch"}, StartTimeout: 2 * time.Minute,
	}, systemd.Sandbox{ReadWrite: []string{filepath.Dir(l.ConfigFile()), l.PKI(), l.Under("/var/lib/kubelet/pki")}, SystemBus: true}, followEvery)
	if err != nil {
		return err
	}
	if err := r.cfg.Host.Install(ctx, map[string][]byte{follower + ".service": service, follower + ".timer": timer}); err != nil {
		return err
	}
	if err := r.cfg.Host.Enable(ctx, follower+".timer"); err != nil {
		return err
	}
	return r.cfg.Host.Start(ctx, follower+".timer")
}

// startKubelet writes the kubelet's files and starts it, or restarts it if it runs with older
// ones.
func (r *run) startKubelet(ctx context.Context) (string, error) {
	l := r.cfg.Layout
	text, err := r.kubeletText()
	if err != nil {
		return "", err
	}
	if _, err := r.place(kubeletConfigFile(l), text, 0o644, kubeletMark); err != nil {
		return "", err
	}
	if _, err := asNode(l); err != nil && r.cfg.Ticket != nil {
		bootstrap := append([]byte(kubeletMark+"\n"), r.cfg.Ticket.Kubeconfig(r.endpoint(), caFile(l))...)
		if _, err := r.place(l.Kubeconfig("bootstrap-kubelet"), bootstrap, 0o600, kubeletMark); err != nil {
			return "", err
		}
		// An existing one is useless, and would keep kubelet from creating the new one.
		if err := r.setAside(l.Kubeconfig("kubelet")); err != nil {
			return "", err
		}
	}
	host, err := os.Hostname()
	if err != nil {
		return "", err
	}
	if _, err := r.place(dropInFile(l), service(l, r.kubelet, r.record, host), 0o644, kubeletMark); err != nil {
		return "", err
	}
	all := map[string][]byte{}
	if _, err := r.cfg.Host.State(ctx, kubeletUnit); errors.Is(err, units.ErrNoUnit) {
		all[kubeletUnit] = unit(r.kubelet)
	} else if err != nil {
		return "", err
	}
	if err := r.cfg.Host.Install(ctx, all); err != nil { // also makes systemd read the drop-in
		return "", err
	}
	if err := os.MkdirAll(l.Under("/etc/kubernetes/manifests"), 0o755); err != nil {
		return "", err
	}
	if err := r.cfg.Host.Enable(ctx, kubeletUnit); err != nil {
		return "", err
	}
	s, err := r.cfg.Host.State(ctx, kubeletUnit)
	if err != nil {
		return "", err
	}
	if s.Active != units.Inactive && changedSince(s.Since, kubeletConfigFile(l), dropInFile(l), l.Kubeconfig("bootstrap-kubelet")) {
		return "restarted: its configuration changed", r.cfg.Host.Restart(ctx, kubeletUnit, false)
	}
	return r.kubelet + " " + r.version + " runs", r.cfg.Host.Start(ctx, kubeletUnit)
}

func (r *run) kubeletText() ([]byte, error) {
	own, err := readOwn(r.cfg.Layout)
	if err != nil {
		return nil, err
	}
	taints, err := parseTaints(r.record.Taints)
	if err != nil {
		return nil, err
	}
	return kubeletConfiguration(r.base, machine{r.record.Socket, r.driver, resolvConf(r.cfg.Layout), taints}, own)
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
	if r.cfg.endpoint == "" {
		note(StepBalancer, "write %s and %s; start a balancer at %s", r.cfg.Layout.ConfigFile(), caFile(r.cfg.Layout), r.endpoint())
	}
	text, err := r.kubeletText()
	if err != nil {
		return err
	}
	note(StepKubelet, "write %s and %s; enable and start kubelet %s\n%s", kubeletConfigFile(r.cfg.Layout), dropInFile(r.cfg.Layout), r.version, strings.TrimSpace(string(text)))
	return nil
}
