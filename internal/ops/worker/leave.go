package worker

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/kube/cri"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/staticpod"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Leave removes this node from its cluster: its pods are stopped, the masters delete the Node
// object, and nothing starts at the next boot. Files stay.
func Leave(ctx context.Context, cfg Config) (*Result, error) {
	r, err := newRun(cfg)
	if err != nil {
		return nil, err
	}
	if !r.known {
		return nil, exitcode.Errorf(exitcode.Usage, "hactl has not set up this machine as a worker").WithHint("hactl join --worker")
	}
	all := r.leaving()
	if cfg.DryRun {
		for _, s := range all {
			r.result.Steps = append(r.result.Steps, steps.Result{Name: s.Name})
		}
		fmt.Fprintf(r.cfg.Progress, "would stop kubelet and all pods of node %s, delete the node, and disable what starts at boot\n", r.record.Node)
		return &r.result, nil
	}
	unlock, err := r.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	return &r.result, r.runSteps(ctx, all...)
}

func (r *run) leaving() []steps.Step {
	all := []steps.Step{{Name: StepStop, Do: r.stop}, {Name: StepRemove, Do: r.remove}, {Name: StepBalancer, Do: r.stopBalancer}}
	if r.record.Settings != nil {
		all = slices.Insert(all, 2, steps.Step{Name: StepMachine, Do: r.unprepare})
	}
	if r.cfg.Drain {
		all = slices.Insert(all, 0, steps.Step{Name: StepDrain, Do: r.drain})
	}
	return all
}

// stop stops the kubelet, which would restart pods, and then the pods.
func (r *run) stop(ctx context.Context) (string, error) {
	if err := r.stopStaticPods(ctx); err != nil {
		return "", err
	}
	if err := units.StopInstalled(ctx, r.cfg.Host, kubeletUnit); err != nil {
		return "", err
	}
	if err := r.cfg.Host.Disable(ctx, kubeletUnit); err != nil {
		return "", err
	}
	if _, err := os.Stat(r.record.Socket); err != nil {
		return "kubelet is stopped; the container runtime is not running, so there are no pods", nil //nolint:nilerr // the note says so
	}
	n, err := cri.StopPods(ctx, r.record.Socket)
	return fmt.Sprintf("kubelet and %d pods are stopped", n), err
}

// stopStaticPods stops a master's units that have pods. The runtime would kill them, without a hand-over, and in
// the middle of requests.
func (r *run) stopStaticPods(ctx context.Context) error {
	for _, unit := range []string{config.PodmasterUnit + config.KubeControllerManager, config.PodmasterUnit + config.KubeScheduler, config.APIServerUnit} {
		name := systemd.FileName(unit)
		text, err := r.cfg.Host.Installed(name)
		if err == nil && staticpod.InUnit(text) {
			err = r.cfg.Host.Stop(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// removedWithin is how long the masters may take to delete a node.
const removedWithin = 30 * time.Second

// remove deletes the node. A worker may not do that itself, and asks the masters; a master's label keeps them
// from doing it.
func (r *run) remove(ctx context.Context) (string, error) {
	byHand := "on a master: kubectl delete node " + r.record.Node
	ifOurs := "unless another machine has that name now, " + byHand
	notDeleted := func(err error) (string, error) {
		return "the node was not deleted (" + err.Error() + "); " + ifOurs, nil
	}
	who, err := asNode(r.cfg.Layout)
	if r.record.Configured {
		who, err = credentialOf(r.cfg.Layout, "super-admin")
	}
	if err != nil {
		return notDeleted(err)
	}
	api, _, err := who.ask(ctx)
	if err != nil {
		return "no master answers, so the node is still listed; " + ifOurs, nil //nolint:nilerr // the note says so
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(ctx, removedWithin)
	defer cancel()
	if err := r.checkOwnNode(ctx, api); err != nil {
		return notDeleted(err)
	}
	path := apiclient.Nodes.Named(r.record.Node)
	if r.record.Configured {
		if err := api.Write(ctx, http.MethodDelete, path, nil, nil); err != nil && !apiclient.Is(err, http.StatusNotFound) {
			return notDeleted(err)
		}
		return "node " + r.record.Node + " is deleted", nil
	}
	patch := object{"metadata": object{"labels": object{joining.LeftLabel: "true"}}}
	var n joining.Node
	labelled, note := false, "the masters have not deleted the node yet; "+byHand
	steps.Wait{Every: pause}.For(ctx, func(ctx context.Context) bool {
		if labelled {
			err = api.Do(ctx, http.MethodGet, path, nil, &n)
		} else {
			labelled, err = true, api.Write(ctx, http.MethodPatch, path, patch, &n)
		}
		switch o, kept := apiclient.ObstacleOf(err), n.Restrictions(); {
		case apiclient.Is(err, http.StatusNotFound):
			note = "node " + r.record.Node + " is deleted"
		case o != nil:
			note = "the node was not deleted (" + o.Problem() + "); " + byHand
		case len(kept) > 0:
			note = "only an administrator may delete the node, because it has the " + strings.Join(kept, ", ") + "; " + byHand
		default:
			return false
		}
		return true
	})
	return note, nil
}

// checkOwnNode keeps the clone of a disk, or a machine that was replaced, from acting on the node that runs.
func (r *run) checkOwnNode(ctx context.Context, api *apiclient.Client) error {
	n, own, err := r.lookUp(ctx, api)
	if err != nil {
		return err
	}
	refuse := func(why string) error {
		return exitcode.Errorf(exitcode.Refused, "node %s %s", r.record.Node, why).WithHint("the same command without --drain leaves that node alone")
	}
	text, _ := os.ReadFile(r.cfg.Layout.Under("/etc/machine-id")) // a machine may have none
	if id, its := strings.TrimSpace(string(text)), n.Status.NodeInfo.MachineID; id != "" && its != "" && id != its {
		return refuse("has another machine's ID")
	}
	var others []string
	for _, a := range n.Status.Addresses {
		if conditions.IsName(a) {
			continue
		}
		if has(own, a.Address) {
			return nil
		}
		others = append(others, plain.Word(a.Address))
	}
	if len(others) == 0 {
		return nil
	}
	return refuse("is at " + strings.Join(others, " and ") + ", which is no address of this machine")
}

// stopBalancer stops the remaining units, except a master's balancer.
func (r *run) stopBalancer(ctx context.Context) (string, error) {
	r.record.Left, r.record.Checked = true, false
	if err := r.removeFencer(ctx); err != nil { // it needs the balancer
		return "", err
	}
	names := []string{follower + ".timer", follower + ".service"}
	if !r.record.Master {
		names = append(names, balancerName+".socket", balancerName+".service")
	}
	for _, name := range names {
		if err := units.StopInstalled(ctx, r.cfg.Host, name); err != nil {
			return "", err
		}
	}
	if err := r.cfg.Host.Disable(ctx, names...); err != nil {
		return "", err
	}
	for _, name := range []string{tunnelUnit, podsUnit, volumesUnit} {
		if err := r.removeUnit(ctx, name); err != nil {
			return "", err
		}
	}
	if r.record.Master {
		return "", r.record.write(r.cfg.Layout)
	}
	return "the balancer is stopped; nothing starts at the next boot", r.record.write(r.cfg.Layout)
}

// Reset leaves the cluster, if that has not been done, and removes what Join has created. Copies
// of files that were here before stay.
func Reset(ctx context.Context, cfg Config) (*Result, error) {
	r, err := newRun(cfg)
	if err != nil {
		return nil, err
	}
	paths := r.ownFiles()
	if cfg.DryRun {
		fmt.Fprintf(r.cfg.Progress, "would take node %s out of the cluster and remove %s\n", r.record.Node, strings.Join(paths, ", "))
		return &r.result, nil
	}
	unlock, err := r.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	var all []steps.Step
	if !r.record.Left {
		all = r.leaving()
	}
	return &r.result, r.runSteps(ctx, append(all, steps.Step{Name: StepWipe, Do: func(ctx context.Context) (string, error) {
		return "the files of hactl and the kubelet are removed", r.wipe(ctx, paths)
	}})...)
}

// ownFiles lists those of Join's files that exist, with the record and its directory last: until they
// are removed, running the command again continues.
func (r *run) ownFiles() (paths []string) {
	l := r.cfg.Layout
	all := append([]string{dropInFile(l), l.TunnelFile(), l.VXLANSendersFile(), l.Kubeconfig("bootstrap-kubelet"), l.Kubeconfig("kubelet")}, kubeletFiles(l)...)
	if !r.record.Master {
		all = append(all, caFile(l), l.AppliedFiles())
		if text, err := os.ReadFile(l.ConfigFile()); err == nil && strings.HasPrefix(string(text), joining.Mark) {
			all = append(all, l.ConfigFile())
		}
		all = append(all, l.Run(), l.State())
	}
	for _, path := range append(all, recordFile(l)) {
		if _, err := os.Lstat(path); err == nil {
			paths = append(paths, path)
		}
	}
	return paths
}

func (r *run) wipe(ctx context.Context, paths []string) error {
	if !r.record.Master {
		names, err := r.cfg.Host.Rendered()
		if err == nil {
			err = r.cfg.Host.Remove(ctx, names...)
		}
		if err != nil {
			return err
		}
	}
	if err := removeFiles(r.cfg.Layout, paths); err != nil {
		return err
	}
	return r.cfg.Host.Install(ctx, nil) // makes systemd forget the drop-in
}
