// Package server runs a balancer as a process: `hactl lb run`. It gets the listening sockets from a
// predecessor or from systemd, or opens them; serves metrics and health; reloads the backends on SIGHUP;
// and on SIGUSR2 hands over to a successor that it starts from the binary on disk.
package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/handover"
)

// successorTimeout is how long a successor may take to start serving.
const successorTimeout = 30 * time.Second

// Options configures Run.
type Options struct {
	// Balancer needs a Logger. Run sets what belongs to the process: Listeners, Held, Successor, Drained,
	// Notify, Watchdog and Registerer.
	Balancer lb.Config
	// Listen are the addresses for clients; see listen.Open. Default: all inherited sockets.
	Listen []string
	// Virtual are addresses that another machine may have now. Each is served if its socket is inherited.
	Virtual []string
	// Loopback is one more address for clients. If it is taken, the others are served all the same.
	Loopback string
	// Metrics is the loopback address of /metrics, /livez and /readyz; empty: none.
	Metrics string
	// Args are the arguments of a successor, which must call handover.Detached first.
	Args []string
}

// process is a balancer with its sockets.
type process struct {
	cfg     lb.Config
	sockets []*os.File // duplicates for a successor: listeners, then metrics
	metrics net.Listener
	log     *slog.Logger
	program string // the binary to start a successor from
	args    []string
}

// Run serves until ctx ends or a successor has taken over, and then until the open connections have
// ended or Balancer.DrainTimeout is over.
func Run(ctx context.Context, o Options) error {
	if o.Metrics != "" {
		if err := requireLoopback(o.Metrics); err != nil {
			return err
		}
	}
	program, err := handover.Program()
	if err != nil {
		return err
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	p := &process{cfg: o.Balancer, log: o.Balancer.Logger, program: program, args: o.Args}
	p.cfg.Notify, p.cfg.Registerer = notifySystemd, registry
	if every, err := daemon.SdWatchdogEnabled(false); err == nil {
		p.cfg.Watchdog = every
	}
	if err := p.bind(ctx, o); err != nil {
		return err
	}
	b, err := lb.New(p.cfg)
	if err == nil {
		err = p.serve(ctx, b, registry)
	} else if !errors.Is(err, lb.ErrAdminTaken) {
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("hactl lb run --help")
	}
	if errors.Is(err, lb.ErrAdminTaken) {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("a --root DIR for each instance")
	}
	return err
}

// requireLoopback rejects an address for metrics and health, which are plain HTTP, if other machines
// could reach it.
func requireLoopback(addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); err != nil || ip == nil || !ip.IsLoopback() {
		return exitcode.Errorf(exitcode.Usage, "--listen-metrics %q: want a loopback IP address and a port, such as 127.0.0.1:9445", addr)
	}
	return nil
}

func (p *process) serve(ctx context.Context, b *lb.Balancer, registry *prometheus.Registry) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	// A socket that stayed open would collect connections that nobody accepts.
	defer context.AfterFunc(ctx, p.close)()
	var g errgroup.Group
	g.Go(func() error {
		defer stop()
		return b.Run(ctx)
	})
	g.Go(func() error { return p.signals(ctx, b, stop) })
	if p.metrics != nil {
		g.Go(func() error {
			// Metrics end when accepting does: a successor needs the port while our connections
			// finish.
			return health.Serve(ctx, p.metrics, health.Endpoints{
				Live:     map[string]health.Check{"loops": func(context.Context) error { return b.Alive() }},
				Ready:    map[string]health.Check{"backends": func(context.Context) error { return b.Ready() }},
				Gatherer: registry,
			})
		})
	}
	return g.Wait()
}

// signals handles SIGHUP and SIGUSR2 until ctx ends.
func (p *process) signals(ctx context.Context, b *lb.Balancer, stop func()) error {
	ch := make(chan os.Signal, 1)
	signal.Notify(ch, syscall.SIGHUP, syscall.SIGUSR2)
	defer signal.Stop(ch)
	for {
		select {
		case <-ctx.Done():
			return nil
		case s := <-ch:
			if s == syscall.SIGHUP {
				b.Reload()
				continue
			}
			if err := p.handOver(ctx, b); err != nil {
				p.log.Error("no successor started; this process continues to serve", "program", p.program, "err", err)
				continue
			}
			stop()
			return nil
		}
	}
}

// handOver starts the binary on disk and gives it the sockets and the drained backends.
func (p *process) handOver(ctx context.Context, b *lb.Balancer) error {
	if err := handover.CheckProgram(p.program); err != nil {
		return err
	}
	cmd := exec.Command(p.program, p.args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	b.HandOverDrains(cmd)
	b.HandOverStarts(cmd)
	pid, err := handover.StartSuccessor(ctx, cmd, p.sockets, successorTimeout)
	if err != nil {
		b.KeepDrains()
		return err
	}
	notifySystemd("MAINPID=" + strconv.Itoa(pid))
	p.log.Info("a successor serves; old connections finish here", "pid", pid, "program", p.program, "version", p.versionOf(ctx, pid))
	b.KeepConnections()
	return nil
}

// versionOf asks the successor, which serves the admin socket by now.
func (p *process) versionOf(ctx context.Context, pid int) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s, err := lb.NewClient(p.cfg.AdminSocket).Status(ctx)
	if err != nil || s.PID != pid {
		return "unknown"
	}
	return s.Version
}

func notifySystemd(state string) { _, _ = daemon.SdNotify(false, state) }
