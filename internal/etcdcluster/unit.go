package etcdcluster

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/units/process"
)

// failurePause slows down repeated failures under systemd, whose RestartSec is short so that a
// killed member is back immediately.
const failurePause = 2 * time.Second

// RunUnit runs a member as this process's service. It reports to the supervisor with sd_notify, and
// serves hactl's metrics together with etcd's. cfg.Logger must be set. It returns as Member.Run does;
// if underSystemd is set, it waits for failurePause before it returns that one's error.
func RunUnit(ctx context.Context, cfg etcdconf.Config, underSystemd bool) error {
	if underSystemd { // where other units must not use its view of the keys and the data
		if err := process.SetUndumpable(); err != nil {
			cfg.Logger.Warn("root's other processes can look into the member", "err", err)
		}
		// Other units can open root's files, and a directory that replaced another is not hidden from them.
		_ = os.Lchown(cfg.DataDir, os.Geteuid(), os.Getegid()) // if there is none yet, it will have this owner
	}
	cfg.Registerer = prometheus.DefaultRegisterer
	cfg.Notify = func(state string) {
		if _, err := daemon.SdNotify(false, state); err != nil {
			cfg.Logger.Warn("the supervisor could not be notified", "state", state, "err", err)
		}
	}
	every, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		return fmt.Errorf("read the watchdog's settings: %w", err)
	}
	cfg.WatchdogEvery = every / 3 // so that one late notification does not kill the member
	m, err := New(cfg)
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	if err = m.Run(ctx); err != nil && underSystemd {
		sleep.For(ctx, failurePause)
	}
	return err
}
