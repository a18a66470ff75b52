package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/devcluster"
	"github.com/hactl/hactl/test/firewall"
)

const (
	network    = "127.0.1.0"
	firstGroup = 5000 // of the control-plane endpoint; those of the masters follow
	// singleton is a third singleton, besides Kubernetes' two. Its program logs when it runs.
	singleton = "ledger"
)

// settings allow as many restarts in an hour as another cluster has in years.
const settings = `
singletons:
  - {name: kube-scheduler}
  - {name: kube-controller-manager}
  - {name: %s, command: [%q, %s, %q]}
watchdog: {window: 1m}
`

// cluster is three or five masters and a balancer in front of them. All processes of one host have the same
// group.
type cluster struct {
	*devcluster.Cluster
	names  []string                  // of the masters
	disks  string                    // of the masters
	disk   map[string]*drill.Machine // of each master; only used to fill it
	mounts sync.Mutex                // held while a master has no disk, or its disk is filled
	logs   string                    // written by the singleton's program
	status *status.Report            // when the pair began
}

func (c *cluster) hosts() []string { return append([]string{"front-door"}, c.names...) }

func (c *cluster) group(host string) int { return firstGroup + slices.Index(c.hosts(), host) }

func (c *cluster) address(master string) string {
	return strings.TrimSuffix(network, "0") + strings.TrimPrefix(master, "m")
}

// next returns another master.
func (c *cluster) next(master string) string {
	return c.names[(slices.Index(c.names, master)+1)%len(c.names)]
}

// up creates the cluster, gives each master its own disk, and starts each host with its own group.
func (c *cluster) up(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := errors.Join(os.Mkdir(c.logs, 0o700), os.Mkdir(c.disks, 0o700)); err != nil {
		return err
	}
	if err := os.WriteFile(c.DropIn, fmt.Appendf(nil, settings, singleton, self, workCommand, c.logs), 0o600); err != nil {
		return err
	}
	if _, err := c.Up(ctx); err != nil {
		return err
	}
	if _, err := c.Hactl(ctx, "dev", "down"); err != nil {
		return err
	}
	for _, m := range c.names {
		if err := c.giveDisk(ctx, m); err != nil {
			return err
		}
	}
	var marks []string
	for _, m := range c.names {
		marks = append(marks, fmt.Sprintf("ct state new meta skgid %d ct mark set %[1]d", c.group(m)))
	}
	if _, err := firewall.Apply(ctx, firewall.Leaving, marks...); err != nil {
		return err
	}
	if err := c.start(ctx, c.hosts()...); err != nil {
		return err
	}
	_, err = c.healthy(ctx)
	return err
}

// start starts the hosts that do not run.
func (c *cluster) start(ctx context.Context, hosts ...string) error {
	for _, h := range hosts {
		err := devcluster.WaitUntil(ctx, h+" to start", func() error { // its ports may still be in use for a moment
			cmd := c.Command(ctx, "dev", "start", h)
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: uint32(c.group(h))}}
			if out, err := cmd.CombinedOutput(); err != nil && !strings.Contains(string(out), "running already") {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// mend undoes what may be left when two faults overlapped. late are repairs that one of them prevented.
func (c *cluster) mend(ctx context.Context, late []func(context.Context) error) error {
	if _, err := signalAll(c, c.names, anything, syscall.SIGCONT); err != nil {
		return err
	}
	if err := c.start(ctx, c.names...); err != nil {
		return err
	}
	for _, heal := range late {
		if err := devcluster.WaitUntil(ctx, "a repair", func() error { return heal(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// giveDisk moves a master's files to a separate disk.
func (c *cluster) giveDisk(ctx context.Context, master string) error {
	return c.shell(ctx, master, `truncate --size 2G "$disk"; mkfs.ext4 -q "$disk"; mkdir "$disk.new"; mount -o loop "$disk" "$disk.new"
		cp --archive "$root/." "$disk.new"; umount "$disk.new"; mount -o loop,errors=remount-ro "$disk" "$root"`)
}

// shutdownNow is ext4's ioctl that ends a file system like a power cut: what was not synced is
// lost.
const shutdownNow, noFlush = 0x8004587d, 2

// crashDisk makes a master's disk lose everything that was not synced.
func (c *cluster) crashDisk(ctx context.Context, master string) error {
	c.mounts.Lock()
	defer c.mounts.Unlock()
	if err := c.disk[master].Heal(ctx, drill.FillDisk); err != nil { // a file without a name, which a power cut removes
		return err
	}
	root, err := os.Open(filepath.Join(c.Dir, master))
	if err != nil {
		return err
	}
	err = errors.Join(unix.IoctlSetPointerInt(int(root.Fd()), shutdownNow, noFlush), root.Close())
	if err != nil {
		return fmt.Errorf("crash the disk of %s: %w", master, err)
	}
	return devcluster.WaitUntil(ctx, "the disk of "+master, func() error {
		return c.shell(ctx, master, `if mountpoint -q "$root"; then umount "$root"; fi; mount -o loop,errors=remount-ro "$disk" "$root"`)
	})
}

// end kills everything, and keeps the masters' logs beside their disks.
func (c *cluster) end(ctx context.Context) error {
	if err := killAll(c, c.hosts()); err != nil {
		return err
	}
	for _, m := range c.names {
		if err := c.disk[m].Heal(ctx, drill.FillDisk); err != nil {
			return err
		}
		err := devcluster.WaitUntil(ctx, "the disk of "+m, func() error {
			return c.shell(ctx, m, `if mountpoint -q "$root"; then cp --archive "$root/var/log/hactl" "$disk.log"; umount "$root"; fi`)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) shell(ctx context.Context, master, script string) error {
	root := filepath.Join(c.Dir, master)
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Env = append(os.Environ(), "root="+root, "disk="+filepath.Join(c.disks, master))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", master, err, out)
	}
	return nil
}

// processes returns the processes of a host whose command line matches a regular expression.
func (c *cluster) processes(host, words string) (pids []int, err error) {
	has, err := regexp.Compile(words)
	if err != nil {
		return nil, err
	}
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	for _, p := range all {
		s, err1 := p.NewStatus()
		line, err2 := p.CmdLine()
		if err1 == nil && err2 == nil && len(line) > 0 && s.GIDs[0] == uint64(c.group(host)) && has.MatchString(strings.Join(line, " ")+" ") {
			pids = append(pids, p.PID)
		}
	}
	return pids, nil
}

// background runs a program until the returned function is called.
func background(name string, args ...string) (func(context.Context) error, error) {
	cmd := exec.Command(name, args...)
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return func(context.Context) error {
		// After SIGINT, strace would wait for ever for a process that was killed during a delay.
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it may have ended with the process on which it worked
		fmt.Print(complaints.String())
		return nil
	}, nil
}

// seats returns which masters now have each role. It returns an error if the cluster is not healthy.
func (c *cluster) seats(ctx context.Context) (map[seat][]string, error) {
	r, err := c.Report(ctx)
	if err != nil {
		return nil, err
	}
	c.status = r
	leads := r.Etcd.Leader
	if !slices.Contains(c.names, leads) {
		return nil, errors.New("nobody leads etcd")
	}
	seats := map[seat][]string{leader: {leads}, follower: {c.next(leads)}, other: {c.next(c.next(leads))}, all: c.names}
	for s, name := range map[seat]string{holder: singleton, scheduler: config.KubeScheduler, controllers: config.KubeControllerManager} {
		i := slices.IndexFunc(r.Singletons, func(s status.Singleton) bool { return s.Name == name && s.Holder != "" })
		if i < 0 {
			return nil, fmt.Errorf("nobody holds %s", name)
		}
		seats[s] = []string{r.Singletons[i].Holder}
	}
	return seats, nil
}

// wellWithin is how long the cluster may take to be healthy again. It is no measurement: a busy
// machine needs minutes instead of seconds.
const wellWithin = 10 * time.Minute

// healthy waits until the cluster is healthy, and returns its seats then. One answer says little: on a
// busy machine a healthy cluster can miss a time limit.
func (c *cluster) healthy(ctx context.Context) (map[seat][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, wellWithin)
	defer cancel()
	for {
		seats, err := c.seats(ctx)
		if err == nil {
			return seats, nil
		}
		if !sleep.For(ctx, 500*time.Millisecond) {
			return nil, fmt.Errorf("not healthy within %v: %.3000s", wellWithin, err.Error())
		}
	}
}
