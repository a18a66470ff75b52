package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/prometheus/procfs"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
)

// What is measured.
const (
	schedulerCalm     = "new pod, no failure (s)"
	schedulerKilled   = "new pod, scheduler killed (s)"
	schedulerPowerCut = "new pod, its master silent (s)"
	controllersKilled = "controller manager killed (s)"
	allPowerCut       = "power cut of all (s)"
	backupSave        = "backup (s)"
	testRestore       = "test restore (s)"
	restore           = "restore (s)"
	defrag            = "defragmentation (s)"
	apiStart          = "API server start (s)"
	masterUpgrade     = "one master's upgrade restarts (s)"
	rotation          = "rotate-sa (s)"
	database          = "database (MiB)"
)

// step is one run of a measurement on a settled cluster.
type step struct {
	name     string
	last     string              // the last value that it records
	at       func(i, n int) bool // whether it runs at the ith of n sizes
	repeated bool
	run      func(*bench, context.Context) error
}

func everySize(int, int) bool   { return true }
func twoSmallest(i, _ int) bool { return i < 2 }
func bothEnds(i, n int) bool    { return i == 0 || i == n-1 }

var steps = []step{
	{"power", allPowerCut, everySize, false, nil},
	{"memory", database, everySize, false, (*bench).memory},
	{"kill", schedulerKilled, twoSmallest, true, (*bench).killScheduler},
	{"silence", schedulerPowerCut, twoSmallest, true, (*bench).silenceScheduler},
	{"controllers", controllersKilled, everySize, false, (*bench).killControllers},
	{"defrag", defrag, bothEnds, false, (*bench).defrag},
	{"upgrade", masterUpgrade, bothEnds, false, (*bench).upgrade},
	{"backup", restore, bothEnds, false, (*bench).backup},
	{"rotation", rotation, bothEnds, false, (*bench).rotation},
}

func stepNames() (names []string) {
	for _, s := range steps {
		names = append(names, s.name)
	}
	return names
}

// sized are the kinds of processes whose memory grows with the cluster.
var sized = []string{master.APIServer, config.KubeControllerManager, config.KubeScheduler, "hactl etcd run"}

func memoryOf(kind string) string { return "`" + kind + "` (MiB)" }

// memory records the peak of each kind's largest process.
func (b *bench) memory(ctx context.Context) error {
	all, err := b.Processes()
	if err != nil {
		return err
	}
	peak := map[string]uint64{}
	for _, p := range all {
		if proc, err := procfs.NewProc(p.PID); err == nil {
			status, _ := proc.NewStatus() // zero if it has just ended
			peak[p.Kind] = max(peak[p.Kind], status.VmHWM)
		}
	}
	for _, kind := range sized {
		if err := b.record(memoryOf(kind), float64(peak[kind]>>20)); err != nil {
			return err
		}
	}
	r, err := b.Report(ctx)
	if err != nil {
		return err
	}
	return b.record(database, float64(r.Etcd.Members[0].DBSize>>20))
}

// start records how long hactl dev up takes.
func (b *bench) start(ctx context.Context, name string, flags ...string) error {
	err := b.timed(name, func() error {
		_, err := b.Up(ctx, append(flags, "--timeout", patience.String())...)
		return err
	})
	if err != nil {
		return err
	}
	return b.connect()
}

func (b *bench) power(ctx context.Context) error {
	if err := b.killAll(ctx); err != nil {
		return err
	}
	return b.start(ctx, allPowerCut)
}

// backup makes a backup, destroys the cluster, tests the backup, and restores it.
func (b *bench) backup(ctx context.Context) error {
	file, keyFile := filepath.Join(filepath.Dir(b.Dir), "backup"), filepath.Join(filepath.Dir(b.Dir), "key")
	defer os.Remove(file)
	if err := b.command(ctx, backupSave, "backup", "save", file, "--name", masters[0]); err != nil {
		return err
	}
	key, err := b.Hactl(ctx, "backup", "key", "--root", b.layout(masters[0]).Root)
	if err != nil {
		return err
	}
	if err := errors.Join(os.WriteFile(keyFile, []byte(key), 0o600), b.killAll(ctx)); err != nil {
		return err
	}
	tested := b.command(ctx, testRestore, "backup", "verify", "--restore", file) // a fourth API server might not fit into memory
	if err := os.RemoveAll(b.Dir); err != nil {
		return err
	}
	return errors.Join(tested, b.start(ctx, restore, "--restore", file, "--identity", keyFile))
}

func (b *bench) defrag(ctx context.Context) error {
	return b.command(ctx, defrag, "etcd", "defrag", "--yes")
}

// upgrade restarts what an upgrade does on the master with the controller manager, and waits until it all works.
// hactl upgrade apply itself needs systemd.
func (b *bench) upgrade(ctx context.Context) error {
	m, other, err := b.holder(ctx, config.KubeControllerManager, now)
	if err != nil {
		return err
	}
	units := b.supervisor(m)
	return b.timed(masterUpgrade, func() error {
		if err := units.Stop(ctx, master.APIServer); err != nil {
			return err
		}
		err := b.timed(apiStart, func() error {
			if err := units.Start(ctx, master.APIServer); err != nil {
				return err
			}
			return b.ready(ctx, m, config.Default().APIServer.Port)
		})
		if err != nil {
			return err
		}
		for _, name := range []string{config.KubeControllerManager, config.KubeScheduler} {
			if err := units.Restart(ctx, master.Podmaster+name, false); err != nil {
				return err
			}
		}
		return errors.Join(b.schedules(ctx, other), b.controls(ctx, other))
	})
}

// rotation replaces the key of service accounts, which restarts every API server and the controller manager.
func (b *bench) rotation(ctx context.Context) error {
	return b.command(ctx, rotation, "cert", "rotate-sa", "--at-once", "--yes", "--timeout", patience.String())
}
