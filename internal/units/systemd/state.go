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
	pid, _ := props["MainPID"].(uint32)
	restarts, _ := props["NRestarts"].(uint32)
	s := units.State{
		Name: unit, Active: units.Inactive, Status: str("StatusText"), MainPID: int(pid),
		Since: at("StateChangeTimestamp"), Restarts: int(restarts), LastExit: lastExit(props),
	}
	switch state := str("ActiveState"); state {
	case units.Active, "reloading", "refreshing":
		s.Active, s.Since = units.Active, at("ActiveEnterTimestamp")
	case units.Activating, units.Deactivating, units.Failed:
		s.Active = state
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
