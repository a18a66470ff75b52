package spare

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/agent/backups"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/status/downtime"
)

// vacancy is everything that decides whether this spare replaces a lost master.
type vacancy struct {
	now     time.Time
	after   time.Duration // etcd.replaceAfter; 0: only users decide
	every   time.Duration // etcd.backup.every
	slots   int           // the number of members that the cluster should have
	masters []string      // all but this machine
	self    etcddata.Peer // the member that this machine would become
	config  string        // the hash of its configuration

	members        []etcdadmin.MemberStatus // as seen from this machine
	missing        api.Witnesses
	backups        ledger.State
	busy           bool   // a restart or another change is in progress, according to the restart lock
	preflightError string // why this machine cannot be a master; empty: it can

	maintenance downtime.Roster
}

// opening is a member slot that is free, or belongs to a lost master.
type opening struct {
	lost     string        // the lost master; empty: none is
	gone     time.Duration // how long all healthy voters have not seen that master
	due      bool          // that is long enough
	obstacle string        // why the slot cannot be taken now
}

// ready reports whether the spare should replace the master now.
func (o opening) ready() bool { return o.due && o.obstacle == "" }

// decide finds the slot that has been without its master for longest, and the reason against
// taking it.
func (v vacancy) decide() opening {
	o := v.lost()
	if o.lost == "" {
		o = v.free()
	}
	if o.lost == "" || o.obstacle != "" || v.after == 0 || o.gone < v.after {
		return o
	}
	o.due, o.obstacle = true, v.obstacle(o.lost)
	return o
}

// open reports whether a slot may be or become free: a member does not answer, or there are too
// few.
func (v vacancy) open() bool {
	answer := 0
	for _, m := range v.members {
		if m.IDText != "" && !m.Unlisted && m.Reachable {
			answer++
		}
	}
	return answer < v.slots
}

// lost returns the slot of the voter that has been lost for longest.
func (v vacancy) lost() (o opening) {
	for _, m := range v.members {
		if m.IDText == "" || m.Unlisted || m.Name == "" || m.Role == etcdadmin.Learner || m.Reachable {
			continue
		}
		switch gone, err := v.missing.LostFor(m.Name, v.members); {
		case err != nil && o.lost == "":
			o = opening{lost: m.Name, obstacle: err.Error()}
		case err == nil && gone > o.gone:
			o = opening{lost: m.Name, gone: gone}
		}
	}
	return o
}

// free returns a slot without a member, for instance because another spare died while it was
// joining. Nobody knows whose slot it was, so the time counts from the last master that was
// lost.
func (v vacancy) free() (o opening) {
	var members []string
	for _, m := range v.members {
		if m.IDText != "" && !m.Unlisted {
			members = append(members, m.Name)
		}
	}
	if len(members) >= v.slots {
		return o
	}
	for _, name := range v.masters {
		if slices.Contains(members, name) {
			continue
		}
		switch gone, err := v.missing.LostFor(name, v.members); {
		case err != nil:
			return opening{lost: name, obstacle: err.Error()}
		case gone <= 0:
		case o.lost == "" || gone < o.gone:
			o = opening{lost: name, gone: gone}
		}
	}
	return o
}

// obstacle says why the lost master must not be replaced now; empty: it can be.
func (v vacancy) obstacle(lost string) string {
	for _, name := range []string{lost, v.self.Name} {
		if _, is := v.maintenance.Of(name); is {
			return name + " is in maintenance"
		}
	}
	if why := v.quorum(lost); why != "" {
		return why
	}
	if why := v.backupObstacle(lost); why != "" {
		return why
	}
	for _, m := range v.members {
		if reported, answers := v.missing[m.Name]; answers && reported.Config != v.config {
			return fmt.Sprintf("%s has a different configuration from this machine", m.Name)
		}
	}
	if v.busy {
		return "a restart or another change of etcd's members is in progress"
	}
	return v.preflightError
}

// quorum says why the other members have no healthy quorum, or would not accept a new member now.
func (v vacancy) quorum(lost string) string {
	rest := v.members
	if i := slices.IndexFunc(rest, func(m etcdadmin.MemberStatus) bool { return m.Name == lost && m.IDText != "" && !m.Unlisted }); i >= 0 {
		s := etcdadmin.Step{Kind: etcdadmin.Remove, Peer: etcddata.Peer{Name: lost}, ID: rest[i].IDText}
		if err := etcdadmin.Guard(rest, s); err != nil {
			return reason(err)
		}
		rest = slices.Delete(slices.Clone(rest), i, i+1)
	}
	if err := etcdadmin.Guard(rest, etcdadmin.Step{Kind: etcdadmin.AddLearner, Peer: v.self}); err != nil {
		return reason(err)
	}
	return ""
}

func reason(err error) string {
	if refused, ok := errors.AsType[*etcdadmin.RefusedError](err); ok {
		return refused.Why
	}
	return err.Error()
}

// backupObstacle says what is wrong with the last backup that passed a test restore.
func (v vacancy) backupObstacle(lost string) string {
	made, there := backups.Proven(v.backups, lost)
	switch {
	case v.backups.Proven == "":
		return "no backup has passed a test restore"
	case !there:
		return "the last backup that passed a test restore is not available without " + lost
	case !backups.Fresh(made, v.every, v.now):
		return fmt.Sprintf("the last backup that passed a test restore is from %s, which is not within the last %s",
			made.Format(time.RFC3339), plain.About(2*v.every))
	}
	return ""
}
