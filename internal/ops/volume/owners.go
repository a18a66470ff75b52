package volume

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/volumes"
)

// The control plane may be of a moment before or after a set. If a database has failed over in between, its operator would
// promote a copy that was a standby. So an owner gets the status that it had at the set's instant, before its volumes appear.

// ownedSet is an owner whose volumes are about to be restored from one set.
type ownedSet struct {
	owner volumes.Owner
	steps []*Step
	list  *Step // asks a node for the status that is stored with the set
}

// ownedSets leaves out an owner that has a volume which stays, or gets another copy: no status fits them all. A volume
// that is not in the backup stays, too, and may be that of a running primary.
func (c cluster) ownedSets(owners []volumes.Owner, plan []*Step) (sets []ownedSet) {
	for _, o := range owners {
		mine := slices.DeleteFunc(slices.Clone(plan), func(s *Step) bool { return !s.takesSet() || !slices.Contains(o.Claims, s.Claim) })
		if slices.ContainsFunc(o.Claims, func(claim string) bool { return c.optedOut[claim] }) {
			for _, s := range mine {
				s.addNote(keepsStatus(o))
			}
		}
		differs := func(s *Step) bool { return s.request.Set != mine[0].request.Set }
		if len(mine) == 0 || len(mine) != len(o.Claims) || slices.ContainsFunc(mine, differs) {
			continue
		}
		list := *mine[0]
		list.request.ID, list.request.List = rand.Text(), true
		sets = append(sets, ownedSet{o, mine, &list})
	}
	return sets
}

func (s *Step) takesSet() bool { return s.Planned() && !s.asked && s.request.Set != "" }

// rewindOwners gives the owners of the planned volumes the statuses of their sets. If that fails for one, its volumes stay missing.
func (c cluster) rewindOwners(ctx context.Context, api *apiclient.Client, plan []*Step, o Options) error {
	if !slices.ContainsFunc(plan, (*Step).takesSet) {
		return nil
	}
	owners, err := volumes.Owners(ctx, api)
	if err != nil {
		return err
	}
	var lists []*Step
	sets := c.ownedSets(owners, plan)
	for _, set := range sets {
		lists = append(lists, set.list)
	}
	if err := carryOut(ctx, api, lists, o.Progress); err != nil {
		return err
	}
	for _, set := range sets {
		set.rewind(o, func(status *volumes.OwnerStatus) error {
			webhooksMayStart := steps.Wait{Every: askEvery, Patience: noticeTime, Limit: time.Minute}
			return webhooksMayStart.Retry(ctx, func(ctx context.Context) error { return set.owner.SetStatus(ctx, api, status) })
		})
	}
	return context.Cause(ctx)
}

// rewind sets the status that the node has found, and notes the result in the steps.
func (set ownedSet) rewind(o Options, setStatus func(*volumes.OwnerStatus) error) {
	status, failure := set.list.listing.Owner, set.list.Why
	fits := set.owner.Had(status)
	if fits {
		if err := setStatus(status); err != nil {
			failure = err.Error()
		}
	}
	for _, s := range set.steps {
		switch {
		case failure != "" && o.Copies != Latest:
			s.State, s.Why = failed, fmt.Sprintf("%s cannot get the status of its copies' instant: %s", set.owner, failure)
			s.Note = fmt.Sprintf("to restore the volumes of %s without that status: %s %s", set.owner, o.command(namespaceOf(s.Claim)), Latest)
		case failure != "" || !fits:
			s.addNote(keepsStatus(set.owner))
		default:
			s.Owner = set.owner.String()
		}
	}
}

func keepsStatus(o volumes.Owner) string {
	return o.String() + " does not get the status of its copies' instant; if a database has failed over in between, check that its replicas agree"
}

func (s *Step) addNote(note string) {
	if s.Note != "" {
		note = s.Note + "; " + note
	}
	s.Note = note
}
