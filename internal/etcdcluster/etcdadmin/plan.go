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
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("%s %s: %v: %s", e.Step.Kind, e.Step.who(), ErrRefused, e.Why)
}

// Unwrap returns ErrRefused.
func (e *RefusedError) Unwrap() error { return ErrRefused }

func (s Step) who() string {
	if s.Peer.Name != "" {
		return s.Peer.Name
	}
	if s.Peer.URL != "" {
		return s.Peer.URL
	}
	return s.ID
}

// maxLearnerLag is how many log entries a learner may be behind and still be promoted. etcd
// itself requires only nine tenths of the log, so many more entries may be missing, and a new
// voter cannot agree to anything until it has them.
const maxLearnerLag = 1000

// node is a member with what matters for the rules.
type node struct {
	peer     etcddata.Peer
	urls     []string
	id       string
	learner  bool
	leader   bool
	healthy  bool // the member answers and follows a leader
	caughtUp bool // matters only for learners
	corrupt  bool
}

// is reports whether p means this member.
func (n node) is(p etcddata.Peer) bool {
	return n.peer.Name != "" && n.peer.Name == p.Name || slices.Contains(n.urls, p.URL)
}

// unidentified reports whether the member responded while the list of members could not be read.
func (n node) unidentified() bool { return n.peer.Name == "" && len(n.urls) == 0 }

func nodes(members []MemberStatus) []node {
	var index uint64
	for _, m := range members {
		index = max(index, m.Index)
	}
	var ns []node
	for _, m := range members {
		if m.IDText == "" || m.Unlisted {
			continue // the cluster has no member at this endpoint
		}
		n := node{
			peer: etcddata.Peer{Name: m.Name}, urls: m.PeerURLs, id: m.IDText,
			learner: m.Role == Learner, leader: m.Role == Leader,
			healthy:  m.Healthy(),
			caughtUp: m.Applied+maxLearnerLag >= index,
			corrupt:  slices.Contains(m.Alarms, Corrupt),
		}
		if len(m.PeerURLs) > 0 {
			n.peer.URL = m.PeerURLs[0]
		}
		ns = append(ns, n)
	}
	return ns
}

// Guard returns nil if a step may be taken now, or else a *RefusedError. A step is refused if
// the healthy voters are fewer than a quorum, or would be afterwards. A new member counts as a
// voter that is down, as it does for etcd (isConnectedToQuorumAfterAddingNewMemberSince).
// Otherwise etcd would refuse what Guard allows.
func Guard(members []MemberStatus, s Step) error { return guard(nodes(members), s) }

func guard(ns []node, s Step) error {
	refused := func(safe, format string, args ...any) error {
		return &RefusedError{Step: s, Why: fmt.Sprintf(format, args...), Safe: safe}
	}
	voters, healthy := count(ns)
	if healthy < majority.Of(voters) {
		return refused("bring members back until a quorum is there; if their data is permanently lost, restore a snapshot",
			"only %d of %d voters are healthy; a membership change needs %d", healthy, voters, majority.Of(voters))
	}
	i := slices.IndexFunc(ns, s.isAbout)
	switch s.Kind {
	case AddLearner:
		if err := guardAdd(ns, i, refused); err != nil {
			return err
		}
		if voters > 1 && healthy < majority.Of(voters+1) {
			down := listDown(ns)
			return refused(fmt.Sprintf("bring %s back first, or remove members that are permanently lost: hactl etcd member remove %s", strings.Join(down, " and "), down[0]),
				"only %d of %d voters are healthy; etcd accepts a new member only if %d are", healthy, voters, majority.Of(voters+1))
		}
		return nil
	case Promote:
		switch {
		case i < 0:
			return refused("hactl etcd member list shows the members", "there is no such member")
		case !ns[i].learner:
			return refused("nothing to do", "it votes already")
		case !ns[i].healthy:
			return refused("start it, or remove it", "it does not respond, so it is not known whether it has caught up")
		case !ns[i].caughtUp:
			return refused("wait until it has caught up", "it is still fetching the data")
		}
		return nil
	case Remove:
		switch {
		case i < 0:
			return refused("hactl etcd member list shows the members", "there is no such member")
		case ns[i].learner:
			return nil
		case voters == 1:
			return refused("add another member first", "it is the last voter")
		}
		left := healthy
		if ns[i].healthy {
			left--
		}
		if left < majority.Of(voters-1) {
			return refused("remove the members that are down first, or bring them back",
				"then only %d of %d voters would be healthy; a quorum is %d", left, voters-1, majority.Of(voters-1))
		}
		return nil
	default:
		return refused("", "no such step")
	}
}

func guardAdd(ns []node, same int, refused func(string, string, ...any) error) error {
	if same >= 0 {
		return refused("hactl etcd member replace replaces a member whose data is lost", "a member with this peer URL exists: %s", ns[same].id)
	}
	if i := slices.IndexFunc(ns, func(n node) bool { return n.corrupt }); i >= 0 {
		return refused(repairFirst(ns[i].peer.Name), "the data of %s is damaged; a new member might copy it", ns[i].peer.Name)
	}
	if i := slices.IndexFunc(ns, func(n node) bool { return n.learner }); i >= 0 {
		who := cmp.Or(ns[i].peer.Name, ns[i].id)
		return refused("hactl etcd member promote "+who+", or remove "+who, "%s is still a learner, and only one can be at a time", who)
	}
	return nil
}

// listDown returns the names of the voters that are not healthy.
func listDown(ns []node) []string {
	var names []string
	for _, n := range ns {
		if !n.learner && !n.healthy {
			names = append(names, cmp.Or(n.peer.Name, n.id))
		}
	}
	return names
}

func (s Step) isAbout(n node) bool {
	if s.ID != "" {
		return n.id == s.ID
	}
	return slices.Contains(n.urls, s.Peer.URL)
}

func count(ns []node) (voters, healthy int) {
	for _, n := range ns {
		if !n.learner {
			voters++
			if n.healthy {
				healthy++
			}
		}
	}
	return voters, healthy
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
	ns := nodes(members)
	for _, leave := range []struct {
		why   string
		which func(node) bool
	}{
		{"this learner is not in the configuration", func(n node) bool { return n.learner }},
		{"it is down and not in the configuration", func(n node) bool { return !n.healthy }},
	} {
		for _, n := range slices.Clone(ns) {
			if !leave.which(n) || n.unidentified() || slices.ContainsFunc(wanted, n.is) {
				continue
			}
			s := Step{Remove, n.peer, n.id, leave.why}
			if err := guard(ns, s); err != nil {
				return nil, err
			}
			steps, ns = append(steps, s), slices.DeleteFunc(ns, s.isAbout)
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
		if m.IDText != "" && (m.Name == ref || m.IDText == strings.TrimPrefix(ref, "0x") || slices.Contains(m.PeerURLs, ref)) {
			found = append(found, m)
		}
	}
	switch len(found) {
	case 0:
		if slices.ContainsFunc(nodes(members), node.unidentified) {
			return MemberStatus{}, fmt.Errorf("find %q: no member returned the list of members in time", ref)
		}
		return MemberStatus{}, fmt.Errorf("%w: %q", ErrNoMember, ref)
	case 1:
		return found[0], nil
	default:
		return MemberStatus{}, fmt.Errorf("%q means several members: %s and %s; give the id", ref, found[0].IDText, found[1].IDText)
	}
}
