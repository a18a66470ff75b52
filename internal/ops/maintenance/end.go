package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

// End brings a machine back into service, and returns when it is healthy. Until then it counts as being in
// maintenance. A machine that is not in maintenance is no error. The Result may be nil if there is one.
func End(ctx context.Context, o Options) (*Result, error) {
	return connected(ctx, o, func(ctx context.Context, s *session) (*Result, error) { return s.end(ctx) })
}

func (s *session) end(ctx context.Context) (*Result, error) {
	all, err := downtime.Read(ctx, s.etcd)
	if err != nil {
		return nil, s.unreachable(err)
	}
	r, begun := all.Of(s.Machine)
	if !begun {
		return &s.result, s.checkExists(ctx)
	}
	s.result.Maintenance = r.Maintenance
	if s.DryRun {
		s.result.Changed = true
		if r.Role == status.AsMaster {
			s.plan(stepServe, "start its API server, and make it a candidate for singletons and the virtual IP")
		}
		if r.Cordoned {
			s.plan(stepNode, "uncordon the node")
		}
		s.plan(stepRelease, "end the maintenance of "+s.Machine)
		return &s.result, nil
	}
	todo := []steps.Step{
		{Name: stepServe, Do: func(ctx context.Context) (string, error) { return s.serve(ctx, r.Role) }},
		{Name: stepNode, Do: func(ctx context.Context) (string, error) { return s.awaitNode(ctx, r) }},
	}
	if s.AwaitWorkloads && !s.Force && len(r.Workloads) > 0 {
		todo = append(todo, steps.Step{Name: stepWorkloads, Do: func(ctx context.Context) (string, error) { return s.awaitWorkloads(ctx, r.Workloads) }})
	}
	return &s.result, s.run(ctx, append(todo, steps.Step{Name: stepRelease, Do: s.release})...)
}

// checkExists keeps a mistyped name from passing for a machine in service.
func (s *session) checkExists(ctx context.Context) error {
	if _, master := s.cluster.MasterByName(s.Machine); master {
		return nil
	}
	switch node, err := drain.Find(ctx, s.api, s.Machine); {
	case err != nil:
		return s.unreachable(err)
	case node == nil:
		return s.unknownMachine()
	}
	return nil
}

func (s *session) awaitOrForce() string {
	return "it stays in maintenance. To wait again: " + s.command("end") + "; if it will not be healthy: the same with --skip-wait"
}

// serve tells a master's agent to start its units, and waits for the result.
func (s *session) serve(ctx context.Context, role string) (string, error) {
	err := s.until(ctx, s.command("end"), func(ctx context.Context) (string, error) {
		all, err := downtime.Read(ctx, s.etcd)
		r, begun := all.Of(s.Machine)
		if err != nil || !begun || r.State == status.Ending || s.lapsed {
			return "", err
		}
		r.State = status.Ending
		return "", s.put(ctx, all, r)
	})
	if _, configured := s.cluster.MasterByName(s.Machine); err != nil || s.Force || !configured || role == status.AsWorker {
		return "", err
	}
	watch := &unitwatch.Watcher{Say: s.Say}
	return "the " + role + " is healthy", s.until(ctx, s.awaitOrForce(), func(ctx context.Context) (string, error) {
		report, err := s.report(ctx)
		if err != nil {
			return "", err
		}
		return whyNotReady(report, s.Machine, role), watch.CheckReport(ctx, report, s.Machine)
	})
}

// awaitNode waits until the node is ready, and its DaemonSets work as before.
func (s *session) awaitNode(ctx context.Context, r downtime.Record) (note string, err error) {
	if s.Force {
		return "", nil
	}
	var first *metav1.MicroTime
	err = s.until(ctx, s.awaitOrForce(), func(ctx context.Context) (string, error) {
		node, err := drain.Find(ctx, s.api, s.Machine)
		if err != nil || node == nil {
			return "", err
		}
		// A node that is off stays ready for most of a minute, so its kubelet has to show a sign of life.
		if node.Status.NodeInfo.BootID == r.BootID {
			beat, err := drain.Heartbeat(ctx, s.api, s.Machine)
			if err != nil {
				return "", err
			}
			first = cmp.Or(first, beat)
			if beat != nil && beat.Equal(first) {
				return "the kubelet of " + s.Machine + " has yet to renew its lease", nil
			}
		}
		if !node.Ready() {
			return "node " + s.Machine + " is not ready", nil
		}
		pods, err := drain.Pods(ctx, s.api, s.Machine)
		pods = slices.DeleteFunc(pods, func(p drain.Pod) bool {
			return p.Ready() || p.Terminating() || !slices.Contains(r.DaemonSets, p.DaemonSet())
		})
		if len(pods) > 0 {
			return "not ready: " + summarize(pods), nil
		}
		note = "the node is ready"
		return "", err
	})
	return note, err
}

// uncordon uncordons the node if Begin cordoned it, and returns the record if there still is one.
func (s *session) uncordon(ctx context.Context) (r downtime.Record, begun bool, err error) {
	all, err := downtime.Read(ctx, s.etcd)
	r, begun = all.Of(s.Machine)
	switch {
	case err != nil || !begun:
		return r, false, err
	case r.State != status.Ending:
		return r, true, exitcode.Errorf(exitcode.Failed, "somebody has begun the maintenance of %s again", s.Machine).
			WithHint("hactl maintenance ls%s", s.Layout.RootFlag())
	case !r.Cordoned:
		return r, true, nil
	}
	node, err := drain.Find(ctx, s.api, s.Machine)
	if node != nil && node.Spec.Unschedulable {
		err = drain.Cordon(ctx, s.api, s.Machine, false)
	}
	if err != nil {
		return r, true, fmt.Errorf("uncordon node %s: %w", s.Machine, err)
	}
	return r, true, nil
}

// release uncordons the node, and removes the record.
func (s *session) release(ctx context.Context) (string, error) {
	err := s.until(ctx, s.command("end"), func(ctx context.Context) (string, error) {
		r, begun, err := s.uncordon(ctx)
		if err != nil || !begun {
			return "", err
		}
		if removed, err := r.Remove(ctx, s.etcd); !removed {
			return errChanged.Error(), err
		}
		return "", nil
	})
	if err == nil {
		s.result.State, s.result.Changed = "", true
	}
	return s.Machine + " is no longer in maintenance", err
}
