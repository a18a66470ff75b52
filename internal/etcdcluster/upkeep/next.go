package upkeep

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

// The limits of the rules, in percent of a member's quota.
const (
	// Full is when a database file is too large for the alarm NOSPACE to end.
	Full = etcdadmin.QuotaShare
	// MaxDataShare is how large the data may be for a defragmentation to end the alarm for more
	// than a moment.
	MaxDataShare = 80
)

// MinGain is how many bytes a defragmentation must free to be worthwhile.
const MinGain = 100 << 20

// Kind is the kind of an action.
type Kind string

// The kinds of actions.
const (
	Nothing    Kind = "nothing"
	Compact    Kind = "compact"    // drop all history
	Defragment Kind = "defragment" // this master's member, or the one in Action.To
	Disarm     Kind = "disarm"     // end the alarm NOSPACE
)

// Action is what this master should do now, and why.
type Action struct {
	Kind Kind
	Why  string
	// To is the member's client URL with Defragment, if that belongs to another master.
	To string
}

// View is everything on which the decision depends.
type View struct {
	Members []etcdadmin.MemberStatus
	Self    string // the client URL of this master's member
	// Share is how much of its file must be unused for a member to be defragmented, in percent;
	// 0: defragment only to end an alarm.
	Share int
	// Free is how many bytes are free on the disk of this member's data.
	Free int64
	// Quiet says that this member's clients would not notice a defragmentation.
	Quiet bool
	// Compacted says that this master has just dropped all history.
	Compacted bool
	// Late says that the alarm should have ended by now. Then an agent also does the work of
	// others, which may be dead.
	Late bool
}

// Own returns this master's member, or nil.
func (v View) Own() *etcdadmin.MemberStatus {
	i := slices.IndexFunc(v.Members, func(m etcdadmin.MemberStatus) bool { return m.Endpoint == v.Self })
	if i < 0 {
		return nil
	}
	return &v.Members[i]
}

// Next returns what this master should do now. If something is wrong with the cluster, this is
// nothing, except to end the alarm NOSPACE.
func Next(v View) Action {
	v.Members = etcdadmin.WithoutUnlisted(v.Members)
	own := v.Own()
	if own == nil || !own.Healthy() {
		return nothing("this master's member is not well")
	}
	self := *own
	for _, m := range v.Members {
		if m.Role == etcdadmin.Learner {
			return nothing("%s is a learner", title(m))
		}
	}
	for _, a := range etcdadmin.Alarms(v.Members) {
		if a.Kind != etcdadmin.NoSpace {
			return nothing("there is the alarm %s of %s", a.Kind, a.Cause())
		}
	}
	if IsOutOfSpace(v.Members) {
		return v.repair(self)
	}
	return v.defragIfFragmented(self)
}

// IsOutOfSpace reports whether etcd refuses writes because a database has reached its quota.
func IsOutOfSpace(ms []etcdadmin.MemberStatus) bool {
	return etcdadmin.HasAlarm(ms, etcdadmin.NoSpace)
}

func nothing(format string, args ...any) Action {
	return Action{Kind: Nothing, Why: fmt.Sprintf(format, args...)}
}

// repair returns the next step to end the alarm: drop all history, free the space that it used,
// and disarm. A quorum is enough for this, because the cluster accepts no writes anyway.
func (v View) repair(self etcdadmin.MemberStatus) Action {
	if !etcdadmin.Quorum(v.Members) {
		return nothing("there is no quorum")
	}
	acts := self.Role == etcdadmin.Leader || v.Late
	if acts && !v.Compacted {
		return Action{Kind: Compact, Why: "etcd is out of space"}
	}
	other := slices.IndexFunc(v.Members, func(m etcdadmin.MemberStatus) bool {
		return m.Endpoint != v.Self && m.Healthy() && isFull(m) && DefragHelps(m)
	})
	switch {
	case isFull(self) && !DefragHelps(self):
		return nothing("the data themselves take up %s's quota", title(self))
	case isFull(self) && self.Role == etcdadmin.Leader && other >= 0 && !v.Late:
		return nothing("followers come first")
	case isFull(self):
		return v.defragIfSpace(self, "etcd is out of space")
	case !acts:
		return nothing("it has space again")
	case other >= 0 && v.Late:
		return Action{Defragment, "etcd is out of space, and its own agent does nothing", v.Members[other].Endpoint}
	}
	for _, m := range v.Members {
		if m.Healthy() && isFull(m) {
			return nothing("%s is still full", title(m))
		}
	}
	return Action{Kind: Disarm, Why: "every member has space again"}
}

// defragIfFragmented returns a defragmentation if there is enough unused space.
func (v View) defragIfFragmented(self etcdadmin.MemberStatus) Action {
	if v.Share <= 0 {
		return nothing("it is switched off")
	}
	well, all := etcdadmin.Voters(v.Members)
	if well < all {
		return nothing("only %d of %d voters are healthy", well, all)
	}
	if !v.isFragmented(self) {
		return nothing("it is not worth it")
	}
	if all == 1 || !v.Quiet {
		// The clients would have to wait. That is justified only if the alarm is near.
		if self.DBQuota == 0 || self.DBSize*100 < self.DBQuota*MaxDataShare {
			return nothing("its clients would have to wait")
		}
	}
	if self.Role == etcdadmin.Leader && slices.ContainsFunc(v.Members, func(m etcdadmin.MemberStatus) bool {
		return m.Endpoint != v.Self && v.isFragmented(m)
	}) {
		return nothing("followers come first")
	}
	return v.defragIfSpace(self, fmt.Sprintf("%d %% of its file are free", 100*(self.DBSize-self.DBInUse)/self.DBSize))
}

func (v View) isFragmented(m etcdadmin.MemberStatus) bool {
	free := m.DBSize - m.DBInUse
	return free >= MinGain && free*100 >= m.DBSize*int64(v.Share)
}

// defragIfSpace returns a defragmentation if the disk has room for the copy that it makes.
func (v View) defragIfSpace(self etcdadmin.MemberStatus, why string) Action {
	if need := self.DBInUse + self.DBInUse/10 + 64<<20; v.Free < need {
		return nothing("its disk has %d MiB left, the copy needs %d", v.Free>>20, need>>20)
	}
	return Action{Kind: Defragment, Why: why}
}

func isFull(m etcdadmin.MemberStatus) bool {
	return m.DBQuota > 0 && m.DBSize*100 >= m.DBQuota*Full
}

// DefragHelps reports whether a defragmentation would free enough of the member's quota to end the
// alarm.
func DefragHelps(m etcdadmin.MemberStatus) bool {
	return m.DBQuota == 0 || m.DBInUse*100 < m.DBQuota*MaxDataShare
}

func title(m etcdadmin.MemberStatus) string { return cmp.Or(m.Name, m.IDText, m.Endpoint) }
