package nodefailover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/status/event"
)

func (c *Controller) fences() bool { return c.Cluster.Failover() == config.FailoverFence }

// fenced returns the Absence of a node that is given up.
func (c *Controller) fenced(off bool) failover.Absence {
	return failover.Absence{Fenced: true, Off: off, DefaultToleration: c.Cluster.DefaultToleration()}
}

// fence gives the node up if its exclusive pods have provably stopped, and then moves them. n must have been read
// before: if the node has renewed its promise since, the mark conflicts.
func (in *incident) fence(ctx context.Context, n *corev1.Node, v failover.Verdict) (moved bool, err error) {
	if failover.StageOf(n.Spec.Taints) < config.FailoverFence {
		p, promised := failover.ParsePromise(n.Annotations[failover.PromiseAnnotation])
		proof := "it has fenced itself"
		kept := promised && in.kept(ctx, in.name, p)
		if !kept && promised && in.watch.Silence(v, in.now()) < p.Wait()+proofWithin {
			return false, nil
		}
		pods, err := in.exclusive(ctx)
		if err != nil {
			return false, err
		}
		if !kept {
			if n, err = in.powerOff(ctx, n, pods); n == nil {
				return false, err
			}
			proof = "the hook has turned its power off"
		}
		isDown := !kept || p.Reset // by the hook, or by the node's watchdog
		outOfService := isDown && !slices.ContainsFunc(pods, failover.Pod.BlocksOutOfService)
		if _, err := in.mark(ctx, n, config.FailoverFence, outOfService, proof); err != nil {
			return false, err
		}
	}
	return true, in.move(ctx)
}

// powerOff runs the hook if that lets one of the pods move. It returns the Node afterwards, or nil if the machine
// may still run.
func (in *incident) powerOff(ctx context.Context, n *corev1.Node, pods []failover.Pod) (*corev1.Node, error) {
	if !slices.ContainsFunc(pods, func(p failover.Pod) bool { return in.fenced(true).Obstacle(p) == "" }) || in.now().Before(in.nextHook) {
		return nil, nil
	}
	problem := n.Annotations[failover.ProblemAnnotation]
	err := errors.New(cmp.Or(problem, "its witnesses do not prove that it has fenced itself"))
	if hook := in.Cluster.FenceHook; len(hook) > 0 && problem != failover.Stopped { // a machine that reboots keeps its power
		err = runHook(ctx, hook, in.name, conditions.NodeAddress(n))
	}
	if err != nil {
		in.nextHook = in.now().Add(hookEvery)
		if !in.warned && ctx.Err() == nil {
			in.warned = true
			in.Record(event.Event{
				Source: "agent", Unit: "node/" + in.name, Action: "warn", Reason: "it cannot be fenced, so its exclusive pods stay", Detail: plain.Text(err.Error()),
			})
		}
		return nil, nil
	}
	var after *corev1.Node
	err = in.api.Get(ctx, apiclient.Nodes, in.name, &after)
	if err != nil || failover.StageOf(after.Spec.Taints) == config.FailoverOff || after.Status.NodeInfo.BootID != n.Status.NodeInfo.BootID {
		return nil, err // it is back already
	}
	return after, nil
}

// move deletes the exclusive pods without waiting for a kubelet. It lists them before it makes sure that the node is
// given up, so that it never deletes one that has started after the node's return.
func (in *incident) move(ctx context.Context) error {
	pods, err := in.exclusive(ctx)
	if err != nil {
		return err
	}
	var n corev1.Node
	if err := in.api.Get(ctx, apiclient.Nodes, in.name, &n); err != nil || failover.StageOf(n.Spec.Taints) != config.FailoverFence {
		return err
	}
	a, left := in.fenced(failover.WasOff(&n)), leftPods{}
	for _, p := range pods {
		left.add(a.Obstacle(p), p)
	}
	in.report(left)
	return each(pods, func(p *failover.Pod) error {
		if a.Obstacle(*p) != "" {
			return nil
		}
		err := deletePod(ctx, in.api, p.Pod, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &p.UID}, GracePeriodSeconds: new(int64)})
		return apiclient.Ignore(err, http.StatusConflict) // it has a successor
	})
}

func (in *incident) exclusive(ctx context.Context) ([]failover.Pod, error) {
	pods, err := in.pods(ctx)
	return slices.DeleteFunc(pods, func(p failover.Pod) bool { return p.Kind != failover.Exclusive }), err
}

// hookTimeout limits a run of the hook. A management controller can take half a minute.
const hookTimeout = time.Minute

// runHook returns nil if the hook says that the node's power is off.
func runHook(ctx context.Context, command []string, node, address string) error {
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "HACTL_NODE="+node, "HACTL_NODE_ADDRESS="+address)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 100 * time.Millisecond
	out, err := cmd.CombinedOutput()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return fmt.Errorf("fenceHook: %w: %s", errors.Join(err, ctx.Err()), strings.Join(strings.Fields(string(out[max(0, len(out)-300):])), " "))
}
