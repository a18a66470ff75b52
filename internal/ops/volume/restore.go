package volume

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/workload"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/volumes"
)

const (
	askEvery = 2 * time.Second
	// noticeTime is more than Kubernetes needs to notice that a node has gone or come, also after a restore.
	noticeTime = 3 * time.Minute
	// beginTime is how long a node may take to begin, while it does no other restore.
	beginTime = 5 * time.Minute
)

// Options say which volumes to restore. Without Lost, All and Claim, those are the ones whose nodes report them missing.
type Options struct {
	Lost      []string // nodes that are gone for good
	To        string   // the node for their volumes; empty: hactl chooses
	All       bool     // ask each volume's node, since the reports may come from a backup
	Claim     string   // NAMESPACE/NAME: only this volume, which goes back to At
	At        time.Time
	Namespace string        // only its volumes; empty: those of all
	Copies    string        // LastSet or Latest, if those differ; empty: the set, unless it is much older
	Every     time.Duration // addons.storage.backup.every
	Dir       string        // addons.storage.path
	Progress  io.Writer
	// Confirm gets the plan before anything is written, and again if it turns out to have Notes; false ends the run without an error.
	Confirm func([]*Step) (bool, error)
}

func read(ctx context.Context, api *apiclient.Client) (c cluster, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var errs [4]error
	c.volumes, errs[0] = volumes.List(ctx, api) // before the reports, which have the answer to each request that is over
	c.reports, errs[1] = volumes.Reports(ctx, api)
	c.nodes, errs[2] = volumes.Nodes(ctx, api)
	c.optedOut, errs[3] = volumes.OptedOut(ctx, api)
	return c, cmp.Or(errs[:]...)
}

// Restore has nodes restore volumes from their last copies. It overwrites no data. Once the nodes are asked, the cluster
// finishes the work without it. The steps are also valid with an error.
func Restore(ctx context.Context, api *apiclient.Client, o Options) (plan []*Step, err error) {
	several := o.All || len(o.Lost) > 0
	unpaired, conflicting := (o.Claim == "") != o.At.IsZero(), o.Claim != "" && several
	if unpaired || conflicting {
		return nil, exitcode.Errorf(exitcode.Usage, "--claim and --at need each other, and go with neither --all nor --lost").
			WithHint("hactl volume restore --claim NAMESPACE/NAME --at '2h ago'")
	}
	if !slices.Contains([]string{"", LastSet, Latest}, o.Copies) {
		return nil, exitcode.Errorf(exitcode.Usage, "--copies %s is neither %s nor %s", plain.Word(o.Copies), LastSet, Latest).WithHint("hactl volume restore --help")
	}
	var c cluster
	steps.Wait{Every: askEvery, Patience: noticeTime}.For(ctx, func(context.Context) bool { // the nodes' states may come from a backup, too
		c, err = read(ctx, api)
		plan = c.plan(o)
		sound := err == nil && count(plan, failed) == 0
		return !o.All || sound
	})
	switch {
	case err != nil:
		return nil, exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status")
	case o.To != "" && len(o.Lost) == 0, o.To != "" && !c.nodes[o.To].Alive():
		return nil, exitcode.Errorf(exitcode.Usage, "--to %s needs --lost, and must name a node that is alive", plain.Word(o.To)).WithHint("kubectl get nodes")
	case len(plan) == 0 && o.Claim != "":
		return nil, exitcode.Errorf(exitcode.Refused, "the claim %s has no volume of the add-on storage", plain.Word(o.Claim)).WithHint("hactl volume ls")
	case o.Claim != "" && count(plan, skipped) == len(plan):
		return plan, exitcode.Errorf(exitcode.Refused, "the volume of claim %s is not restored: %s", plain.Word(o.Claim), plan[0].Why).WithHint("hactl volume ls")
	case len(plan) == 0 && !o.All:
		return nil, exitcode.Errorf(exitcode.Refused, "no volume is missing, or on a node that --lost names").
			WithHint("hactl volume ls; for one that was just emptied: hactl volume restore --all")
	}
	if count(plan, planned) > 0 {
		if yes, err := o.Confirm(plan); err != nil || !yes {
			return plan, err
		}
		lists := c.listSteps(plan)
		if err := carryOut(ctx, api, lists, o.Progress); err != nil {
			return plan, exitcode.Errorf(exitcode.Failed, "list the copies: %w", err).WithHint("hactl status, and then the same command again")
		}
		c.chooseCopies(lists, o)
		if len(lists) > 0 && len(Notes(plan)) > 0 && count(plan, planned) > 0 {
			if yes, err := o.Confirm(plan); err != nil || !yes {
				return plan, err
			}
		}
		if err := c.rewindOwners(ctx, api, plan, o); err != nil {
			return plan, exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("hactl status, and then the same command again")
		}
		if err := carryOut(ctx, api, plan, o.Progress); err != nil {
			return plan, exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("hactl status; the nodes go on, and the same command waits for them again")
		}
		awaitMounts(ctx, api, plan)
	}
	if n := count(plan, failed); n > 0 {
		return plan, exitcode.Errorf(exitcode.Failed, "%d of %d volumes are not restored", n, len(plan)).
			WithHint("the same command again, once the cause above is mended; see docs/volumes.md")
	}
	return plan, nil
}

func count(plan []*Step, state string) int {
	return len(slices.DeleteFunc(slices.Clone(plan), func(s *Step) bool { return s.State != state }))
}

func carryOut(ctx context.Context, api *apiclient.Client, plan []*Step, progress io.Writer) (err error) {
	began, busy, said := time.Now(), map[string]time.Time{}, 0
	done := steps.Wait{Every: askEvery}.For(ctx, func(ctx context.Context) bool {
		var c cluster
		if c, err = read(ctx, api); err != nil {
			return false
		}
		byName := map[string]*volumes.Volume{}
		for _, v := range c.volumes {
			byName[v.Name] = v
		}
		for _, s := range plan {
			if c.reports[s.To].Restoring && c.nodes[s.To].Alive() {
				busy[s.To] = time.Now()
			}
			switch v := byName[s.name]; {
			case s.State != planned:
			case time.Since(cmp.Or(busy[s.To], began)) > beginTime:
				s.State, s.Why = failed, s.unanswered()
			case v == nil: // it is being moved
			case s.asked:
				c.judge(s, v)
			default:
				request, _ := json.Marshal(s.request) // it has only strings, and a time in the past
				err = v.Annotate(ctx, api, volumes.RestoreRequest, string(request))
				s.asked = err == nil
			}
		}
		left := count(plan, planned)
		if left != said && left > 0 {
			steps.Say(progress, "waiting for %s%d of %d volumes", map[bool]string{true: "the lists of copies of "}[plan[0].request.List], left, len(plan))
		}
		said = left
		return left == 0
	})
	if done {
		return err
	}
	return cmp.Or(err, context.Cause(ctx))
}

func (s *Step) unanswered() string {
	what := "has not done it yet, and is still asked to"
	if s.request.List {
		what = "has not listed its copies"
	}
	return fmt.Sprintf("%s %s; see hactl status, or if that node is gone for good: hactl volume restore --lost %[1]s", s.To, what)
}

// awaitMounts gives the kubelets time to try again, which they do every two minutes. Until then, status takes a restored
// volume for missing.
func awaitMounts(ctx context.Context, api *apiclient.Client, plan []*Step) {
	isRestored := func(w workload.Stranded) bool {
		return slices.ContainsFunc(plan, func(s *Step) bool { return s.State == restored && s.Claim == w.Namespace+"/"+w.Claim })
	}
	steps.Wait{Every: askEvery, Patience: noticeTime, Limit: time.Minute}.For(ctx, func(ctx context.Context) bool {
		view, err := workload.Look(ctx, api)
		if err != nil {
			return false
		}
		stranded, err := view.Stranded(ctx)
		return err == nil && !slices.ContainsFunc(stranded, isRestored)
	})
}
