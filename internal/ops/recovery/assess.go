package recovery

import (
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// Master is what is known about one master.
type Master struct {
	Name string `json:"name"`
	// Answers is true if its agent or its member answered, or if its files are on this machine.
	Answers bool `json:"answers"`
	// Error is why its agent did not answer. If its member answers anyway, it has data, but nobody
	// knows how recent they are.
	Error string `json:"error,omitempty"`
	// Spare is true if it says that it was never a member, in a cluster with spares: it has no
	// data, and has lost none. A silent spare may have replaced a master since it was last heard.
	Spare bool `json:"spare,omitempty"`
	etcddata.DataStatus
	Leader   string `json:"leader,omitempty"`   // the leader that its member follows
	Revision int64  `json:"revision,omitempty"` // of its member's store; zero: unknown, since the member does not serve
}

// Finding is what can be done.
type Finding struct {
	Newest string `json:"newest"` // the master with the newest data, on which to run the command
	// Left are the masters with data, the newest first. Lost are the others, which said so
	// themselves or were named by the user.
	Left []string `json:"left"`
	Lost []string `json:"lost"`
	// LostSince is when the newest data end. Later writes are lost, if the lost masters accepted
	// any without this one.
	LostSince time.Time `json:"lostSince,omitzero"`
}

// Assess decides whether recovery is the only way, and from which master's data. lost are the
// masters that the user says are permanently lost. An error says what to do instead; the Finding
// then still contains what is known.
func Assess(ms []Master, lost []string, commands layout.Commands) (Finding, error) {
	f := Finding{Left: []string{}, Lost: []string{}}
	for _, name := range lost {
		i := slices.IndexFunc(ms, func(m Master) bool { return m.Name == name })
		switch {
		case i < 0:
			return f, exitcode.Errorf(exitcode.Usage, "--lost %s: there is no such master", name).WithHint("--lost with one of %s", strings.Join(names(ms), ", "))
		case ms[i].Answers && hasData(ms[i]):
			return f, refused("%s answers and has its data: it is not lost", name).WithHint("%s, without --lost %s", commands.Recover(), name)
		}
	}
	for _, m := range ms {
		if m.Leader != "" {
			return f, refused("%s follows a leader: the cluster has a quorum, so there is nothing to recover", m.Name).WithHint("%s", commands.Status())
		}
	}
	left := slices.DeleteFunc(slices.Clone(ms), func(m Master) bool {
		return !m.Answers || !hasData(m) || slices.Contains(lost, m.Name) || overtaken(m, ms)
	})
	if i := slices.IndexFunc(ms, func(m Master) bool { return m.Differs && !slices.Contains(lost, m.Name) }); len(left) == 0 && i >= 0 {
		return f, refused("the data of %s is damaged (%s), and no other master that answers has any", ms[i].Name, ms[i].Why).
			WithHint("hactl restore, from a backup: hactl backup ls; or accept the damage, on %s: %s --use-damaged", ms[i].Name, commands.Recover())
	}
	if len(left) == 0 {
		return f, refused("no master that answers has any data").WithHint("hactl restore, from a backup: hactl backup ls")
	}
	slices.SortStableFunc(left, func(a, b Master) int {
		switch {
		case a.Newer(b.DataStatus):
			return -1
		case b.Newer(a.DataStatus):
			return 1
		}
		return 0
	})
	if i := slices.IndexFunc(left, func(m Master) bool { return m.ClusterID != left[0].ClusterID }); i >= 0 {
		return f, refused("%s and %s have data of two clusters (%s and %s)", left[0].Name, left[i].Name, left[0].ClusterID, left[i].ClusterID).
			WithHint("use --lost with the one whose data can be discarded")
	}
	newest := left[0]
	f.Newest, f.Left, f.LostSince = newest.Name, names(left), newest.Written
	var silent []string
	for _, m := range ms {
		switch {
		case slices.Contains(f.Left, m.Name) || m.Spare:
		case m.Answers || slices.Contains(lost, m.Name):
			f.Lost = append(f.Lost, m.Name)
		default: // even if its log does not know such a voter: a spare that replaced a master has newer data
			silent = append(silent, m.Name)
		}
	}
	gone := commands.Recover() + " --lost " + strings.Join(append(slices.Clone(lost), silent...), ",")
	if err := quorumPossible(newest.Voters, left, silent, len(f.Lost), gone, commands); err != nil {
		return f, err
	}
	if len(silent) > 0 {
		return f, refused("%s may have newer data than %s", strings.Join(silent, ", "), newest.Name).
			WithHint("start what can be started; if they are permanently lost: %s", gone)
	}
	if i := slices.IndexFunc(left, func(m Master) bool { return m.Error != "" }); i >= 0 {
		return f, refused("%s has data, but its agent does not say how recent they are (%s)", left[i].Name, left[i].Error).
			WithHint("on %s: %s, then run the same command again here; or run %s there, which reads its own files",
				left[i].Name, commands.RestartAgent(left[i].Name), commands.Recover())
	}
	return f, nil
}

// quorumPossible refuses while enough voters have data, or may have them. gone is the command for
// the case that the silent ones never come back.
func quorumPossible(voters []string, left []Master, silent []string, lost int, gone string, commands layout.Commands) error {
	all := len(voters)
	if len(voters) == 0 { // nobody could read a log, so every master counts as a voter
		all = len(left) + len(silent) + lost
	}
	quorum := majority.Of(all)
	var intact []string
	for _, m := range left {
		if len(voters) == 0 || slices.Contains(voters, m.MemberID) {
			intact = append(intact, m.Name)
		}
	}
	switch {
	case len(intact) >= quorum:
		return refused("%s have their data: %d of %d voters are a quorum", strings.Join(intact, ", "), len(intact), all).
			WithHint("start etcd on each of them: %s; %s", commands.StartEtcd("MASTER"), commands.Status())
	case len(intact)+len(silent) >= quorum:
		return refused("%s may come back with their data, and with %d more of %d voters nothing would be lost", strings.Join(silent, ", "), quorum-len(intact), all).
			WithHint("start what can be started; if they are permanently lost: %s", gone)
	}
	return nil
}

func refused(format string, args ...any) *exitcode.Error {
	return exitcode.Errorf(exitcode.Refused, format, args...)
}

// overtaken reports whether another master has data from a later generation of m's cluster.
func overtaken(m Master, ms []Master) bool {
	return slices.ContainsFunc(ms, func(o Master) bool { return o.Answers && hasData(o) && slices.Contains(o.Ancestors, m.ClusterID) })
}

func hasData(m Master) bool { return m.State == etcddata.DataIntact }

func names(ms []Master) []string {
	var out []string
	for _, m := range ms {
		out = append(out, m.Name)
	}
	return out
}
