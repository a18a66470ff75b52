package volume

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/volumes"
)

// The values of Options.Copies.
const (
	LastSet = "set"
	Latest  = "latest"
)

const misfit = "data that spans these volumes may not fit together: a replicated database can lose commits, and its replicas can disagree"

func namespaceOf(claim string) string { return volumes.Entry{Claim: claim}.Namespace() }

// siblings returns the volumes that are copied together with the step's, that one included.
func (c cluster) siblings(s *Step) []*volumes.Volume {
	return slices.DeleteFunc(slices.Clone(c.volumes), func(v *volumes.Volume) bool {
		return !v.InUse() || c.optedOut[v.Claim()] || namespaceOf(v.Claim()) != namespaceOf(s.Claim)
	})
}

// listSteps returns steps that only ask for the copies, for each planned step that may need a set. The reports cannot
// tell, since they may come from a backup.
func (c cluster) listSteps(plan []*Step) (lists []*Step) {
	for _, s := range plan {
		if s.Planned() && !s.asked && s.request.At.IsZero() && len(c.siblings(s)) > 1 {
			list := *s
			list.request.ID, list.request.List, list.serves = rand.Text(), true, s
			lists = append(lists, &list)
		}
	}
	return lists
}

// chooseCopies sets the copy of each step that the lists serve. It reports whether any gets another than its latest.
func (c cluster) chooseCopies(lists []*Step, o Options) (older bool) {
	missing := map[string][]*Step{}
	for _, l := range lists {
		switch s := l.serves; {
		case l.State != listed: // it has failed, or an earlier release has restored it
			s.State, s.Why, s.Copied = l.State, l.Why, l.Copied
		case !l.listing.Present && len(l.listing.Copies) > 0:
			s.listing, s.Copied = l.listing, l.listing.Copies[0].At
			missing[namespaceOf(s.Claim)] = append(missing[namespaceOf(s.Claim)], s)
		}
	}
	for _, steps := range missing {
		set, note, refused := c.chooseSet(steps, o)
		for _, s := range steps {
			s.Note = note
			if refused {
				s.State, s.Why = failed, "the copies of its namespace are not of one instant"
			} else if chosen, found := s.copyIn(set); found {
				older = older || chosen.At.Before(s.Copied)
				s.request.Set, s.Copied = set, chosen.At
			}
		}
	}
	return older
}

func (s *Step) copyIn(set string) (volumes.Copy, bool) {
	for _, c := range s.listing.Copies {
		if set != "" && c.Set == set {
			return c, true
		}
	}
	return volumes.Copy{}, false
}

func allHave(steps []*Step, set string) bool {
	return !slices.ContainsFunc(steps, func(s *Step) bool { _, found := s.copyIn(set); return !found })
}

// chooseSet returns the set for the missing volumes of one namespace; empty: each gets its latest copy. The note says
// what that costs. A set that is much older than the latest copies is the user's choice.
func (c cluster) chooseSet(steps []*Step, o Options) (set, note string, refused bool) {
	byAge := func(a, b *Step) int { return a.Copied.Compare(b.Copied) }
	oldest, newest := slices.MinFunc(steps, byAge).Copied, slices.MaxFunc(steps, byAge).Copied
	namespace, siblings := namespaceOf(steps[0].Claim), c.siblings(steps[0])
	for _, v := range siblings { // an earlier run has restored some of a set
		if from := c.reports[v.Node()].Volumes[v.Name].Origin; o.Copies != Latest && from.RestoredAt.After(newest) && allHave(steps, from.Set) {
			return from.Set, "", false
		}
	}
	if len(steps) < len(siblings) {
		note = fmt.Sprintf("the other volumes of namespace %s do not go back to these copies, so %s", namespace, misfit)
	}
	at := slices.IndexFunc(steps[0].listing.Copies, func(c volumes.Copy) bool { return allHave(steps, c.Set) })
	if len(steps) == 1 {
		return "", note, false
	}
	apart := fmt.Sprintf("the latest copies of namespace %s are not of one instant, but up to %s apart", namespace, newest.Sub(oldest).Round(time.Second))
	if at < 0 {
		return "", apart + ", and there is no earlier set; with the latest copies, " + misfit, o.Copies == LastSet
	}
	last := steps[0].listing.Copies[at]
	lastSet := fmt.Sprintf("the last set, of %s, which is %s older than the newest copy", last.At.Format(time.RFC3339), newest.Sub(last.At).Round(time.Second))
	switch {
	case !slices.ContainsFunc(steps, func(s *Step) bool { return s.listing.Copies[0].Set != last.Set }):
		return last.Set, note, false
	case o.Copies == Latest:
		return "", apart + ", so " + misfit, false
	case o.Copies == LastSet || newest.Sub(last.At) <= volumes.LateAfter(o.Every):
		return last.Set, apart + "; so its volumes get " + lastSet, false
	}
	again := o.command(namespace)
	return "", fmt.Sprintf("%s. To get %s: %s %s. To get the latest copies, with which %s: %[3]s %[6]s", apart, lastSet, again, LastSet, misfit, Latest), true
}

// command returns how to repeat the run for one namespace, up to the value of --copies.
func (o Options) command(namespace string) string {
	words := []string{"hactl volume restore", "-n", namespace}
	if o.All {
		words = append(words, "--all")
	}
	for _, node := range o.Lost {
		words = append(words, "--lost", plain.Word(node))
	}
	if o.To != "" {
		words = append(words, "--to", plain.Word(o.To))
	}
	return strings.Join(append(words, "--copies"), " ")
}

// Notes returns what the steps' namespaces should know, each once.
func Notes(plan []*Step) (notes []string) {
	for _, s := range plan {
		if s.Note != "" && !slices.Contains(notes, s.Note) {
			notes = append(notes, s.Note)
		}
	}
	return notes
}
