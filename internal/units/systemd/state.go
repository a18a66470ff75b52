package systemd

import (
	"fmt"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/units"
)

// stateOf converts the properties of a unit and its service.
func stateOf(unit string, props map[string]any) units.State {
	str := func(k string) string { s, _ := props[k].(string); return s }
	at := func(k string) time.Time {
		if us, _ := props[k].(uint64); us != 0 {
			return time.UnixMicro(int64(us))
		}
		return time.Time{}
	}
	s := units.State{Name: unit, Status: str("StatusText"), LastExit: lastExit(props)}
	if pid, ok := props["MainPID"].(uint32); ok {
		s.MainPID = int(pid)
	}
	if n, ok := props["NRestarts"].(uint32); ok {
		s.Restarts = int(n)
	}
	switch str("ActiveState") {
	case "active", "reloading", "refreshing":
		s.Active, s.Since = units.Active, at("ActiveEnterTimestamp")
	case "activating":
		s.Active, s.Since = units.Activating, at("StateChangeTimestamp")
	case "deactivating":
		s.Active, s.Since = units.Deactivating, at("StateChangeTimestamp")
	case "failed":
		s.Active, s.Since = units.Failed, at("StateChangeTimestamp")
	default:
		s.Active, s.Since = units.Inactive, at("StateChangeTimestamp")
	}
	return s
}

// otherCommand is the reason when the unit has failed, but not its main process.
const otherCommand = "another command of its unit failed, such as ExecStartPre"

// lastExit returns why the main process ended or did not start, or an empty string if these
// properties do not say.
func lastExit(props map[string]any) string {
	code, _ := props["ExecMainCode"].(int32)
	status, _ := props["ExecMainStatus"].(int32)
	result, _ := props["Result"].(string)
	if result == "exit-code" && status == 0 {
		return otherCommand
	}
	var exit string
	switch code { // of waitid(2)
	case 1: // CLD_EXITED
		exit = fmt.Sprintf("exit status %d", status)
	case 2, 3: // CLD_KILLED, CLD_DUMPED
		exit = "signal: " + syscall.Signal(status).String()
	default:
		return ""
	}
	switch result {
	case "watchdog":
		return "watchdog"
	case "timeout":
		return "timeout: " + exit
	case "oom-kill":
		return "out of memory: " + exit
	default:
		return exit
	}
}
