package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

// Check changes nothing, and returns an error with exitcode.Refused unless the cluster can do without the machine
// now. An empty Machine is this one. A worker can only check itself, and sees neither the records nor other
// nodes. The Result is nil if there is no answer.
func Check(ctx context.Context, o Options) (*Result, error) {
	if worker.IsOnlyWorker(o.Layout) {
		return checkOnWorker(ctx, o)
	}
	return connected(ctx, o, func(ctx context.Context, s *session) (*Result, error) { return s.check(ctx) })
}

func (s *session) check(ctx context.Context) (*Result, error) {
	for name := range collect.Locals(s.cluster, s.Layout) {
		s.Machine = cmp.Or(s.Machine, name)
	}
	s.result.Machine = s.Machine
	if s.Machine == "" {
		return nil, exitcode.Errorf(exitcode.Usage, "this machine is no master of the configuration").WithHint("hactl maintenance check MACHINE")
	}
	f, err := s.gather(ctx)
	if err != nil {
		return nil, err
	}
	s.warnOfVolumes(ctx, f)
	var why []string
	if own, begun := f.roster.Of(s.Machine); begun && own.State != status.ReadyToGo {
		why = append(why, "its maintenance is in the state "+own.State)
	}
	if f.role == status.AsMaster {
		taken, err := restart.Taken(ctx, s.etcd)
		if err != nil {
			return nil, s.unreachable(err)
		}
		if taken {
			why = append(why, restart.ErrTaken.Error())
		}
	}
	return s.answer(ctx, f, why)
}

// answer adds the obstacles in f, and the disruption budgets, to those that are known.
func (s *session) answer(ctx context.Context, f facts, why []string) (*Result, error) {
	var blocked []string
	for _, p := range f.pods {
		if !p.Moves() || p.Terminating() {
			continue
		}
		err := p.Evict(ctx, s.api, true)
		switch _, answered := errors.AsType[*apiclient.Error](err); {
		case err == nil:
		case answered, apiclient.ObstacleOf(err) != nil:
			blocked = append(blocked, fmt.Sprintf("%s cannot be evicted (%v)", p, err))
		default:
			return nil, s.unreachable(fmt.Errorf("ask whether %s can be evicted: %w", p, err))
		}
	}
	exceeded, err := s.exceededBudgets(ctx, f.pods)
	if err != nil {
		return nil, s.unreachable(err)
	}
	why = slices.Concat(f.conflicts(), why, f.controlPlane(), f.workloads(), exceeded)
	if len(blocked) > 0 {
		why = append(why, summarize(blocked))
	}
	s.result.MayGoDown = len(why) == 0
	return &s.result, s.refusal(why, "on a master: hactl status")
}

// exceededBudgets lists the budgets that allow the loss of each of the pods, but not of all together. Evictions on
// trial cannot tell, because they use up no budget.
func (s *session) exceededBudgets(ctx context.Context, pods []drain.Pod) (why []string, err error) {
	if !slices.ContainsFunc(pods, drain.Pod.Moves) {
		return nil, nil
	}
	budgets, err := drain.Budgets(ctx, s.api)
	if apiclient.Is(err, http.StatusForbidden) {
		s.Say("warning: this node may not list disruption budgets, so each pod is only checked alone; see docs/maintenance.md")
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list the disruption budgets: %w", err)
	}
	for _, b := range budgets {
		if n, allowed := b.Disruptions(pods), b.Status.DisruptionsAllowed; allowed > 0 && n > allowed {
			why = append(why, fmt.Sprintf("it has %d pods of the disruption budget %s in %s, which allows the loss of %d", n, b.Name, b.Namespace, allowed))
		}
	}
	return why, nil
}

func checkOnWorker(ctx context.Context, o Options) (*Result, error) {
	record, err := worker.Read(o.Layout)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Failed, "this machine is a worker: %w", err).WithHint("run it as root")
	}
	o.Machine = cmp.Or(o.Machine, record.Node)
	if o.Machine != record.Node {
		return nil, exitcode.Errorf(exitcode.Usage, "this machine is worker %s, and can only check itself", record.Node).WithHint("run it on a master")
	}
	s := newSession(o, &config.Cluster{Name: record.Cluster})
	if s.api, err = kube.API(o.Layout.Kubeconfig("kubelet")); err != nil {
		return nil, err
	}
	defer s.api.Close()
	return s.checkOwnNode(ctx)
}

// checkOwnNode needs no more than a node's rights.
func (s *session) checkOwnNode(ctx context.Context) (*Result, error) {
	pods, err := drain.Pods(ctx, s.api, s.Machine)
	if err != nil {
		return nil, s.unreachable(fmt.Errorf("list the pods of %s: %w", s.Machine, err))
	}
	s.result.Role = status.AsWorker
	return s.answer(ctx, facts{machine: s.Machine, role: status.AsWorker, deleteUnmanaged: s.DeleteUnmanaged, pods: pods}, nil)
}
