package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units/child"
)

// stopTimeout limits a clean stop of a host. The longest part is kube-apiserver's shutdown, which
// takes 79 s if its etcd has no quorum.
const stopTimeout = 90 * time.Second

// lastDrain limits the shutdown of the API servers if no other master runs to which clients could
// go, or whose etcd could provide a quorum: more than twice what an idle one takes.
const lastDrain = 20 * time.Second

// client returns a client for the supervisor of one host.
func (f *Directory) client(host string) *child.Client {
	return child.NewClient(f.Layout(host).SupervisorSocket())
}

// running reports whether a host's supervisor responds.
func (f *Directory) running(ctx context.Context, host string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := f.client(host).Units(ctx)
	switch {
	case err == nil:
		return true, nil
	case errors.Is(err, child.ErrUnreachable):
		return false, nil // nobody listens on the socket, so it is a leftover
	default:
		return false, fmt.Errorf("%s: its supervisor does not respond: %w", host, err)
	}
}

// Runs reports whether any host of the cluster runs.
func (f *Directory) Runs(ctx context.Context) bool {
	running, _ := f.filterHosts(ctx, f.Hosts(), true)
	return len(running) > 0
}

// startHost starts a host's supervisor in its own session, so that it survives this command and
// its terminal. flags are for hactl dev supervise.
func (f *Directory) startHost(ctx context.Context, host, hactl string, flags ...string) error {
	l := f.Layout(host)
	logPath := l.LogFile("supervisor")
	logFile, err := os.OpenFile(logPath, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	defer logFile.Close()
	cmd := exec.Command(hactl, append([]string{"dev", "supervise", "--root", l.Root}, flags...)...)
	cmd.Stdout, cmd.Stderr = logFile, logFile
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the result is in ProcessState
	}()
	// If told to stop, it stops its processes; if killed, too, but nobody waits for them.
	stop := func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-ended:
		case <-time.After(stopTimeout):
			_ = cmd.Process.Kill()
			<-ended
		}
	}

	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	limit := time.After(10 * time.Second)
	for {
		if up, err := f.running(ctx, host); err == nil && up {
			return nil
		}
		select {
		case <-tick.C:
		case <-ended:
			return fmt.Errorf("its supervisor exited immediately (%s); see %s", cmd.ProcessState, logPath)
		case <-limit:
			stop()
			return fmt.Errorf("its supervisor did not respond within 10s; see %s", logPath)
		case <-ctx.Done():
			stop()
			return context.Cause(ctx)
		}
	}
}

// stopHosts stops hosts simultaneously, and ignores those that are not running. If no master
// remains, the API servers are stopped first, while etcd has its quorum.
func (f *Directory) stopHosts(ctx context.Context, hosts []string, progress io.Writer) error {
	running, unknown := f.filterHosts(ctx, hosts, true)
	others := slices.DeleteFunc(f.MasterNames(), func(m string) bool { return slices.Contains(hosts, m) })
	if left, err := f.filterHosts(ctx, others, true); err == nil && len(left) == 0 {
		f.endAPIServers(ctx, running, progress)
	}
	var g errgroup.Group
	for _, h := range running {
		g.Go(func() error {
			if err := f.client(h).Shutdown(ctx); err != nil && !errors.Is(err, child.ErrUnreachable) {
				return fmt.Errorf("stop %s: %w", h, err)
			}
			return nil
		})
	}
	return errors.Join(unknown, g.Wait())
}

// endAPIServers stops the API servers of hosts. One that takes longer than lastDrain, because it
// waits for its etcd or a watcher, is killed: it keeps no state. Failures are left to stopping
// the hosts themselves.
func (f *Directory) endAPIServers(ctx context.Context, hosts []string, progress io.Writer) {
	limit := cmp.Or(f.lastDrain, lastDrain)
	var wg sync.WaitGroup
	killed := make([]bool, len(hosts))
	for i, h := range hosts {
		if h == EndpointHost {
			continue
		}
		wg.Go(func() {
			_ = f.client(h).Stop(ctx, master.Agent) // it would restart a hung unit
			drain, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			if err := f.client(h).Stop(drain, master.APIServer); err != nil && drain.Err() != nil && ctx.Err() == nil {
				killed[i] = f.client(h).Signal(ctx, master.APIServer, syscall.SIGKILL) == nil
			}
		})
	}
	wg.Wait()
	for i, h := range hosts {
		if killed[i] {
			fmt.Fprintf(progress, "%s: killed %s, which had not stopped after %v\n", h, master.APIServer, limit)
		}
	}
}

// Supervise runs one host's units until ctx ends. It is the main function of the child
// supervisor, which Up starts in the background. If idle, it starts none until it is told to.
func Supervise(ctx context.Context, l layout.Layout, idle bool, logTo io.Writer) error {
	all, err := child.ReadUnits(l.UnitsFile())
	if err != nil {
		return err
	}
	if idle {
		all = nil
	}
	logger, err := logging.New(logTo, logging.Config{})
	if err != nil {
		return err
	}
	renewCertificates(l, logger)
	s, err := child.New(child.Config{
		Units: all, Socket: l.SupervisorSocket(), NotifySocket: l.NotifySocket(),
		Logger: logger.With("master", filepath.Base(l.Root)),
	})
	if err != nil {
		return err
	}
	return s.Run(ctx)
}

// renewCertificates renews a master's certificates that are due before its programs start, like
// etcd's unit does under systemd.
func renewCertificates(l layout.Layout, log *slog.Logger) {
	c, err := config.Load(l)
	if err == nil {
		var host *master.Host
		if host, err = master.New(c, filepath.Base(l.Root), l, master.Binaries{}); err != nil {
			return // the endpoint balancer's host has no certificates
		}
		_, err = host.EnsureCertificates(false)
	}
	if err != nil {
		log.Error("certificates could not be renewed", "err", err)
	}
}

// Down stops every host. With purge it also deletes the directory.
func Down(ctx context.Context, dir string, purge bool, progress io.Writer) error {
	if !ondisk.Exists(infoFile(dir)) {
		_, err := Open(dir)
		return err
	}
	unlock, err := lockAfterOthers(ctx, dir, progress)
	if err != nil {
		return err
	}
	defer unlock()
	f, err := Open(dir)
	if err != nil && !purge {
		return err
	}
	if f != nil {
		fmt.Fprintf(progress, "stopping %s\n", strings.Join(f.Hosts(), ", "))
		ctx, cancel := context.WithTimeout(ctx, stopTimeout+lastDrain)
		defer cancel()
		if err := f.stopHosts(ctx, f.Hosts(), progress); err != nil {
			return err
		}
	} else if err := stopUnknown(ctx, dir, progress); err != nil {
		return err
	}
	if !purge {
		return nil
	}
	kept, err := mounts.Wipe(dir)
	for _, m := range kept {
		fmt.Fprintf(progress, "%s stays: it is a mount point\n", m)
	}
	return err
}

// DryDown reports what Down would do, and changes nothing.
func DryDown(ctx context.Context, dir string, purge bool, progress io.Writer) error {
	f, err := Open(dir)
	if purgesAnyway := purge && ondisk.Exists(infoFile(dir)); err != nil && !purgesAnyway {
		return err
	}
	if f != nil {
		running, err := f.filterHosts(ctx, f.Hosts(), true)
		if err != nil {
			return err
		}
		fmt.Fprintf(progress, "would stop %s\n", cmp.Or(strings.Join(running, ", "), "nothing"))
	}
	if purge {
		fmt.Fprintf(progress, "would delete %s\n", dir)
	}
	return nil
}

// stopUnknown stops the supervisors in a directory with an unusable dev.json: those of every
// subdirectory that has a supervisor's socket.
func stopUnknown(ctx context.Context, dir string, progress io.Writer) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	f := &Directory{Dir: dir}
	var hosts []string
	for _, e := range entries {
		if e.IsDir() && ondisk.Exists(f.Layout(e.Name()).SupervisorSocket()) {
			hosts = append(hosts, e.Name())
		}
	}
	fmt.Fprintf(progress, "stopping %s\n", strings.Join(hosts, ", "))
	return f.stopHosts(ctx, hosts, progress)
}

// Stop stops one host cleanly, as if its machine were shut down.
func (f *Directory) Stop(ctx context.Context, host string, progress io.Writer) error {
	if err := f.host(host); err != nil {
		return err
	}
	unlock, err := lock(f.Dir)
	if err != nil {
		return err
	}
	defer unlock()
	up, err := f.running(ctx, host)
	if err != nil {
		return err
	}
	if !up {
		return exitcode.Errorf(exitcode.Failed, "%s is not running", host).WithHint("%s", Command(f.Dir, "start "+host))
	}
	if f.DryRun {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout+lastDrain)
	defer cancel()
	return f.stopHosts(ctx, []string{host}, progress)
}

// Start starts a host that was stopped. It returns once the supervisor runs; the other processes
// start in the background.
func (f *Directory) Start(ctx context.Context, host, hactl string) error {
	if err := f.host(host); err != nil {
		return err
	}
	unlock, err := lock(f.Dir)
	if err != nil {
		return err
	}
	defer unlock()
	up, err := f.running(ctx, host)
	if err != nil {
		return err
	}
	if up {
		return exitcode.Errorf(exitcode.Failed, "%s is running already", host).WithHint("%s", Command(f.Dir, "status"))
	}
	if l := f.Layout(host); !ondisk.Exists(l.UnitsFile()) {
		return exitcode.Errorf(exitcode.Failed, "%s has lost its files in %s", host, l.Root).WithHint("%s", Command(f.Dir, "up"))
	}
	if err := f.checkPorts([]string{host}); err != nil || f.DryRun {
		return err
	}
	return f.startHost(ctx, host, hactl)
}

// Wake starts all hosts that do not run, and does not wait until they serve. Those that have lost
// their files stay off.
func (f *Directory) Wake(ctx context.Context, hactl string, progress io.Writer) error {
	stopped, err := f.filterHosts(ctx, f.Hosts(), false)
	for _, host := range stopped {
		if l := f.Layout(host); !ondisk.Exists(l.UnitsFile()) {
			fmt.Fprintf(progress, "%s: has lost its files in %s, and stays off until the next %s\n", host, l.Root, Command(f.Dir, "up"))
			continue
		}
		if err == nil {
			err = f.Start(ctx, host, hactl)
		}
		if err == nil {
			fmt.Fprintf(progress, "%s: started\n", host)
		}
	}
	return err
}
