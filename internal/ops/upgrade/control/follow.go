package control

import (
	"context"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// agentStarts is how long a master's agent may take to start its part.
const agentStarts = 30 * time.Second

// follow shows the upgrade's progress until it ends, or for Options.Follow.
func (s *session) follow(ctx context.Context) error {
	if s.Follow > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.Follow)
		defer cancel()
	}
	began, told := time.Now(), ""
	next, since := upgrade.Next{}, began // what is next, and since when
	forward := false
	return steps.Wait{Every: time.Second, Ended: s.leave}.Until(ctx, func(ctx context.Context) (string, error) {
		r, err := s.store.Read(ctx)
		goesForward := err == nil && !r.Kind().IsRollback()
		forward = forward || goesForward
		if forward && r.Kind().IsRollback() {
			return "", exitcode.Errorf(exitcode.Refused, "the upgrade is being rolled back to %s", plain.Text(r.To)).WithHint("hactl upgrade status")
		}
		text := ""
		switch {
		case err != nil && ctx.Err() == nil:
			text = "etcd is unreachable at the moment: " + err.Error()
		case err == nil:
			if now := upgrade.Decide(r, time.Now()); now != next {
				next, since = now, time.Now()
			}
			text = describeNext(r, time.Now())
			if next.Do == upgrade.Work && r.Doing == nil && time.Since(since) > agentStarts {
				text = fmt.Sprintf("%[1]s has not started its part: is its agent running? See hactl status; if it is permanently lost: "+
					"hactl etcd member remove %[1]s, then remove it from cluster.yaml on the others, and hactl upgrade apply continues without it", next.Master)
			}
		}
		if text != told && text != "" {
			told = text
			steps.SayAt(s.Progress, began, plain.Text(text))
		}
		if err == nil {
			if done, err := outcome(r); done {
				return "", err
			}
		}
		return "the upgrade continues", nil
	})
}

// leave ends the command while the upgrade is in progress.
func (s *session) leave(ctx context.Context, _ error) error {
	fmt.Fprintln(s.Progress, "the upgrade continues without this command: hactl upgrade status")
	if s.kubernetesNext {
		fmt.Fprintln(s.Progress, "the upgrade to the new Kubernetes, which comes after it, does not begin by itself: run the same command again")
	}
	return context.Cause(ctx)
}

// describeNext describes in one line what happens now.
func describeNext(r upgrade.Record, now time.Time) string {
	next := upgrade.Decide(r, now)
	switch next.Do {
	case upgrade.Work:
		return fmt.Sprintf("%s: %s; %d of %d parts are left", next.Master, describePart(next.Part, r), len(r.Steps()), r.Parts())
	case upgrade.Wait:
		return fmt.Sprintf("%s waits until %s: %s", next.Master, next.Until.UTC().Format("Mon 15:04:05 UTC"), next.Why)
	default:
		return next.Why
	}
}

func describePart(part upgrade.Part, r upgrade.Record) string {
	to := r.To
	if r.Kind() == upgrade.KindFinalization {
		return "restarts " + string(part) + " without the emulation of " + r.From
	}
	switch part {
	case upgrade.Programs:
		return "fetches the binaries of " + to
	case upgrade.APIServer:
		return "upgrades kube-apiserver to " + to
	case upgrade.Hactl:
		return "upgrades hactl, and etcd with it, to " + to
	default:
		return "upgrades kube-controller-manager and kube-scheduler to " + to
	}
}

// outcome reports whether an upgrade has ended or stopped, and how.
func outcome(r upgrade.Record) (done bool, err error) {
	onward := "once the cause is gone, hactl upgrade apply continues"
	if r.Kind() == upgrade.KindKubernetes || r.Kind() == upgrade.KindHactl {
		onward += "; hactl upgrade rollback undoes everything"
	}
	switch f := r.Failed; {
	case !r.Ended.IsZero():
		return true, nil
	case r.Doing != nil:
		return false, nil
	case f != nil && f.RolledBack:
		return true, exitcode.Errorf(exitcode.Failed, "%s: %s: %s. It runs as before, and no other master starts", f.Master, f.Part, f.Why).WithHint("%s", onward)
	case f != nil:
		return true, exitcode.Errorf(exitcode.Failed, "%s: %s: %s. Rolling it back failed, too: %s", f.Master, f.Part, f.Why, f.RollbackError).
			WithHint("journalctl -u hactl-upgrade -u kube-apiserver there; %s", onward)
	case r.Paused != nil:
		return true, exitcode.Errorf(exitcode.Refused, "%s paused the upgrade", r.Paused.By).WithHint("hactl upgrade apply continues")
	}
	return false, nil
}
