package dashboard

import (
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

// series is the longest time between two ends of a process that count as the same problem.
const series = time.Hour

// ongoing finds the problems that have begun and not ended. It returns when each one began, by the
// keys of the reasons (see key).
func ongoing(events []event.Event) map[string]time.Time {
	open, ended, holder := map[string]time.Time{}, map[string]time.Time{}, map[string]string{}
	begin := func(key string, at time.Time) {
		if open[key].IsZero() {
			open[key] = at
		}
	}
	for _, e := range mergeEjections(events) {
		unit := e.Master + "/" + e.Unit
		singleton, one := strings.CutPrefix(e.Unit, "podmaster@")
		if e.Unit == "hactl-etcd" {
			singleton = "etcd" // its leader
		}
		if e.Unit == config.VIPUnit {
			singleton, one = config.VIPSingleton, true
		}
		switch e.Action {
		case "eject":
			begin("clients of "+e.Master, e.Time)
		case "admit":
			delete(open, "clients of "+e.Master)
		case "ended":
			begin(unit, e.Time)
			if e.Time.Sub(ended[unit]) > series {
				delete(open, "ends of "+unit)
			}
			begin("ends of "+unit, e.Time)
			ended[unit] = e.Time
			if one && holder[singleton] == e.Master {
				begin(singleton, e.Time)
			}
		case "active":
			delete(open, unit)
		case "leads", "holds":
			holder[singleton] = e.Master
			delete(open, singleton)
		case "yields":
			begin(singleton, e.Time)
		}
	}
	return open
}

// key returns the key of a reason in the result of ongoing.
func key(x status.Reason) string {
	master, _, _ := strings.Cut(x.Place(), "/")
	switch x.Code {
	case status.CodeMasterUnreachable, status.CodeAPIServerNotReady:
		return "clients of " + master
	case status.CodeProcessFlapping:
		return "ends of " + x.Place()
	default:
		return x.Place()
	}
}
