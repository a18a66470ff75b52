package worker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/kubeletconf"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units/systemd"
)

// OnMaster is the converge.Node of a machine. Of a Config it uses Layout, Hactl, Host, Prove and
// Journaled.
type OnMaster Config

// asMaster is what a node that is also a master knows from its own cluster.yaml.
type asMaster struct {
	cluster *config.Cluster
	self    config.Master
}

// change is what bootstrap does to a master's node.
type change int

const (
	leaveAlone change = iota
	joinNode
	removeNode
)

// changeOf decides by the configuration and the machine's record; nil: it has none. A node that somebody
// has made with hactl join --worker stays one.
func changeOf(c *config.Cluster, r *Record) change {
	switch {
	case c.MastersAreNodes():
		return joinNode
	case r != nil && r.Configured:
		return removeNode
	case r != nil && !r.Left && joining.SettingsOf(c) != nil:
		return joinNode
	}
	return leaveAlone
}

// Check implements converge.Node.
func (o OnMaster) Check(ctx context.Context, c *config.Cluster, ignore []string) (*preflight.Report, error) {
	here, err := Here(o.Layout)
	if err != nil {
		return nil, err
	}
	if changeOf(c, here) == removeNode {
		if err := refuseWithPods(ctx, o.Layout, here.Node); exitcode.Of(err) == exitcode.Refused {
			return nil, err // without an API, Apply asks later
		}
	}
	if !c.MastersAreNodes() {
		return nil, nil
	}
	o.Ignore, o.master, o.Name = ignore, &asMaster{cluster: c}, masterHere(c)
	r := &run{cfg: Config(o), kubelet: findKubelet(o.Layout), settings: joining.SettingsOf(c)}
	return r.check(ctx)
}

// Reserved implements converge.Node.
func (o OnMaster) Reserved(c *config.Cluster) (int64, error) {
	here, err := Here(o.Layout)
	if err != nil || changeOf(c, here) != joinNode {
		return 0, err
	}
	own, err := readOwn(o.Layout)
	if err != nil {
		return 0, err
	}
	tuning := c.TuningOf(masterHere(c))
	reserved, _ := kubeletconf.Merge(object{"kubeReserved": reservation()}, kubeletconf.Merge(tuning.Kubelet, own))["kubeReserved"].(object)
	memory, err := resource.ParseQuantity(fmt.Sprint(reserved["memory"]))
	if err != nil {
		return 0, exitcode.Errorf(exitcode.Usage, "%s: kubeReserved.memory: %w", OwnSettings(o.Layout), err).WithHint("kubeReserved: {memory: 2Gi}")
	}
	return max(memory.Value(), 1), nil
}

// masterHere returns the name of the master that has an address of this machine; empty: there is none.
func masterHere(c *config.Cluster) string {
	own, _ := ownAddresses() // the join returns the error
	for _, m := range c.Masters {
		if slices.ContainsFunc(own, func(a ownAddress) bool { return slices.Contains(parseAddresses(m.Address), a.Addr()) }) {
			return m.Name
		}
	}
	return ""
}

// reservation returns what a master's kubelet keeps from pods.
func reservation() object {
	var info linux.Sysinfo_t
	_ = linux.Sysinfo(&info)                                                  // it only fails for a bad pointer
	return reserve(runtime.NumCPU(), uint64(info.Totalram)*uint64(info.Unit)) //nolint:unconvert // their types depend on the architecture
}

// reserve returns a quarter of a machine, but at least what an idle master and its kubelet need, and at
// most what a master of some hundred nodes does. The memory is rounded, since it varies between boots.
func reserve(cores int, memory uint64) object {
	return object{
		"cpu":    fmt.Sprintf("%dm", min(max(cores*250, 500), 4000)),
		"memory": fmt.Sprintf("%dMi", min(max(memory>>20/4/128*128, 1024), 8192)),
	}
}

// Apply implements converge.Node.
func (o OnMaster) Apply(ctx context.Context, req converge.NodeRequest) (string, error) {
	here, err := Here(o.Layout)
	if err != nil {
		return "", err
	}
	what := changeOf(req.Cluster, here)
	if what == leaveAlone {
		return "", nil
	}
	cfg := Config(o)
	cfg.master = &asMaster{req.Cluster, req.Self}
	r, err := newRun(cfg)
	if err != nil {
		return "", err
	}
	r.Runner, r.nested = req.Runner, true
	if what == removeNode {
		return "this master is no node any more", r.stopBeingNode(ctx)
	}
	return r.becomeNode(ctx, req)
}

func (r *run) becomeNode(ctx context.Context, req converge.NodeRequest) (string, error) {
	if err := r.settle(); err != nil {
		return "", err
	}
	if r.kubelet == "" { // the user has ignored that check
		return "this master is no node yet: install the package hactl-node, then run hactl bootstrap", nil
	}
	if _, err := r.check(ctx); err != nil { // for the kubelet's version; bootstrap has judged the rest
		return "", err
	}
	// Only a new master waits for pods: they must not hold up a repair, an upgrade or a change of settings.
	r.record.Checked = r.record.Checked || req.Wanted.NodeOptional
	r.registerOnly = r.record.Checked || !r.settings.Network
	r.restart, r.keepsTuning = req.Wanted.FromBackup, req.Wanted.NodeOptional
	if _, err := asNode(r.cfg.Layout); err != nil {
		if err := r.issueTicket(ctx); err != nil {
			return "", err
		}
	}
	if err := r.join(ctx, steps.Step{Name: StepRuntime, Do: r.runtime}); err != nil {
		return "", err
	}
	return "this master is node " + r.describe(), nil
}

// issueTicket lets a master give itself a token. It waits, since the API may have only just started.
func (r *run) issueTicket(ctx context.Context) error {
	return r.until(ctx, "hactl status; then run the same command again to continue", func(ctx context.Context) (string, error) {
		if err := r.cfg.issueTicket(ctx); err != nil {
			return err.Error(), nil //nolint:nilerr // it is the reason for waiting
		}
		return "", nil
	})
}

// stopBeingNode undoes becomeNode.
func (r *run) stopBeingNode(ctx context.Context) error {
	var all []steps.Step
	if !r.record.Left {
		if err := refuseWithPods(ctx, r.cfg.Layout, r.record.Node); err != nil {
			return err
		}
		all = r.leaving()
	}
	return r.runSteps(ctx, append(all, steps.Step{Name: StepWipe, Do: func(ctx context.Context) (string, error) {
		names, err := r.cfg.Host.Rendered()
		if err != nil {
			return "", err
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name != kubeletUnit && !strings.HasPrefix(name, follower+".") })
		if err := r.cfg.Host.Remove(ctx, names...); err != nil {
			return "", err
		}
		return "the kubelet's files are removed", r.wipe(ctx, r.ownFiles())
	}})...)
}

// refuseWithPods refuses to end a node that has other pods than those that every node has.
func refuseWithPods(ctx context.Context, l layout.Layout, node string) error {
	return asAdmin(l, func(api *apiclient.Client) error {
		pods, err := drain.Pods(ctx, api, node)
		if err != nil {
			return fmt.Errorf("list the pods of node %s: %w", node, err)
		}
		pods = slices.DeleteFunc(pods, func(p drain.Pod) bool { return !p.Moves() })
		if len(pods) > 0 {
			return exitcode.Errorf(exitcode.Refused, "mastersAsNodes is none, but this master is node %s, and still runs %d pods, such as %s in %s",
				node, len(pods), pods[0].Name, pods[0].Namespace).
				WithHint("kubectl drain %s --ignore-daemonsets --delete-emptydir-data, then run the same command again; or set mastersAsNodes: tainted", node)
		}
		return nil
	})
}

// asAdmin calls f with a master's rights.
func asAdmin(l layout.Layout, f func(*apiclient.Client) error) error {
	api, err := connect.API(l)
	if err != nil {
		return err
	}
	defer api.Close()
	return f(api)
}

// labelMaster gives the master's node the labels and the taint that mastersAsNodes asks for, and revokes the
// token that it has given itself.
func (r *run) labelMaster(ctx context.Context) error {
	return asAdmin(r.cfg.Layout, func(api *apiclient.Client) error {
		if r.cfg.ownToken != "" {
			if err := joining.RevokeToken(ctx, api, r.cfg.ownToken); err != nil && !errors.Is(err, joining.ErrNoToken) {
				return err
			}
		}
		if !r.record.Configured {
			return nil
		}
		return joining.Label(ctx, api, r.record.Node, joining.MasterMachine(r.cfg.master.self, config.MastersTainted), r.named)
	})
}

// serveLoopback makes the master's balancer answer where those of all nodes do. It reads the record when
// it starts, and its successor takes over without interrupting a client.
func (r *run) serveLoopback(ctx context.Context) error {
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(r.port()))
	answers := func() bool {
		c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
		return err == nil && c.Close() == nil
	}
	if answers() {
		return nil
	}
	if err := systemd.Succeed(ctx, r.cfg.Host, balancerName+".service"); err != nil {
		return fmt.Errorf("make the balancer listen at %s: %w", address, err)
	}
	if !answers() {
		return exitcode.Errorf(exitcode.Failed, "the balancer does not listen at %s", address).WithHint("journalctl -u hactl-lb")
	}
	return nil
}
