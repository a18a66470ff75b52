package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/majority"
)

// RecoverAfter is how long a master must not have seen the others before unreachable ones can be
// considered lost: a reboot takes less.
const RecoverAfter = 3 * time.Minute

// onlyRecovery reports whether etcd cannot regain its quorum, either by itself or by starting
// machines that are off: fewer voters have data, or may return with them, than a quorum needs. It
// returns a master that has data, and the unreachable ones, about which the user must say whether they
// are permanently lost.
func (j *judge) onlyRecovery() (on string, silent []string, only bool) {
	there, alone := 0, time.Duration(0)
	voters := map[string]bool{}
	for _, m := range j.r.Etcd.Members {
		if m.Role != RoleLearner && m.Name != "" {
			voters[m.Name] = true
		}
	}
	for _, m := range j.r.Masters {
		switch o := m.OwnEtcd; {
		case !voters[m.Name]:
		case o == nil && j.lost[m.Name]:
			silent = append(silent, m.Name)
		case o == nil || o.Data == DataIntact:
			there++
			on = cmp.Or(on, m.Name)
			if o != nil && !o.AloneSince.IsZero() {
				alone = max(alone, j.r.Time.Sub(o.AloneSince))
			}
		}
	}
	enough := majority.Of(len(voters))
	hopeless := there+len(silent) < enough || alone >= RecoverAfter
	return on, silent, there > 0 && there < enough && hopeless
}

// onlyRestore reports whether every master has lost its data. Spares have none to lose.
func (j *judge) onlyRestore() bool {
	return len(j.r.Masters) > 0 && !slices.ContainsFunc(j.r.Masters, func(m Master) bool {
		lost := m.OwnEtcd != nil && m.OwnEtcd.Data == DataLost
		return standsBy(&m) == nil && !lost
	})
}

// explainNoMember reports why a master currently has no member, if that is known.
func (j *judge) explainNoMember(m *Master) bool {
	switch o := m.OwnEtcd; {
	case o == nil:
		return false
	case o.Rejoins != "":
		j.add(LevelDegraded, CodeEtcdMemberAnew, m.Name, "", "the agent of %s is replacing its etcd member: %s", m.Name, o.Rejoins)
	case o.Overtaken != "":
		j.add(LevelDegraded, CodeEtcdMemberOvertaken, m.Name, j.hint.overtaken(m.Name, cmp.Or(o.Next, "hactl restore, with the same backup")),
			"the etcd member of %s needs operator action: %s", m.Name, o.Overtaken)
	default:
		return false
	}
	return true
}
