package adopt

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
)

// stage is how far a master has come.
type stage string

const (
	untouched stage = ""
	prepared  stage = "prepared" // the master's bridge serves
	turning   stage = "turning"  // the master has the turn to stop kubeadm's pods
	adopted   stage = "adopted"
	committed stage = "committed"
	returning stage = "returning" // the master has the turn to start kubeadm's pods again
	returned  stage = "returned"  // only the master's bridge is left
	clean     stage = "clean"
)

// record is what the masters share in etcd. Turns follow from the record alone and never expire, so a master whose
// command was killed keeps its turn, and no second master goes down.
type record struct {
	Config  string           `json:"config"`  // a hash of the configuration
	Masters []string         `json:"masters"` // in the order of their turns; undo goes backwards
	Stages  map[string]stage `json:"stages"`
	Undo    bool             `json:"undo,omitempty"` // once it is set, nobody goes forward
}

// order puts the master of etcd's leader last. A write that is under way when the leader changes may be lost,
// and its client would wait for seven seconds. By the last turn all writes go to hactl's members, which
// repeat a lost write.
func order(masters []config.Master, leader string) (names []string) {
	for _, m := range masters {
		names = append(names, m.Name)
	}
	if at := slices.Index(names, leader); at >= 0 {
		return append(slices.Delete(names, at, at+1), leader)
	}
	return names
}

// among lists those of masters that are at one of the stages.
func (r *record) among(masters []string, stages ...stage) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(masters), func(m string) bool { return !slices.Contains(stages, r.Stages[m]) }), ", ")
}

// over reports whether the record is no longer needed.
func (r *record) over() bool {
	return !slices.ContainsFunc(r.Masters, func(m string) bool { return r.Stages[m] != untouched && r.Stages[m] != clean })
}

// advance moves the master self, whose configuration has that hash, towards a stage. It returns why
// the master must wait and ask again, or a refusal. Asking again is always allowed.
func (r *record) advance(self, hash string, to stage) (wait string, err error) {
	at := slices.Index(r.Masters, self)
	forward := slices.Contains([]stage{prepared, turning, adopted, committed}, to)
	switch {
	case forward && r.Undo:
		return "", exitcode.Errorf(exitcode.Refused, "the adoption is being undone").WithHint("hactl adopt undo, on every master")
	case at < 0, forward && hash != r.Config:
		return "", exitcode.Errorf(exitcode.Refused, "another master has begun with a different configuration").
			WithHint("hactl adopt undo on all masters; then use the same file on all")
	case !forward && r.among(r.Masters, committed) != "":
		return "", errCommitted()
	case to == returned && !r.Undo, to == clean && !r.Undo: // the undo is over, and this is not its record
		return "", nil
	}
	waitFor := func(what, who string) string {
		if who == "" {
			return ""
		}
		return what + who
	}
	was := r.Stages[self]
	switch to {
	case prepared:
		if was != untouched {
			return "", nil
		}
	case turning:
		wait = waitFor("hactl adopt apply has yet to prepare ", r.among(r.Masters, untouched))
		if wait != "" {
			return wait, nil
		}
		wait = waitFor("it is the turn of ", r.among(r.Masters[:at], prepared, turning))
		if wait != "" || was != prepared {
			return wait, nil
		}
	case adopted:
		wait = waitFor("hactl adopt apply has yet to finish on ", r.among(r.Masters[at+1:], prepared, turning))
		if was == committed {
			return wait, nil
		}
	case committed:
		if who := r.among(r.Masters, untouched, prepared, turning); who != "" {
			return "", exitcode.Errorf(exitcode.Refused, "kubeadm may still run %s", who).WithHint("hactl adopt apply there")
		}
	case returning:
		wait = waitFor("hactl adopt undo has yet to give back ", r.among(r.Masters[at+1:], turning, adopted, returning))
		if wait != "" {
			return wait, nil // a commit is still possible: that master may be lost
		}
		r.Undo = true
	case returned:
		wait = waitFor("hactl adopt undo has yet to give back ", r.among(r.Masters[:at], turning, adopted, returning))
	}
	r.Stages[self] = to
	return wait, nil
}

func errCommitted() error {
	return exitcode.Errorf(exitcode.Refused, "the adoption is committed, and cannot be undone").WithHint("hactl adopt commit, on every master that lacks it")
}
