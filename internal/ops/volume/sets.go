package volume

import (
	"cmp"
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
		return !v.InUse() || v.Spec.Local == nil || c.optedOut[v.Claim()] || namespaceOf(v.Claim()) != namespaceOf(s.Claim)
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

// chooseCopies sets the copy of each step that the lists serve.
func (c cluster) chooseCopies(lists []*Step, o Options) {
	missing, unlisted := map[string][]*Step{}, map[string]bool{}
	for _, l := range lists {
		s, namespace := l.serves, namespaceOf(l.Claim)
		switch {
		case l.State == restored:
			s.State, s.Copied, s.Note = restored, l.Copied, "an earlier release has restored the latest copies in namespace "+namespace+", so "+misfit
		case l.State != listed:
			s.State, s.Why = l.State, l.Why
			unlisted[namespace] = unlisted[namespace] || l.State == failed
		case !l.listing.Present && len(l.listing.Copies) > 0:
			s.listing, s.Copied = l.listing, l.listing.Copies[0].At
			missing[namespace] = append(missing[namespace], s)
		}
	}
	for namespace, steps := range missing {
		set, note, refused := c.chooseSet(steps, o)
		if unlisted[namespace] && o.Copies != Latest {
			const unknown = "no set can be chosen for namespace %s while the copies of one of its volumes are unknown. To go on without that volume: %s %s"
			note, refused = fmt.Sprintf(unknown, namespace, o.command(namespace), Latest), true
		}
		for _, s := range steps {
			s.Note = note
			if refused {
				s.State, s.Why = failed, "no set of copies is chosen for its namespace"
			} else if chosen, found := s.copyIn(set); found {
				s.request.Set, s.Copied = set, chosen.At
			}
		}
	}
}

func (s *Step) copyIn(set string) (volumes.Copy, bool) {
	for _, c := range s.listing.Copies {
		if set != "" && c.Set == set {
			return c, true
		}
	}
	return volumes.Copy{}, false
}

// having returns how many of the steps have a copy in a set.
func having(steps []*Step, set string) (n int) {
	for _, s := range steps {
		if _, found := s.copyIn(set); found {
			n++
		}
	}
	return n
}

// largestSet returns the newest of the sets that most steps share, among those that qualify; zero: no two share one.
func largestSet(steps []*Step, qualifies func(volumes.Copy) bool) (best volumes.Copy) {
	most, seen := 2, map[string]bool{}
	for _, s := range steps {
		for _, c := range s.listing.Copies {
			if seen[c.Set] {
				continue
			}
			seen[c.Set] = true
			n := having(steps, c.Set)
			if better := cmp.Or(n-most, c.At.Compare(best.At)) > 0; better && qualifies(c) {
				best, most = c, n
			}
		}
	}
	return best
}

// begunSet returns the set with which an earlier run has begun to restore the namespace; empty: there is none.
func (c cluster) begunSet(steps []*Step, newest time.Time) string {
	for _, v := range c.siblings(steps[0]) {
		set := v.Request().Set
		if from := c.reports[v.Node()].Volumes[v.Name].Origin; set == "" && from.RestoredAt.After(newest) {
			set = from.Set
		}
		if having(steps, set) == len(steps) {
			return set
		}
	}
	return ""
}

// chooseSet returns the set for the missing volumes of one namespace. Those that are not in it get their latest copies. The note
// says what that costs. A set that is much older than the latest copies is the user's choice.
func (c cluster) chooseSet(steps []*Step, o Options) (set, note string, refused bool) {
	byAge := func(a, b *Step) int { return a.Copied.Compare(b.Copied) }
	oldest, newest := slices.MinFunc(steps, byAge).Copied, slices.MaxFunc(steps, byAge).Copied
	namespace, latest := namespaceOf(steps[0].Claim), steps[0].listing.Copies[0].Set
	if set := c.begunSet(steps, newest); set != "" && o.Copies != Latest {
		return set, "", false
	}
	if len(steps) < len(c.siblings(steps[0])) {
		note = othersStay(namespace)
	}
	if len(steps) == 1 {
		return "", note, false
	}
	if latest != "" && !slices.ContainsFunc(steps, func(s *Step) bool { return s.listing.Copies[0].Set != latest }) {
		return latest, note, false
	}
	isWhole := func(c volumes.Copy) bool { return having(steps, c.Set) == len(steps) }
	isRecent := func(c volumes.Copy) bool { return newest.Sub(c.At) <= volumes.LateAfter(o.Every) }
	last := largestSet(steps, isWhole)
	partial := largestSet(steps, func(c volumes.Copy) bool { return isRecent(c) && !isWhole(c) })
	apart := fmt.Sprintf("the latest copies of namespace %s are not of one instant, but up to %v apart", namespace, newest.Sub(oldest).Round(time.Second))
	lastSet := fmt.Sprintf("the last set, of %s, which is %v older than the newest copy", last.At.Format(time.RFC3339), newest.Sub(last.At).Round(time.Second))
	switch {
	case last.Set == "":
		return partial.Set, apart + ", and there is no earlier set of them all; so " + misfit, o.Copies == LastSet
	case o.Copies == Latest:
		return partial.Set, apart + ", so " + misfit, false
	case o.Copies == LastSet || isRecent(last):
		return last.Set, apart + "; so its volumes get " + lastSet, false
	}
	again := o.command(namespace)
	return "", fmt.Sprintf("%s. To get %s: %s %s. To get the latest copies, with which %s: %[3]s %[6]s", apart, lastSet, again, LastSet, misfit, Latest), true
}

func othersStay(namespace string) string {
	return fmt.Sprintf("the other volumes of namespace %s do not go back to these copies, so %s", namespace, misfit)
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
