package nodefailover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/status/event"
)

const (
	// stepEvery is the least pause between two steps for a silent node.
	stepEvery = 350 * time.Millisecond
	// proofWithin is how much longer than it has promised a node gets to fence itself, before the hook runs.
	proofWithin = 10 * time.Second
	// hookEvery is the pause after a hook has failed.
	hookEvery = 30 * time.Second
	// againEvery is the pause before pods that had to stay are looked at again.
	againEvery = 2 * time.Second
	// restoreWithin is for how long after the mark pods are assumed to be as they were. Later the node may have
	// fenced itself or rebooted, and only its kubelet knows.
	restoreWithin = 6 * time.Second
)

type object = map[string]any

// incident is what this master knows of one node's absence. It is locked during a step.
type incident struct {
	sync.Mutex
	*Controller
	name  string
	began time.Time

	api      *apiclient.Client
	watch    failover.Watch
	done     [config.FailoverFence + 1]bool      // the stages whose work on the pods is finished
	again    [config.FailoverFence + 1]time.Time // when that of the others continues
	next     time.Time                           // of the next step
	nextHook time.Time
	warned   bool
	failure  string // the last one that was logged
}

// attend takes a step if one is due.
func (in *incident) attend(ctx context.Context, v failover.Verdict, silent func(node string) bool) {
	now := in.now()
	if !v.Heard && now.Before(in.next) {
		return
	}
	if in.next = now.Add(stepEvery); now.Sub(in.began) > quickFor {
		in.next = now.Add(slowEvery - stepEvery)
	}
	err := in.step(ctx, v, silent)
	if v.Heard { // what its kubelet does now says nothing about its next absence
		in.watch, in.began, in.next = failover.Watch{}, now, now
	}
	if err != nil {
		in.hangUp() // the connection may lead to the lost machine
		if err.Error() != in.failure && ctx.Err() == nil && !apiclient.Is(err, http.StatusConflict) {
			in.failure = err.Error()
			in.Logger.Warn("a node's failover is held up", "node", in.name, "err", err)
		}
	}
}

func (in *incident) hangUp() {
	if in.api != nil {
		in.api.Close()
		in.api = nil
	}
}

// step brings the node to the stage that it should have, and finishes that stage's work.
func (in *incident) step(ctx context.Context, v failover.Verdict, silent func(node string) bool) error {
	n, err := in.look(ctx, v)
	if err != nil {
		in.watch.Interrupted()
		return apiclient.Ignore(err, http.StatusNotFound)
	}
	stage := failover.StageOf(n.Spec.Taints)
	if stage == config.FailoverOff {
		clear(in.done[:])
		clear(in.again[:])
	}
	target := failover.Case{Verdict: v, Stage: stage, Cordoned: n.Spec.Unschedulable, Watch: in.watch}.Target(in.Cluster.Failover(), in.now())
	if target == config.FailoverOff {
		return in.takeBack(ctx, n)
	}
	if !v.Acts() {
		return nil
	}
	if reach := min(target, config.FailoverEvict); stage < reach {
		if n, err = in.mark(ctx, n, reach, false, fmt.Sprintf("silent for %v", v.For.Round(100*time.Millisecond))); err != nil {
			return err
		}
	}
	var errs []error // a pod that cannot be changed holds up no later stage
	work := func(stage config.FailoverLevel, pause time.Duration, do func() (done bool, err error)) {
		if stage > target || in.done[stage] || in.now().Before(in.again[stage]) {
			return
		}
		done, err := do()
		if errs = append(errs, err); err == nil {
			in.done[stage], in.again[stage] = done, in.now().Add(pause)
		}
	}
	work(config.FailoverTraffic, againEvery, func() (bool, error) { return in.unready(ctx, silent) })
	work(config.FailoverEvict, againEvery, func() (bool, error) { return in.evict(ctx, max(in.watch.Silence(v, in.now()), failover.EvictAfter)) })
	work(config.FailoverFence, 0, func() (bool, error) { return in.fence(ctx, n, v) })
	return errors.Join(errs...)
}

// look returns the Node, and notes when its kubelet has last renewed its Lease.
func (in *incident) look(ctx context.Context, v failover.Verdict) (n *corev1.Node, err error) {
	if in.api == nil {
		if in.api, err = in.connect(); err != nil {
			return nil, err
		}
	}
	var lease coordinationv1.Lease
	if err := in.api.Get(ctx, apiclient.Leases.In(corev1.NamespaceNodeLease), in.name, &lease); apiclient.Ignore(err, http.StatusNotFound) != nil {
		return nil, err
	}
	var renewal time.Time
	if lease.Spec.RenewTime != nil {
		renewal = lease.Spec.RenewTime.Time
	}
	in.watch.Saw(v, renewal, in.now())
	err = in.api.Get(ctx, apiclient.Nodes, in.name, &n)
	return n, err
}

// mark changes the stage, unless the Node has changed since n was read. It returns the new Node.
func (in *incident) mark(ctx context.Context, n *corev1.Node, stage config.FailoverLevel, outOfService bool, why string) (marked *corev1.Node, err error) {
	err = in.api.Do(ctx, http.MethodPatch, apiclient.Nodes.Named(in.name), object{
		"metadata": object{"resourceVersion": n.ResourceVersion}, "spec": object{"taints": failover.Mark(n.Spec.Taints, stage, outOfService, in.now())},
	}, &marked)
	if err != nil {
		return nil, fmt.Errorf("change the node's taints: %w", err)
	}
	action, reason := stage.String(), "a majority of masters does not hear it"
	if stage == config.FailoverOff {
		action, reason = "back", "it is alive"
	}
	in.moves.WithLabelValues(action).Inc()
	in.Record(event.Event{Source: "agent", Unit: "node/" + in.name, Action: action, Reason: reason, Detail: why, Result: "ok"})
	return marked, nil
}

// takeBack removes the marks.
func (in *incident) takeBack(ctx context.Context, n *corev1.Node) error {
	stage := failover.StageOf(n.Spec.Taints)
	_, promised := failover.ParsePromise(n.Annotations[failover.PromiseAnnotation])
	var err error
	switch {
	case stage == config.FailoverOff:
		return nil
	case stage == config.FailoverFence && promised: // it waits for this, so no master's late deletion hits a running pod
		err = in.move(ctx)
	case stage < config.FailoverFence && in.now().Sub(failover.MarkedAt(n.Spec.Taints)) < restoreWithin:
		_ = in.restore(ctx) // its kubelet does the same within 10 s
	}
	if err != nil {
		return err
	}
	why := ""
	if in.watch.Alive(in.now()) {
		why = "its kubelet has renewed its Lease"
	}
	_, err = in.mark(ctx, n, config.FailoverOff, false, why)
	return err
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
		pods, err := in.pods(ctx, failover.Exclusive)
		if err != nil {
			return false, err
		}
		if !kept {
			if n, err = in.powerOff(ctx, n, pods); n == nil {
				return false, err
			}
			proof = "the hook has turned its power off"
		}
		// With that taint, Kubernetes would move a pinned pod after five minutes, and leave its data behind.
		outOfService := !slices.ContainsFunc(pods, func(p corev1.Pod) bool { return failover.Pinned(&p) })
		if _, err := in.mark(ctx, n, config.FailoverFence, outOfService, proof); err != nil {
			return false, err
		}
	}
	return true, in.move(ctx)
}

// powerOff runs the hook if that lets one of the pods move. It returns the Node afterwards, or nil if the machine
// may still run.
func (in *incident) powerOff(ctx context.Context, n *corev1.Node, pods []corev1.Pod) (*corev1.Node, error) {
	if !slices.ContainsFunc(pods, func(p corev1.Pod) bool { return failover.Movable(&p) }) || in.now().Before(in.nextHook) {
		return nil, nil
	}
	problem := n.Annotations[failover.ProblemAnnotation]
	err := errors.New(cmp.Or(problem, "its witnesses do not prove that it has fenced itself"))
	if hook := in.Cluster.FenceHook; len(hook) > 0 && problem != failover.Stopped { // a machine that reboots keeps its power
		err = runHook(ctx, hook, in.name, addressOf(n))
	}
	if err != nil {
		if in.nextHook = in.now().Add(hookEvery); !in.warned && ctx.Err() == nil {
			in.warned = true
			in.Record(event.Event{Source: "agent", Unit: "node/" + in.name, Action: "warn", Reason: "it cannot be fenced, so its exclusive pods stay", Detail: plain.Text(err.Error())})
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
