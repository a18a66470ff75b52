package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
)

// What is measured.
const (
	schedulerCalm     = "new pod bound, no failure (s)"
	schedulerKilled   = "new pod bound, scheduler killed (s)"
	schedulerPowerCut = "new pod bound, its master without power (s)"
	controllersKilled = "controllers act, controller manager killed (s)"
	allPowerCut       = "start after a power cut of all (s)"
	backupSave        = "backup (s)"
	testRestore       = "test restore (s)"
	restore           = "restore (s)"
	defrag            = "defragmentation of all members (s)"
	apiStart          = "API server: start until ready (s)"
	apiRestart        = "upgrade: an API server's restart (s)"
	singletonsRestart = "upgrade: a master's singletons' restart (s)"
	rotation          = "rotation of etcd's CA (s)"
	database          = "etcd's database (MiB)"
)

var steps = []struct {
	name string
	slow bool // only at the two largest sizes
	run  func(*bench, context.Context) error
}{
	{"memory", false, (*bench).memory},
	{"scheduler", false, (*bench).scheduler},
	{"controllers", false, (*bench).controllers},
	{"power", true, (*bench).power},
	{"backup", true, (*bench).backup},
	{"defrag", true, (*bench).defrag},
	{"upgrade", true, (*bench).upgrade},
	{"rotation", true, (*bench).rotation},
}

func stepNames() (names []string) {
	for _, s := range steps {
		names = append(names, s.name)
	}
	return names
}

// sized are the kinds of processes whose memory grows with the cluster.
var sized = []string{master.APIServer, config.KubeControllerManager, config.KubeScheduler, "hactl etcd run", "hactl agent"}

func memoryOf(kind string) string { return "memory of " + kind + " (MiB)" }

func (b *bench) memory(ctx context.Context) error {
	all, err := b.Processes()
	if err != nil {
		return err
	}
	most := map[string]float64{}
	for _, p := range all {
		most[p.Kind] = max(most[p.Kind], p.RSS)
	}
	for _, kind := range sized {
		b.record(memoryOf(kind), most[kind])
	}
	r, err := b.Report(ctx)
	if err == nil {
		b.record(database, float64(r.Etcd.Members[0].DBSize)/(1<<20))
	}
	return err
}

// failure harms a singleton on its master. heal, unless it is nil, is called after the measurement.
type failure func(holder string) (heal func() error, err error)

// failover records the median time from a failure of a singleton's holder until works returns.
func (b *bench) failover(ctx context.Context, name, singleton string, repeats int, fail failure, works func(context.Context) error) error {
	var took []time.Duration
	for range max(repeats, 1) {
		holder, err := b.Holder(ctx, singleton)
		if err != nil {
			return err
		}
		heal, err := fail(holder)
		if err != nil {
			return err
		}
		began := time.Now()
		err = works(ctx)
		took = append(took, time.Since(began))
		if heal != nil {
			err = errors.Join(err, heal())
		}
		if err := errors.Join(err, b.settle(ctx)); err != nil {
			return err
		}
	}
	slices.Sort(took)
	b.record(name, took[len(took)/2].Seconds())
	return nil
}

// betweenFailures lets a new lease become a short one, and keeps the kills within podmaster's crash budget.
const betweenFailures = 13 * time.Second

func (b *bench) kill(ctx context.Context, program string) failure {
	return func(holder string) (func() error, error) {
		time.Sleep(betweenFailures)
		_, err := b.supervisor(holder).SignalProcess(ctx, program, syscall.SIGKILL)
		return nil, err
	}
}

func (b *bench) scheduler(ctx context.Context) error {
	measure := func(name string, fail failure) error {
		return b.failover(ctx, name, config.KubeScheduler, b.options.repeats, fail, b.schedules)
	}
	err := errors.Join(
		measure(schedulerCalm, func(string) (func() error, error) { return nil, nil }),
		measure(schedulerKilled, b.kill(ctx, config.KubeScheduler)))
	if err != nil || b.Masters == 1 {
		return err
	}
	return measure(schedulerPowerCut, func(holder string) (func() error, error) {
		time.Sleep(betweenFailures)
		return b.cutPower(ctx, holder)
	})
}

func (b *bench) controllers(ctx context.Context) error {
	const name = config.KubeControllerManager
	return b.failover(ctx, controllersKilled, name, min(b.options.repeats, 5), b.kill(ctx, name), b.controls)
}

func (b *bench) power(ctx context.Context) error {
	kill, err := b.cutPower(ctx, b.masters()...)
	if err == nil {
		err = kill()
	}
	if err != nil {
		return err
	}
	return b.timed(allPowerCut, func() error {
		_, err := b.Up(ctx, "--timeout", patience.String())
		return err
	})
}

// backup makes a backup, tests it, and restores it into another cluster while this one is down.
func (b *bench) backup(ctx context.Context) (err error) {
	dir := filepath.Dir(b.Dir)
	file, keyFile := filepath.Join(dir, "backup"), filepath.Join(dir, "key")
	defer os.Remove(file)
	if err := b.command(ctx, backupSave, "backup", "save", file, "--name", "m1"); err != nil {
		return err
	}
	if err := b.command(ctx, testRestore, "backup", "verify", "--restore", file); err != nil {
		return err
	}
	key, err := b.Hactl(ctx, "backup", "key", "--root", filepath.Join(b.Dir, "m1"))
	if err == nil {
		err = os.WriteFile(keyFile, []byte(key), 0o600)
	}
	if err == nil {
		_, err = b.Hactl(ctx, "dev", "down")
	}
	if err != nil {
		return err
	}
	other := *b.Cluster
	other.Dir = filepath.Join(dir, "r")
	defer func() { err = errors.Join(err, other.Purge(ctx)) }()
	return b.timed(restore, func() error {
		_, err := other.Up(ctx, "--restore", file, "--identity", keyFile, "--timeout", patience.String())
		return err
	})
}

func (b *bench) defrag(ctx context.Context) error {
	return b.command(ctx, defrag, "etcd", "defrag", "--yes")
}

// upgrade does what takes an upgrade's time, with the same binaries: hactl upgrade apply needs systemd. It
// records the slowest master.
func (b *bench) upgrade(ctx context.Context) error {
	slowest := func(name string, since time.Time) { b.record(name, max(b.values[name], time.Since(since).Seconds())) }
	for i, m := range b.masters() {
		began := time.Now()
		if err := b.supervisor(m).Stop(ctx, master.APIServer); err != nil {
			return err
		}
		stopped := time.Now()
		if err := b.supervisor(m).Start(ctx, master.APIServer); err != nil {
			return err
		}
		if err := b.ready(ctx, i, config.Default().APIServer.Port); err != nil {
			return err
		}
		slowest(apiStart, stopped)
		slowest(apiRestart, began)
	}
	for _, m := range b.masters() {
		began := time.Now()
		for _, name := range []string{config.KubeControllerManager, config.KubeScheduler} {
			if err := b.supervisor(m).Restart(ctx, master.Podmaster+name, false); err != nil {
				return err
			}
		}
		if err := b.schedules(ctx); err != nil {
			return err
		}
		slowest(singletonsRestart, began)
	}
	return nil
}

// rotation replaces etcd's CA, which restarts more than any other rotation.
func (b *bench) rotation(ctx context.Context) error {
	return b.command(ctx, rotation, "cert", "rotate-ca", "etcd", "--at-once", "--yes", "--timeout", (4 * patience).String())
}
