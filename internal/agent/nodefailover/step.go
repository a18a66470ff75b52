package nodefailover

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"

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
	// requeueAfter is the pause before pods that had to stay are looked at again.
	requeueAfter = 2 * time.Second
	// restoreWithin is for how long after the mark pods are assumed to be as they were. Later the node may have
	// fenced itself or rebooted, and only its kubelet knows.
	restoreWithin = 6 * time.Second
	// kubeletWithin is how long that kubelet may take to say which pods run.
	kubeletWithin = 2 * time.Second
)

type object = map[string]any

// incident is what this master knows of one node's absence. It is locked during a step.
type incident struct {
	sync.Mutex
	*Controller
	name  string
	began time.Time

	api        *apiclient.Client
	watch      failover.Watch
	done       [config.FailoverFence + 1]bool      // the stages whose work on the pods is finished
	again      [config.FailoverFence + 1]time.Time // when that of the others continues
	next       time.Time                           // of the next step
	nextHook   time.Time
	nextCensus time.Time
	warned     bool
	reported   []failover.Obstacle
	failure    string // the last one that was logged
}

// reconcile takes a step if one is due.
func (in *incident) reconcile(ctx context.Context, v failover.Verdict, silent func(node string) bool) {
	now := in.now()
	if !v.Heard && now.Before(in.next) {
		return
	}
	in.next = now.Add(stepEvery)
	if now.Sub(in.began) > quickFor {
		in.next = now.Add(slowEvery - stepEvery)
	}
	err := in.step(ctx, v, silent)
	if v.Heard { // what its kubelet does now says nothing about its next absence
		in.watch, in.began, in.next = failover.Watch{}, now, now
	}
	if err != nil {
		in.disconnect() // the connection may lead to the lost machine
		if err.Error() != in.failure && ctx.Err() == nil && !apiclient.Is(err, http.StatusConflict) {
			in.failure = err.Error()
			in.Logger.Warn("a node's failover is held up", "node", in.name, "err", err)
		}
	}
}

func (in *incident) disconnect() {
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
		in.reported, in.nextCensus = nil, time.Time{}
	}
	target := failover.Case{Verdict: v, Stage: stage, Cordoned: n.Spec.Unschedulable, Watch: in.watch}.Target(in.Cluster.Failover(), in.now())
	if target == config.FailoverOff {
		return in.unmark(ctx, n)
	}
	if !v.Acts() {
		return nil
	}
	if v.Mass && in.Cluster.Failover() > config.FailoverTraffic {
		in.report(leftPods{failover.TooMany: {"the pods that have not moved yet"}})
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
		errs = append(errs, err)
		if err == nil {
			in.done[stage], in.again[stage] = done, in.now().Add(pause)
		}
	}
	work(config.FailoverTraffic, requeueAfter, func() (bool, error) { return in.unready(ctx, silent) })
	absence := failover.Absence{
		Silence: in.watch.Silence(v, in.now()), Marked: failover.MarkedAt(n.Spec.Taints), DefaultToleration: in.Cluster.DefaultToleration(),
	}
	if !v.Mass {
		work(config.FailoverEvict, requeueAfter, func() (bool, error) { return in.evict(ctx, absence, silent) })
	}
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
	var duration time.Duration
	if seconds := lease.Spec.LeaseDurationSeconds; seconds != nil {
		duration = time.Duration(*seconds) * time.Second
	}
	in.watch.Saw(v, duration, renewal, in.now())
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

// unmark removes the marks.
func (in *incident) unmark(ctx context.Context, n *corev1.Node) error {
	stage := failover.StageOf(n.Spec.Taints)
	_, promised := failover.ParsePromise(n.Annotations[failover.PromiseAnnotation])
	var err error
	switch {
	case stage == config.FailoverOff:
		return nil
	case stage == config.FailoverFence && promised: // it waits for this, so no master's late deletion hits a running pod
		err = in.move(ctx)
	default:
		_ = in.restore(ctx, n) // its kubelet does the same within 10 s
	}
	if err != nil {
		return err
	}
	if stage >= config.FailoverEvict { // before the node takes pods again, or it would get their replacements
		err := readopt(ctx, in.api, func(node string) bool { return node == in.name })
		if apiclient.Is(err, http.StatusConflict) { // after any other error, the leader's sweep goes on
			return err
		}
	}
	why := ""
	if in.watch.Alive(in.now()) {
		why = "its kubelet has renewed its Lease"
	}
	_, err = in.mark(ctx, n, config.FailoverOff, false, why)
	return err
}
