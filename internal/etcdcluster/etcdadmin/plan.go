package etcdadmin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// StepKind is what a Step does.
type StepKind string

// The kinds of steps.
const (
	AddLearner StepKind = "add-learner" // add a member, which does not vote yet
	Promote    StepKind = "promote"     // let a learner vote, once it has caught up
	Remove     StepKind = "remove"      // remove a member
)

// Step is one change of the membership.
type Step struct {
	Kind StepKind      `json:"step"`
	Peer etcddata.Peer `json:"member"`       // the member; one that was never started has no name
	ID   string        `json:"id,omitempty"` // the member's ID; unknown before it is added
	Why  string        `json:"why"`
}

func (s Step) String() string {
	who := cmp.Or(s.Peer.Name, s.Peer.URL)
	if s.ID != "" {
		who += " (" + s.ID + ")"
	}
	return fmt.Sprintf("%s %s: %s", s.Kind, who, s.Why)
}

// RefusedError says why a step would put the cluster at risk. It wraps ErrRefused.
type RefusedError struct {
	Step Step
	Why  string
	Safe string // what would be safe instead

	LastVoter bool // the step would remove the only voter
	lags      bool // the learner may still catch up
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("%s %s: %v: %s", e.Step.Kind, e.Step.who(), ErrRefused, e.Why)
}

// Unwrap returns ErrRefused.
func (e *RefusedError) Unwrap() error { return ErrRefused }

func (s Step) who() string { return cmp.Or(s.Peer.Name, s.Peer.URL, s.ID) }

// refuse returns a *RefusedError for s. safe says what would be safe instead.
func (s Step) refuse(safe, format string, args ...any) error {
	return &RefusedError{Step: s, Why: fmt.Sprintf(format, args...), Safe: safe}
}

// stepOn names other work than a change of the membership, for a refusal.
func stepOn(kind StepKind, who string) Step { return Step{Kind: kind, Peer: etcddata.Peer{Name: who}} }

// maxLearnerLag is how many log entries a learner may be behind and still be promoted. etcd
// itself requires only nine tenths of the log, so many more entries may be missing, and a new
// voter cannot agree to anything until it has them.
const maxLearnerLag = 1000

// caughtUp reports whether m has nearly all entries that any of members knows.
func (m MemberStatus) caughtUp(members []MemberStatus) bool {
	return !slices.ContainsFunc(members, func(o MemberStatus) bool { return m.Applied+maxLearnerLag < o.Index })
}

// is reports whether p means this member.
func (m MemberStatus) is(p etcddata.Peer) bool {
	byName := m.Name != "" && m.Name == p.Name
	return byName || slices.Contains(m.PeerURLs, p.URL)
}

// unidentified reports whether the member responded while the list of members could not be read.
func (m MemberStatus) unidentified() bool { return m.Name == "" && len(m.PeerURLs) == 0 }

func (m MemberStatus) peer() etcddata.Peer {
	return etcddata.Peer{Name: m.Name, URL: wire.FirstURL(m.PeerURLs)}
}

// onlyMembers drops the endpoints at which the cluster has no member, or none that is known.
func onlyMembers(all []MemberStatus) []MemberStatus {
	return slices.DeleteFunc(WithoutUnlisted(all), func(m MemberStatus) bool { return m.IDText == "" })
}

// Guard returns nil if a step may be taken now, or else a *RefusedError. A step is refused if
// the healthy voters are fewer than a quorum, or would be afterwards. A new member counts as a
// voter that is down, as it does for etcd (isConnectedToQuorumAfterAddingNewMemberSince).
// Otherwise etcd would refuse what Guard allows.
func Guard(members []MemberStatus, s Step) error {
	ms := onlyMembers(members)
	healthy, voters := Voters(ms)
	if healthy < majority.Of(voters) {
		return s.refuse("bring members back until a quorum is there; if their data is permanently lost, restore a snapshot",
			"only %d of %d voters are healthy; a membership change needs %d", healthy, voters, majority.Of(voters))
	}
	i := slices.IndexFunc(ms, s.isAbout)
	switch s.Kind {
	case AddLearner:
		if err := guardAdd(ms, s); err != nil {
			return err
		}
		if voters > 1 && healthy < majority.Of(voters+1) {
			down := listDown(ms)
			return s.refuse(fmt.Sprintf("bring %s back first, or remove members that are permanently lost: hactl etcd member remove %s",
				strings.Join(down, " and "), down[0]),
				"only %d of %d voters are healthy; etcd accepts a new member only if %d are", healthy, voters, majority.Of(voters+1))
		}
		return nil
	case Promote:
		switch {
		case i < 0:
			return s.refuse("hactl etcd member list shows the members", "there is no such member")
		case ms[i].Role != Learner:
			return s.refuse("nothing to do", "it votes already")
		case !ms[i].Healthy():
			return &RefusedError{Step: s, Why: "it does not respond, so it is not known whether it has caught up", Safe: "start it, or remove it", lags: true}
		case !ms[i].caughtUp(members):
			return &RefusedError{Step: s, Why: "it is still fetching the data", Safe: "wait until it has caught up", lags: true}
		}
		return nil
	case Remove:
		switch {
		case i < 0:
			return s.refuse("hactl etcd member list shows the members", "there is no such member")
		case ms[i].Role == Learner:
			return nil
		case voters == 1:
			return &RefusedError{Step: s, Why: "it is the last voter", Safe: "add another member first", LastVoter: true}
		}
		left := healthy
		if ms[i].Healthy() {
			left--
		}
		if left < majority.Of(voters-1) {
			return s.refuse("remove the members that are down first, or bring them back",
				"then only %d of %d voters would be healthy; a quorum is %d", left, voters-1, majority.Of(voters-1))
		}
		return nil
	default:
		return s.refuse("", "no such step")
	}
}

func guardAdd(ms []MemberStatus, s Step) error {
	if i := slices.IndexFunc(ms, s.isAbout); i >= 0 {
		return s.refuse("hactl etcd member replace replaces a member whose data is lost", "a member with this peer URL exists: %s", ms[i].IDText)
	}
	if i := slices.IndexFunc(ms, MemberStatus.isCorrupt); i >= 0 {
		return s.refuse(repairFirst(ms[i].Name), "the data of %s is damaged; a new member might copy it", ms[i].Name)
	}
	if i := slices.IndexFunc(ms, func(m MemberStatus) bool { return m.Role == Learner }); i >= 0 {
		who := nameOf(ms[i])
		return s.refuse("hactl etcd member promote "+who+", or remove "+who, "%s is still a learner, and only one can be at a time", who)
	}
	return nil
}

// listDown returns the names of the voters that are not healthy.
func listDown(ms []MemberStatus) []string {
	var names []string
	for _, m := range ms {
		if m.Role != Learner && !m.Healthy() {
			names = append(names, nameOf(m))
		}
	}
	return names
}

func (s Step) isAbout(m MemberStatus) bool {
	if s.ID != "" {
		return m.IDText == s.ID
	}
	return slices.Contains(m.PeerURLs, s.Peer.URL)
}

// RemovalsBeforeAdd returns the steps that must come before a member is added: first learners that are
// not in wanted leave, then dead voters that are not. Even a machine that takes its own member slot
// again needs them, whichever masters are still to come. A member is in wanted if its name is,
// even if its address has changed; a member without a name is recognised by its peer URL. A
// member in wanted is never removed, even if it is down, because it may come back.
//
// Guard allows each of the steps. If that is impossible, RemovalsBeforeAdd returns a *RefusedError and
// no steps.
func RemovalsBeforeAdd(members []MemberStatus, wanted []etcddata.Peer) ([]Step, error) {
	if err := checkWanted(wanted); err != nil {
		return nil, err
	}
	var steps []Step
	ms := onlyMembers(members)
	for _, leave := range []struct {
		why   string
		which func(MemberStatus) bool
	}{
		{"this learner is not in the configuration", func(m MemberStatus) bool { return m.Role == Learner }},
		{"it is down and not in the configuration", func(m MemberStatus) bool { return !m.Healthy() }},
	} {
		for _, m := range slices.Clone(ms) {
			if !leave.which(m) || m.unidentified() || slices.ContainsFunc(wanted, m.is) {
				continue
			}
			s := Step{Remove, m.peer(), m.IDText, leave.why}
			if err := Guard(ms, s); err != nil {
				return nil, err
			}
			steps, ms = append(steps, s), slices.DeleteFunc(ms, s.isAbout)
		}
	}
	return steps, nil
}

func checkWanted(wanted []etcddata.Peer) error {
	if len(wanted) == 0 {
		return errors.New("make room for the masters: no masters given")
	}
	seen := map[string]bool{}
	for _, p := range wanted {
		if _, err := wire.ParseURL(p.URL); err != nil {
			return fmt.Errorf("make room for the masters: member %s: %w", p.Name, err)
		}
		if seen[p.URL] {
			return fmt.Errorf("make room for the masters: two members at %s", p.URL)
		}
		seen[p.URL] = true
	}
	return nil
}

// Find returns the member whose name, ID or peer URL is ref. It returns ErrNoMember if there is
// none, and another error if there are several.
func Find(members []MemberStatus, ref string) (MemberStatus, error) {
	var found []MemberStatus
	if ref == "" {
		return MemberStatus{}, fmt.Errorf("%w: no name or id given", ErrNoMember)
	}
	for _, m := range members {
		if meant := m.Name == ref || m.IDText == strings.TrimPrefix(ref, "0x") || slices.Contains(m.PeerURLs, ref); m.IDText != "" && meant {
			found = append(found, m)
		}
	}
	switch len(found) {
	case 0:
		if slices.ContainsFunc(onlyMembers(members), MemberStatus.unidentified) {
			return MemberStatus{}, fmt.Errorf("find %q: no member returned the list of members in time", ref)
		}
		return MemberStatus{}, fmt.Errorf("%w: %q", ErrNoMember, ref)
	case 1:
		return found[0], nil
	default:
		return MemberStatus{}, fmt.Errorf("%q means several members: %s and %s; give the id", ref, found[0].IDText, found[1].IDText)
	}
}
