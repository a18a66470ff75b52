package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/majority"
)

func (j *judge) etcd() {
	e := &j.r.Etcd
	switch e.Quorum {
	case Yes:
	case No:
		up, voters := countVoters(e)
		lost := slices.DeleteFunc(lostMembers(e), j.dataLost) // starting those does not help
		off := slices.DeleteFunc(slices.Clone(lost), func(name string) bool {
			return !slices.ContainsFunc(j.r.Masters, func(m Master) bool { return m.Name == name && j.lost[name] && !refused(m.Agent.Error) })
		})
		hint := j.hint.quorum(lost, off)
		if on, lost, only := j.onlyRecovery(); only {
			hint = j.hint.recover(on, lost)
		}
		if j.onlyRestore() {
			hint = j.hint.restore()
		}
		j.add(LevelDown, CodeEtcdNoQuorum, "etcd", hint,
			"etcd has no quorum: %d of %d voters are reachable from this machine, %d are needed%s", up, voters, majority.Of(voters), because(e.Why))
	default:
		j.add(LevelDegraded, CodeEtcdUnknown, "etcd", "", "it is unknown whether etcd has a quorum%s", because(e.Why))
	}
	j.clusters()
	j.alarms()
	for i := range e.Members {
		j.member(&e.Members[i])
	}
	j.membership()
	j.spare()
	j.differ(CodeEtcdVersions, "etcd", "etcd members run different versions", etcdVersions(j.r))
}

// clusters reports separate clusters: a master that was only cut off was recovered or restored,
// and both sides continue.
func (j *judge) clusters() {
	all := j.r.Etcd.Clusters
	if len(all) < 2 {
		return
	}
	var who []string
	for _, masters := range all {
		who = append(who, strings.Join(masters, " and "))
	}
	j.add(LevelDown, CodeEtcdTwoClusters, "etcd", j.hint.oneCluster(all),
		"there are %d clusters, each with writes that the others lack: one of %s", len(all), strings.Join(who, ", one of "))
}

// inAnother reports whether the master is in another cluster than the members.
func (j *judge) inAnother(master string) bool {
	all := j.r.Etcd.Clusters
	return len(all) > 1 && slices.ContainsFunc(all[1:], func(masters []string) bool { return slices.Contains(masters, master) })
}

// noMember stands for the cause of an alarm that names no present member.
const noMember = "a former or unknown member"

// alarms reports alarms. With either one, all members refuse requests, whoever raised it: NOSPACE
// blocks all writes, CORRUPT everything.
func (j *judge) alarms() {
	raised := map[string][]string{}
	for _, m := range j.r.Etcd.Members {
		for _, a := range m.Alarms {
			raised[a] = append(raised[a], memberName(&m))
		}
	}
	for _, a := range j.r.Etcd.Alarms {
		if raised[a] == nil {
			raised[a] = []string{noMember}
		}
	}
	for _, a := range slices.Sorted(maps.Keys(raised)) {
		switch who := strings.Join(raised[a], ", "); {
		case a == "NOSPACE":
			j.noSpace(who)
		case a == "CORRUPT" && who == noMember:
			j.add(LevelDown, CodeEtcdAlarm, "etcd", j.hint.anywhere("etcd alarm disarm"),
				"etcd refuses every request: alarm CORRUPT, which names no present member. Once a majority has the same data, hactl clears it")
		case a == "CORRUPT":
			j.add(LevelDown, CodeEtcdAlarm, "etcd", j.hint.anywhere("etcd alarm list"),
				"etcd refuses every request: alarm CORRUPT, the data of %s differ from the others'", who)
		default:
			j.add(LevelDegraded, CodeEtcdAlarm, "etcd", j.hint.anywhere("etcd alarm list"), "alarm %s of %s", a, who)
		}
	}
}

// maxDataShare is the share of its quota up to which a member may use space for the agents to end the
// alarm automatically; package upkeep has the rule.
const maxDataShare = 0.8

// compactionGrace is how long the agents take to drop what etcd keeps of the past.
const compactionGrace = 2 * time.Minute

// OutOfSpace reports whether there is an alarm about a full database.
func (e *Etcd) OutOfSpace() bool {
	return slices.Contains(e.Alarms, "NOSPACE") || slices.ContainsFunc(e.Members, func(m Member) bool { return slices.Contains(m.Alarms, "NOSPACE") })
}

func (j *judge) noSpace(who string) {
	e := &j.r.Etcd
	agents := slices.ContainsFunc(j.r.Masters, func(m Master) bool { return m.Agent.Reachable })
	fullOfData := slices.ContainsFunc(e.Members, func(m Member) bool { return e.Quota > 0 && float64(m.DBInUse) >= maxDataShare*float64(e.Quota) })
	since := j.r.Since(Reason{Code: CodeEtcdUsage, Object: "etcd"})
	switch {
	case fullOfData && !since.IsZero() && j.r.Time.Sub(since) > compactionGrace:
		j.add(LevelDown, CodeEtcdAlarm, "etcd", j.hint.anywhere("etcd usage"),
			"etcd refuses every write: its database is full (alarm NOSPACE of %s). Delete something, and hactl clears the alarm", who)
	case fullOfData:
		j.add(LevelDown, CodeEtcdAlarm, "etcd", j.hint.anywhere("etcd usage"),
			"etcd refuses every write: its database is full (alarm NOSPACE of %s). "+
				"hactl is dropping old revisions; if that is not enough, something must be deleted", who)
	case agents:
		j.add(LevelDown, CodeEtcdAlarm, "etcd", j.hint.anywhere("events --unit hactl-etcd"),
			"etcd refuses every write: its database was full (alarm NOSPACE of %s). hactl is freeing space, and then clears the alarm", who)
	default:
		j.add(LevelDown, CodeEtcdAlarm, "etcd", j.hint.anywhere("etcd alarm repair"),
			"etcd refuses every write: alarm NOSPACE, the database of %s reached its quota", who)
	}
}

func (j *judge) member(m *Member) {
	e := &j.r.Etcd
	object := "etcd/" + memberName(m)
	if m.MovedTo != "" {
		j.add(LevelDegraded, CodeEtcdMemberAddress, object, j.hint.hactl(m.Name, "bootstrap"),
			"the other members expect %s at %s, but the configuration has it at %s", m.Name, m.PeerURL, m.MovedTo)
	}
	if m.Name == "" {
		j.add(LevelDegraded, CodeEtcdMemberUnstarted, object, j.hint.anywhere("etcd member list"),
			"member %s was added but has never started", m.ID)
		return
	}
	if j.lost[m.Name] {
		return
	}
	if !m.Reachable {
		hint := j.hint.process(m.Name, "hactl-etcd")
		if j.dataLost(m.Name) {
			hint = ""
			replace := "" // without a quorum, that reason has the next command
			if e.Quorum == Yes {
				replace = j.hint.hactl(m.Name, "etcd member replace "+m.Name)
			}
			j.add(LevelDegraded, CodeEtcdDataLost, object, replace, "the data of etcd on %s are lost, so it does not start", m.Name)
		}
		why := m.Error
		if damage := j.damage(m.Name); damage != "" {
			why = damage
			if e.Quorum == Yes {
				hint = j.hint.hactl(m.Name, "etcd member replace "+m.Name)
			}
		}
		j.add(LevelDegraded, CodeEtcdUnreachable, object, hint, "etcd of %s does not respond%s", m.Name, because(why))
		return
	}
	if m.Role == RoleLearner {
		j.add(LevelDegraded, CodeEtcdLearner, object, j.hint.anywhere("etcd member list"),
			"member %s is a learner: it has no vote until it is promoted", m.Name)
	}
	switch {
	case m.Leader == "" && e.Quorum == Yes:
		j.add(LevelDegraded, CodeEtcdNoLeader, object, j.hint.process(m.Name, "hactl-etcd"),
			"member %s responds but sees no leader: it is cut off from the others%s%s", m.Name, because(m.Error), j.quorumWarning())
	case m.Leader == "": // the missing quorum is reported already
	default:
		if lead := leaderOf(e); lead != nil && lead.Index > m.Applied && lead.Index-m.Applied > BehindLimit {
			j.add(LevelDegraded, CodeEtcdBehind, object, "",
				"member %s is %d entries behind the leader", m.Name, lead.Index-m.Applied)
		}
	}
	if e.Quota > 0 && float64(m.DBSize) >= FullLimit*float64(e.Quota) && !e.OutOfSpace() {
		hint := j.hint.anywhere("etcd defrag")
		if float64(m.DBInUse) >= maxDataShare*float64(e.Quota) {
			hint = j.hint.anywhere("etcd usage")
		}
		j.add(Warning, CodeEtcdDatabaseFull, object, hint,
			"the database of %s has %s of %s; at the quota etcd refuses writes", m.Name, sizeOf(m.DBSize), sizeOf(e.Quota))
	}
}

// dataLost reports whether a master's member cannot start because its data are missing, and its
// agent is not replacing it.
func (j *judge) dataLost(master string) bool {
	return slices.ContainsFunc(j.r.Masters, func(m Master) bool {
		return m.Name == master && m.OwnEtcd != nil && m.OwnEtcd.Data == DataLost && m.OwnEtcd.Rejoins == ""
	})
}

// damage returns what is wrong with the data of a master's member, unless its agent is replacing it.
func (j *judge) damage(master string) string {
	for _, m := range j.r.Masters {
		if o := m.OwnEtcd; m.Name == master && o != nil && o.Data == "damaged" && o.Rejoins == "" {
			return o.Why
		}
	}
	return ""
}

// membership compares the members with the masters, if etcd itself listed its members.
func (j *judge) membership() {
	if j.r.Etcd.Membership != Yes {
		return
	}
	for _, m := range j.r.Masters {
		if m.Outside == "" && !j.r.isMember(m.Name) && !j.inAnother(m.Name) && !j.isSurplus(m.Name) && standsBy(&m) == nil && !j.explainNoMember(&m) {
			j.add(LevelDegraded, CodeEtcdMemberMissing, m.Name, j.hint.anywhere("etcd member list"), "master %s has no etcd member", m.Name)
		}
	}
	for _, e := range j.r.Etcd.Members {
		if e.Name != "" && !j.r.isMaster(e.Name) {
			j.add(LevelDegraded, CodeEtcdMemberForeign, "etcd/"+e.Name, j.hint.anywhere("etcd member list"),
				"etcd member %s (%s) belongs to no master", e.Name, e.ID)
		}
	}
}

// Spare returns how many more voters may be lost before etcd has no quorum. One that sees no leader is cut
// off from the others, and does not help them.
func (e *Etcd) Spare() int {
	led := 0
	for _, m := range e.Members {
		if m.Role != RoleLearner && m.Reachable && m.Leader != "" {
			led++
		}
	}
	_, voters := countVoters(e)
	return max(0, led-majority.Of(voters))
}

// spare warns if losing one more voter would end the quorum.
func (j *judge) spare() {
	up, voters := countVoters(&j.r.Etcd)
	if j.r.Etcd.Quorum == Yes && up < voters && up <= majority.Of(voters) {
		j.add(LevelDegraded, CodeEtcdNoSpare, "etcd", "",
			"%d of %d voters respond, so no fault tolerance is left: losing one more costs etcd its quorum, and stops the Kubernetes API", up, voters)
	}
}

// quorumWarning warns when the members that see a leader are just enough.
func (j *judge) quorumWarning() string {
	if j.r.Etcd.Spare() > 0 {
		return ""
	}
	return "; no fault tolerance is left: losing one more costs etcd its quorum, and stops the Kubernetes API"
}

// countVoters counts the voters that answer, and all voters. Members with an unknown role count
// as voters, to be on the safe side.
func countVoters(e *Etcd) (up, all int) {
	for _, m := range e.Members {
		if m.Role == RoleLearner {
			continue
		}
		all++
		if m.Reachable {
			up++
		}
	}
	return up, all
}

func lostMembers(e *Etcd) []string {
	var names []string
	for _, m := range e.Members {
		if !m.Reachable && m.Name != "" {
			names = append(names, m.Name)
		}
	}
	return names
}

func leaderOf(e *Etcd) *Member {
	for i := range e.Members {
		if m := &e.Members[i]; m.Reachable && m.Name != "" && m.Name == e.Leader {
			return m
		}
	}
	return nil
}

func memberName(m *Member) string {
	return cmp.Or(m.Name, m.ID)
}
