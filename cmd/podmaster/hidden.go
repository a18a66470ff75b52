package main

import (
	"context"
	"os"
	"time"

	"github.com/hactl/hactl/internal/lease/singleton"
	"github.com/hactl/hactl/internal/lease/standby"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// stoppedArg is the argument with which the ExecStopPost= of podmaster's own unit calls it.
const stoppedArg = "__stopped"

// hiddenMain is the main function of podmaster's helper processes, which run the same program. done
// is false for an ordinary command line.
func hiddenMain(args []string) (err error, done bool) {
	if len(args) > 2 && args[1] == standby.Arg {
		return standby.Main(args[2:], os.NewFile(singleton.BeginFD, "begin")), true
	}
	if len(args) > 2 && args[1] == staticpod.RunArg {
		return wrapper(args), true
	}
	if len(args) > 2 && args[1] == staticpod.EnterArg {
		return staticpod.Enter(args[2:]), true
	}
	if len(args) != 2 {
		return nil, false
	}
	switch args[1] {
	case singleton.SupervisorArg:
		return singleton.SupervisorMain(releaseOrphan), true
	case singleton.UnitSupervisorArg:
		return singleton.UnitSupervisorMain(releaseOrphan), true
	case singleton.GateArg:
		return singleton.GateMain(), true
	case stoppedArg:
		_ = process.SetUndumpable() // it may have the key, while the command still runs; the lock is released all the same
		ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
		defer cancel()
		return stopped(ctx), true
	default:
		return nil, false
	}
}
