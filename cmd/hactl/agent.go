package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/agent"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/networks"
	"github.com/hactl/hactl/internal/units/process"
)

func agentCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:   "agent",
		Usage:  "run this master's agent: gossip, watchdog, API (the unit hactl-agent runs this)",
		Flags:  append([]cli.Flag{rootFlag(), masterNameFlag(), supervisorFlag()}, logFlags()...),
		Action: func(c *cli.Context) error { return runAgent(c, e) },
	}
}

func runAgent(c *cli.Context, e *env) error {
	if c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "agent takes no argument, got %q", c.Args().First()).WithHint("hactl agent --help")
	}
	log, err := loggerOf(c, e)
	if err != nil {
		return err
	}
	l := layoutOf(c)
	cluster, err := networks.Load(l)
	if err != nil {
		return err
	}
	name := c.String("name")
	if name == "" {
		return exitcode.Errorf(exitcode.Usage, "--name is missing: which of the configuration's masters is this?").WithHint("hactl agent --name m1")
	}
	if _, ok := cluster.MasterByName(name); !ok {
		return exitcode.Errorf(exitcode.Usage, "--name %q: the configuration has no such master", name).WithHint("hactl config validate")
	}
	every, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		return fmt.Errorf("read the watchdog's settings: %w", err)
	}
	log = log.With("master", name)
	if e.getenv("INVOCATION_ID") != "" { // under systemd, where other units must not use its view of the keys
		if err := process.SetUndumpable(); err != nil {
			log.Warn("root's other processes can look into the agent", "err", err)
		}
	}
	manager, err := managerOf(c, l, cluster, log)
	if err != nil {
		return err
	}
	defer manager.Close()
	// The agent mostly waits: a second CPU would only cost wake-ups.
	runtime.GOMAXPROCS(1)
	// Gossip takes 64 KiB for each packet, so a small heap would be collected all the time. While the
	// agent stands in for etcd its heap can be large, and must stay within the unit's 1 GiB.
	debug.SetGCPercent(300)
	debug.SetMemoryLimit(512 << 20)
	a, err := agent.New(agent.Config{
		Cluster: cluster, Name: name, Layout: l,
		Manager: manager,
		Notify: func(state string) {
			if _, err := daemon.SdNotify(false, state); err != nil {
				log.Warn("the supervisor could not be notified", "state", state, "err", err)
			}
		},
		WatchdogEvery: every / 3,
		Logger:        log,
	})
	if err != nil {
		return err
	}
	return a.Run(c.Context)
}
