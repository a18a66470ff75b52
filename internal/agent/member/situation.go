package member

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// situation is everything that decides whether this master's member has to be replaced.
type situation struct {
	manual       bool     // the configuration has turned automatic rebuilds off
	wrongAddress bool     // this machine does not have its master's configured address
	interrupted  string   // the reason of an interrupted attempt; empty: there was none
	serves       bool     // the member answers and has a leader
	alarmed      bool     // the cluster has the alarm CORRUPT, whichever member that names
	corrupt      bool     // the members report that its data differs from the others'
	fault        string   // why it does not start with its data; empty: it is usable
	rolledBack   string   // why its data, from an older disk image, cannot catch up; empty: it can
	keep         []string // the masters whose data a person has chosen instead of its own; nil: none
	// overtaken is the newer generation of the cluster in which other masters are; nil: there is
	// none.
	overtaken      *etcddata.Generation
	mastersIn      []string // the masters that report to be in it
	unnamed        string   // one of them whose configuration has no master with this name and address
	hasLaterWrites bool     // the member served when that generation began, and has writes that it lacks
	dispensable    bool     // the others have a quorum without it, and no other member is being replaced
	canReturn      bool     // an attempt was started, but the member can still continue with its old data
}

// mustRejoin reports whether the agent has to replace the member, and why. A reason without do means
// that the user has to act.
func (s situation) mustRejoin() (why string, do bool) {
	why, do = s.needsRebuild()
	if do && s.manual && s.keep == nil && s.interrupted == "" { // one that has begun is finished
		return why + "; but autoRebuild is off in the configuration", false
	}
	return why, do
}

// needsRebuild is mustRejoin with automatic rebuilds on.
func (s situation) needsRebuild() (why string, do bool) {
	mustGoOn := s.dispensable || !s.canReturn
	switch {
	case s.wrongAddress:
		return "", false
	case s.keep != nil:
		return "hactl recover --keep chose the data of " + strings.Join(s.keep, " and "), true
	case s.corrupt && s.dispensable:
		return "its data differs from the others'", true
	case s.interrupted != "" && !s.serves && mustGoOn:
		return s.interrupted, true
	case s.serves:
		return "", false
	case s.overtaken != nil:
		why = "the cluster went on without it: " + s.overtaken.String()
		if s.unnamed != "" {
			return fmt.Sprintf("%s; but the configuration of %s has no master with this name and address", why, s.unnamed), false
		}
		if s.hasLaterWrites {
			return why + "; but it has later writes", false
		}
		// A restore goes back in time on purpose, and asks the user of each master.
		return why, s.overtaken.Cause == etcddata.Recovering
	case s.rolledBack != "" && s.dispensable:
		return s.rolledBack, true
	case s.fault != "" && s.dispensable:
		return s.fault, true
	}
	return "", false
}

// userAction returns what the user has to run on this master if its agent leaves the member out.
func (s situation) userAction(master string) string {
	_, needed := s.needsRebuild()
	switch {
	case needed:
		return "hactl etcd member replace " + master
	case s.unnamed != "":
		return "hactl reset, then hactl join"
	case s.hasLaterWrites:
		return "hactl etcd member replace " + master + ", which discards those writes"
	default:
		return "hactl restore, with the same backup"
	}
}
