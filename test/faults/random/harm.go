package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/firewall"
)

// harm causes a fault on masters, and returns a function that ends it.
type harm func(ctx context.Context, c *cluster, masters []string) (heal func(context.Context) error, err error)

// Regular expressions for the command lines of processes.
const (
	etcd      = `hactl etcd run `
	podmaster = `podmaster .*` + singleton
	dead      = `podmaster |__guard` // both, so that only the kernel's timers can react
	work      = ` ` + workCommand + ` `
	anything  = ``
)

// faults are the drills, and what only this suite can cause.
var faults = slices.Concat(drills(), inside(), []fault{
	{"kill all of etcd", true, []seat{all}, kill(etcd)},
	{"slow etcd's disk down", true, anywhere, onDisk("fsync,fdatasync", "delay_enter=600000")},
	{"hang etcd's disk", true, anywhere, onDisk("fsync,fdatasync", "delay_enter=60000000")},
	{"fail etcd's syncs", true, anywhere, onDisk("fsync,fdatasync", "error=EIO")},
	{"leave etcd no space", true, anywhere, onDisk("pwrite64,fallocate", "error=ENOSPC")},
	{"move etcd's leadership each second", false, []seat{leader}, moveLeader},
	{"kill podmaster", false, []seat{holder}, kill(podmaster)},
	{"freeze podmaster", false, []seat{holder}, freeze(podmaster)},
	{"freeze each podmaster and guard", false, []seat{holder}, freeze(dead)},
	{"kill the singleton", false, []seat{holder}, kill(work)},
	{"freeze everything", true, []seat{leader, follower, holder}, freeze(anything)},
	{"leave it a twentieth of the processor", true, []seat{leader, follower, holder}, starve},
	{"take everybody's power", true, []seat{all}, takePower},
	{"turn its disk read-only", true, []seat{leader, follower, holder}, breakDisk},
	{"shut down", true, []seat{leader, follower, holder}, shutDown},
	{"drop packets beyond 1400 bytes", true, []seat{leader, follower, holder, all}, cut("meta length > 1400 drop")},
	{"let 200 kB a second through", true, []seat{leader, follower, holder, all}, cut("limit rate over 200 kbytes/second drop")},
	{"drop what it sends", true, []seat{leader, follower, holder}, oneWay("original", "reply")},
	{"drop what it should hear", true, []seat{leader, follower, holder}, oneWay("reply", "original")},
	{"cut it from one other", true, []seat{leader, follower}, cutLink},
	{"cut the network each other second", true, []seat{leader, follower, holder}, flap},
})

func nothing(context.Context) error { return nil }

// signalAll sends sig to the masters' processes whose command line matches words, and returns them.
func signalAll(c *cluster, masters []string, words string, sig syscall.Signal) (pids []int, err error) {
	for _, m := range masters {
		found, err := c.processes(m, words)
		if err != nil {
			return nil, err
		}
		pids = append(pids, found...)
	}
	for _, pid := range pids {
		_ = syscall.Kill(pid, sig) // it may have ended by now
	}
	return pids, nil
}

// kill kills processes, which their supervisor starts again.
func kill(words string) harm {
	return func(_ context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
		_, err := signalAll(c, masters, words, syscall.SIGKILL)
		return nothing, err
	}
}

func freeze(words string) harm {
	return func(_ context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
		pids, err := signalAll(c, masters, words, syscall.SIGSTOP)
		return func(context.Context) error {
			for _, pid := range pids {
				_ = syscall.Kill(pid, syscall.SIGCONT) // a watchdog may have killed it
			}
			return nil
		}, err
	}
}

// killAll kills all processes of the hosts.
func killAll(c *cluster, hosts []string) error {
	for {
		pids, err := signalAll(c, hosts, anything, syscall.SIGKILL)
		if err != nil || len(pids) == 0 { // repeat, because a process may have started another one
			return err
		}
	}
}

// takePower is a power cut: masters also lose what they had not synced to their disks.
func takePower(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	if err := killAll(c, masters); err != nil {
		return nil, err
	}
	for _, m := range masters {
		if err := c.crashDisk(ctx, m); err != nil {
			return nil, err
		}
	}
	return func(ctx context.Context) error { return c.start(ctx, masters...) }, nil
}

// breakDisk causes an error in the file system, after which the kernel makes it read-only. A
// restart repairs it.
func breakDisk(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	err := c.shell(ctx, masters[0], `device=$(findmnt --noheadings --output SOURCE "$root"); echo test >"/sys/fs/ext4/${device#/dev/}/trigger_fs_error"`)
	return func(ctx context.Context) error {
		restart, err := takePower(ctx, c, masters)
		if err != nil {
			return err
		}
		return restart(ctx)
	}, err
}

// shutDown cuts the power of a master that does not answer, like a person would.
func shutDown(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	if _, err := c.Hactl(ctx, "dev", "stop", masters[0]); err != nil {
		return takePower(ctx, c, masters)
	}
	return func(ctx context.Context) error { return c.start(ctx, masters...) }, nil
}

// onDisk changes the result of those system calls of etcd that are only used for files.
func onDisk(calls, what string) harm {
	return func(_ context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
		pids, err := c.processes(masters[0], etcd)
		if err != nil || len(pids) == 0 {
			return nothing, err
		}
		return background("strace", "-f", "-qq", "-o", "/dev/null", "-p", fmt.Sprint(pids[0]), "-e", "trace="+calls, "-e", "inject="+calls+":"+what)
	}
}

// again repeats something until the returned function is called.
func again(ctx context.Context, do func(context.Context) error) func(context.Context) error {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() {
		var err error
		for err == nil && ctx.Err() == nil {
			err = do(ctx)
		}
		done <- err
	}()
	return func(context.Context) error { stop(); return <-done }
}

func starve(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	return again(ctx, func(ctx context.Context) error {
		thaw, err := freeze(anything)(ctx, c, masters)
		if err != nil {
			return err
		}
		sleep.For(ctx, 190*time.Millisecond)
		err = thaw(ctx)
		sleep.For(ctx, 10*time.Millisecond)
		return err
	}), nil
}

func moveLeader(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	return again(ctx, func(ctx context.Context) error {
		if _, err := c.Hactl(ctx, "etcd", "move-leader", "--root", filepath.Join(c.Dir, masters[0]), "--timeout", "5s"); err != nil && ctx.Err() == nil {
			fmt.Printf("%.200s\n", err) // the other fault may prevent it
		}
		sleep.For(ctx, time.Second)
		return nil
	}), nil
}

// The network is the kernel's loopback interface. Each packet has the mark of the master that
// opened its connection, and the address of the master at the other end.

// cut applies an action, such as drop, to all packets between each of the masters and all other
// machines.
func cut(do string) harm {
	return func(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
		var rules []string
		for _, m := range masters {
			rules = append(rules,
				fmt.Sprintf("ct mark %d ct original ip daddr != { %s, 127.0.0.1 } %s", c.group(m), c.address(m), do),
				fmt.Sprintf("ct mark != %d ct original ip daddr %s %s", c.group(m), c.address(m), do))
		}
		return firewall.Apply(ctx, firewall.Arriving, rules...)
	}
}

// oneWay drops one direction of the connections that a master opened, and one of those that others
// opened to it.
func oneWay(opened, met string) harm {
	return func(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
		m := masters[0]
		return firewall.Apply(ctx, firewall.Arriving,
			fmt.Sprintf("ct direction %s ct mark %d ct original ip daddr != { %s, 127.0.0.1 } drop", opened, c.group(m), c.address(m)),
			fmt.Sprintf("ct direction %s ct mark != %d ct original ip daddr %s drop", met, c.group(m), c.address(m)))
	}
}

// cutLink cuts the link between two masters. The third one still reaches both.
func cutLink(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	a, b := masters[0], c.next(masters[0])
	return firewall.Apply(ctx, firewall.Arriving,
		fmt.Sprintf("ct mark %d ct original ip daddr %s drop", c.group(a), c.address(b)),
		fmt.Sprintf("ct mark %d ct original ip daddr %s drop", c.group(b), c.address(a)))
}

// cutPeers cuts a master's etcd member from the other members, and nothing else.
func cutPeers(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	return cut("meta l4proto tcp ct original proto-dst 2380 drop")(ctx, c, masters)
}

func flap(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	return again(ctx, func(ctx context.Context) error {
		heal, err := cut("drop")(context.WithoutCancel(ctx), c, masters)
		if err != nil {
			return err
		}
		sleep.For(ctx, time.Second)
		err = heal(context.WithoutCancel(ctx))
		sleep.For(ctx, time.Second)
		return err
	}), nil
}
