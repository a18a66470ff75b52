package maintenance

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/status"
)

// drain cordons the node, evicts its pods, and waits until they are gone.
func (s *session) drain(ctx context.Context, f facts) (string, error) {
	if f.node == nil {
		return "", nil
	}
	evicted, staying := map[types.UID]bool{}, 0
	var first []drain.Pod // those that were there after the cordon
	err := s.until(ctx, s.continueOrEnd(), func(ctx context.Context) (string, error) {
		node, err := s.cordon(ctx)
		if err != nil || node == nil {
			return "", err
		}
		pods, err := drain.Pods(ctx, s.api, s.Machine)
		if err != nil {
			return "", fmt.Errorf("list the pods of %s: %w", s.Machine, err)
		}
		if first == nil {
			first = pods
		}
		var blocked []string
		var left []drain.Pod
		staying = 0
		for _, p := range pods {
			known := slices.ContainsFunc(first, func(o drain.Pod) bool { return o.UID == p.UID })
			switch {
			case !p.Moves(), !known && p.IgnoresCordon(): // such a pod would come back for ever
			case p.Terminating() && !node.Ready(): // no kubelet will confirm its end
			case p.Terminating():
				left = append(left, p)
			case s.stays(f, p):
				staying++
			case f.wouldBeLost(p):
				blocked = append(blocked, "no controller would replace "+p.String())
			default:
				if err := p.Evict(ctx, s.api, false); err != nil {
					blocked = append(blocked, fmt.Sprintf("%s cannot be evicted (%v)", p, err))
					continue
				}
				left, evicted[p.UID], s.result.Changed = append(left, p), true, true
			}
		}
		switch {
		case len(blocked) > 0:
			return summarize(blocked), nil
		case len(left) > 0:
			return "still there: " + summarize(left), nil
		}
		return "", nil
	})
	note := fmt.Sprintf("the node is cordoned, and %d pods were evicted", len(evicted))
	if staying > 0 {
		note += fmt.Sprintf("; %d cannot move, and stay", staying)
	}
	if err != nil || s.result.State != status.Draining { // an earlier command has waited for the volumes
		return note, err
	}
	attached, err := s.awaitVolumes(ctx)
	if len(attached) > 0 {
		note += "; still attached: " + plain.Text(summarize(attached))
	}
	return note, err
}

// awaitVolumes waits until the node has no volumes, and returns those that are left when it gives up: they may be
// those of pods that stay. Kubernetes takes six minutes to detach a volume from a node that went down with it.
func (s *session) awaitVolumes(ctx context.Context) (attached []corev1.UniqueVolumeName, err error) {
	limit := s.detach
	if deadline, has := ctx.Deadline(); has {
		limit = min(limit, time.Until(deadline)/2) // a master needs the rest to hand over
	}
	end := time.Now().Add(limit)
	err = s.until(ctx, s.continueOrEnd(), func(ctx context.Context) (string, error) {
		node, err := drain.Find(ctx, s.api, s.Machine)
		attached = nil
		if node == nil {
			return "", err
		}
		attached = node.Volumes()
		if len(attached) == 0 || !node.Ready() || !time.Now().Before(end) {
			return "", nil
		}
		return "volumes have yet to be detached: " + summarize(attached), nil
	})
	return attached, err
}

// stays reports whether a pod that cannot move is left where it is.
func (s *session) stays(f facts, p drain.Pod) bool {
	if !s.Force {
		return false
	}
	return f.wouldBeLost(p) || f.unschedulable(p)
}

// cordon cordons the node unless it is, and returns it; nil: it was deleted.
func (s *session) cordon(ctx context.Context) (*drain.Node, error) {
	node, err := drain.Find(ctx, s.api, s.Machine)
	if err != nil {
		return nil, err
	}
	all, r, err := s.own(ctx)
	if err != nil || node == nil || node.Spec.Unschedulable {
		return node, err
	}
	if !r.Cordoned { // first, so that end knows of it whenever this command is killed
		r.Cordoned = true
		if err := s.put(ctx, all, r); err != nil {
			return nil, err
		}
	}
	if err := drain.Cordon(ctx, s.api, s.Machine, true); err != nil {
		return nil, fmt.Errorf("cordon node %s: %w", s.Machine, err)
	}
	s.result.Changed = true
	return node, nil
}

func readyDaemonSets(pods []drain.Pod) (names []string) {
	for _, p := range pods {
		if p.DaemonSet() != "" && p.Ready() {
			names = append(names, p.DaemonSet())
		}
	}
	return names
}

// warnOfVolumes names the claims whose pods no other node can take. They are no obstacle: no data is lost,
// and such a machine could otherwise never be patched.
func (s *session) warnOfVolumes(ctx context.Context, f facts) {
	if f.node == nil {
		return
	}
	volumes, err := drain.Volumes(ctx, s.api)
	if err != nil {
		s.Say("warning: cannot tell whether %s has local volumes: %s", s.Machine, plain.Text(err.Error()))
	}
	if claims := drain.ClaimsOn(volumes, s.Machine); len(claims) > 0 {
		s.Say("warning: the volumes of %s are on %s and cannot move: their pods are down until it is back in service", plain.Text(summarize(claims)), s.Machine)
	}
}
