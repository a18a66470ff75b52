package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Limits used by the rules.
const (
	// CertificateWarn and CertificateCritical are the remaining times at which a certificate is a
	// warning, and at which it degrades the cluster.
	CertificateWarn     = 30 * 24 * time.Hour
	CertificateCritical = 7 * 24 * time.Hour
	// SkewLimit is how much a master's clock may differ.
	SkewLimit = 500 * time.Millisecond
	// BehindLimit is how many raft entries a member may be behind the leader: as many as etcd
	// keeps for slow followers (its SnapshotCatchUpEntries). A member that is further behind needs
	// a whole snapshot.
	BehindLimit = 5000
	// FullLimit is the share of the quota from which a database is a warning.
	FullLimit = 0.8
	// SilentSlack is how long after two TTLs without a sign of the holder another one should have
	// taken over: one TTL passes before it may, the rest is for its start and for differences
	// between clocks.
	SilentSlack = 3 * time.Second
	// A process flaps if it was restarted at least FlapRestarts times, and has not run for
	// FlapWindow since.
	FlapRestarts = 3
	FlapWindow   = 10 * time.Minute
)

// Judge sets r's Verdict, Answered and Reasons, and the certificates' DaysLeft, from the rest of
// r. It is a pure function whose only clock is r.Time, and can be called again.
//
// The health follows from the most serious reason: down for LevelDown, else degraded for
// LevelDegraded, else healthy. Warnings do not change it. If something is Unknown and no other
// reason covers that, it is a reason itself: unknown never counts as healthy.
func Judge(r *Report) {
	j := &judge{r: r, hint: hints{dev: r.Dev, dir: r.DevDir, masters: r.Masters}, lost: map[string]bool{}, reasons: []Reason{}}
	r.Answered = answered(r)
	j.restores()
	if r.Answered {
		j.spares()
		j.lostMasters()
		j.outsiders()
		j.histories()
		j.etcd()
		j.apiServers()
		j.caches()
		j.frontDoor()
		j.vip()
		j.balancers()
		j.singletons()
	} else {
		j.nothing()
	}
	j.masters()
	j.maintenance()
	j.backups()
	j.storage()
	j.unknown()
	j.nodes()
	j.workloads()
	j.addons() // last: they hide nothing about the control plane

	slices.SortStableFunc(j.reasons, func(a, b Reason) int { return cmp.Compare(weight(b.Level), weight(a.Level)) })
	r.Reasons = j.reasons
	r.Verdict = Healthy
	if len(r.Reasons) > 0 {
		switch r.Reasons[0].Level {
		case LevelDown:
			r.Verdict = Down
		case LevelDegraded:
			r.Verdict = Degraded
		}
	}
}

type judge struct {
	r       *Report
	hint    hints
	lost    map[string]bool // masters on which nothing answers, or that are not members: reported once, not for each part
	reasons []Reason
}

func (j *judge) add(level Level, code, object, hint, format string, args ...any) {
	j.reasons = append(j.reasons, Reason{
		Level: level, Code: code, Object: object, Hint: hint, Text: fmt.Sprintf(format, args...),
	})
}

// has reports whether there is a reason with the code already.
func (j *judge) has(code string) bool {
	return slices.ContainsFunc(j.reasons, func(x Reason) bool { return x.Code == code })
}

func weight(l Level) int { return slices.Index([]Level{Warning, LevelDegraded, LevelDown}, l) }

// nothing is the only reason if no part of the cluster answered: all others would follow from it,
// or are unknown.
func (j *judge) nothing() {
	asked := j.r.Etcd.Quorum == No ||
		slices.ContainsFunc(j.r.APIServers, func(a APIServer) bool { return a.Ready == No }) ||
		slices.ContainsFunc(j.r.Balancers, func(b Balancer) bool { return b.Serving == No })
	if !asked {
		j.add(LevelDown, CodeNothingAnswers, "cluster", j.hint.reach(), "no part of the cluster could be asked%s", because(j.r.Etcd.Why))
		return
	}
	hint := j.hint.reach()
	if j.onlyRestore() {
		hint = j.hint.restore()
	}
	j.add(LevelDown, CodeNothingAnswers, "cluster", hint,
		"no etcd member, API server, balancer or agent responded: every master is down, or this machine is cut off")
}

// lostMasters finds the masters on which no part answers.
func (j *judge) lostMasters() {
	for _, m := range j.r.Masters {
		switch {
		case !j.silent(&m):
			continue
		case j.isSurplus(m.Name):
			j.add(Warning, CodeSpareMissing, m.Name, j.hint.start(m.Name, m.Agent.Error),
				"spare %s is unreachable%s", m.Name, because(m.Agent.Error))
		default:
			j.add(LevelDegraded, CodeMasterUnreachable, m.Name, j.hint.start(m.Name, m.Agent.Error),
				"nothing responds on %s: %s%s", m.Name, j.hint.unreachableCause(m.Agent.Error), because(m.Agent.Error))
		}
		j.lost[m.Name] = true
	}
}

func (j *judge) silent(m *Master) bool {
	return !m.Agent.Reachable && m.ProcessesFrom == "" &&
		!slices.ContainsFunc(j.r.Etcd.Members, func(e Member) bool { return e.Name == m.Name && e.Reachable }) &&
		!slices.ContainsFunc(j.r.APIServers, func(a APIServer) bool {
			heard := a.Ready != No || a.Live != No || a.Latency > 0
			return a.Master == m.Name && heard
		}) &&
		!slices.ContainsFunc(j.r.Balancers, func(b Balancer) bool {
			heard := b.Serving != No || b.Latency > 0 || len(b.Backends) > 0
			return b.Name == m.Name && heard
		})
}

// answered reports whether any part of the cluster answered. A supervisor's socket does not
// count, since it belongs to this machine.
func answered(r *Report) bool {
	if endpointServes := r.FrontDoor != nil && r.FrontDoor.Serving == Yes; endpointServes || r.Etcd.Quorum == Yes {
		return true
	}
	return slices.ContainsFunc(r.Etcd.Members, func(m Member) bool { return m.Reachable }) ||
		slices.ContainsFunc(r.APIServers, func(a APIServer) bool { return a.Ready == Yes || a.Live == Yes || a.Latency > 0 }) ||
		slices.ContainsFunc(r.Balancers, func(b Balancer) bool { return b.Serving == Yes || len(b.Backends) > 0 }) ||
		slices.ContainsFunc(r.Masters, func(m Master) bool { return m.Agent.Reachable })
}

// unknown adds a reason for what is unknown, so that it never counts as healthy.
func (j *judge) unknown() {
	// What a spare does not report has no effect on how the cluster works.
	unknown := slices.DeleteFunc(slices.Clone(j.r.Unknown), func(u Unknown) bool { return j.isSurplus(u.Object) })
	if len(unknown) == 0 || slices.ContainsFunc(j.reasons, func(r Reason) bool { return r.Level != Warning }) {
		return
	}
	u := unknown[0]
	more := ""
	if n := len(unknown) - 1; n > 0 {
		more = fmt.Sprintf(" (and %d more)", n)
	}
	j.add(LevelDegraded, CodeUnknown, u.Object, "", "the %s of %s are unknown: %s%s", u.What, u.Object, u.Why, more)
}
