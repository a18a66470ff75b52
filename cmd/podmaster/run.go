package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/lease/history"
	"github.com/hactl/hactl/internal/lease/singleton"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/internal/units/systemd"
)

// run runs podmaster from its command line to its exit code. cluster is the ID of the etcd cluster
// with the lock; "": unknown.
func run(c *cli.Context, e *env, cluster string) error {
	o, err := parse(c)
	if err != nil {
		return err
	}
	o.log, err = logging.New(e.stderr, logging.Config{Level: c.String("log-level"), Format: c.String("log-format")})
	if err != nil {
		return usage("%w", err)
	}
	o.log = o.log.With("unit", o.key, "master", o.whoami)
	if o.droppedQuickTTL > 0 {
		o.log.Warn("PODMASTER_QUICK_TTL does not fit the other settings, and is not used", "quick-ttl", o.droppedQuickTTL)
	}
	if o.tls.KeyFile == etcdlock.KeyOnStdin { // the command must not get at it
		if err := process.SetUndumpable(); err != nil {
			return err
		}
		var stop func()
		c.Context, stop = etcdlock.UntilDeleted(c.Context, o.tls.KeyFile, o.log)
		defer stop()
		e.stdin = nil
	}
	// Descendants of the command that outlive a killed supervisor become our children.
	if err := process.BecomeSubreaper(); err != nil {
		return err
	}
	p, err := build(c, e, o, cluster)
	if err != nil {
		return err
	}
	defer p.close()
	err = p.run(c.Context)
	forgetCleanup()
	return explain(o, err)
}

// needsTimeout is how long --needs-url may take to answer. Its machine may be busy with starting.
const needsTimeout = 10 * time.Second

// podmaster has the parts that run needs.
type podmaster struct {
	o        *options
	client   *etcdlock.Client
	elector  *lease.Elector
	notifier *singleton.Notifier
	work     singleton.Work
	child    *singleton.Child // nil: the work is not a command
	unit     *singleton.Unit  // nil: the work is not a unit
	systemd  *systemd.Manager // nil: the work is not a manifest, or we run in no unit
	gate     *singleton.Gate
	metrics  net.Listener
	gather   *prometheus.Registry
	runtime  *singleton.Runtime
	history  *os.File // nil: none
}

func (p *podmaster) close() {
	if p.gate != nil {
		_ = p.gate.Close()
	}
	if p.metrics != nil {
		_ = p.metrics.Close()
	}
	if p.unit != nil {
		p.unit.Close()
	}
	if p.systemd != nil {
		p.systemd.Close()
	}
	if p.client != nil {
		_ = p.client.Close()
	}
	if p.history != nil {
		_ = p.history.Close()
	}
}

// build makes the parts, and starts nothing. The caller must close them.
func build(c *cli.Context, e *env, o *options, cluster string) (p *podmaster, err error) {
	p = &podmaster{o: o, gather: prometheus.NewRegistry()}
	defer func() {
		if err != nil {
			p.close()
		}
	}()
	p.client, err = dial(o.tls, etcdlock.Config{Endpoints: o.endpoints, Logger: o.log, Pin: pinOf(cluster)})
	if err != nil {
		return p, usage("%w", err)
	}
	lock, err := p.client.Lock(o.key)
	if err != nil {
		return p, usage("%w", err)
	}
	o.lock = lock
	spread := singleton.NewSpread(p.client, lock, o.whoami)
	o.lease.Lock, o.lease.Logger, o.lease.Delay = lock, o.log, spread.Delay
	if o.history != "" {
		if p.history, err = history.Open(o.history); err != nil {
			return p, usage("--%w", err)
		}
		o.lease.Lock = history.New(history.Config{Who: o.whoami, Out: p.history, Logger: o.log}).Lock(lock)
	}
	var overload *singleton.OverloadHistory
	if o.patient {
		overload = singleton.NewOverloadHistory(runFile("strain"), lease.Boottime{}, pressure.Overloaded)
		meter := new(pressure.Meter)
		o.lease.Slow = overload.Slow
		o.health.Slow = func() bool { return meter.CPU(c.Context) != nil && !frozen(o.command) }
	}
	if p.elector, err = lease.New(o.lease); err != nil {
		return p, usage("%w", err)
	}
	p.notifier = &singleton.Notifier{Elector: p.elector, OverloadHistory: overload}
	if err := p.makeWork(c.Context, e); err != nil {
		return p, err
	}
	p.supervise()
	if o.gateListen != "" {
		if p.gate, err = singleton.NewGate(o.gateListen, o.gateTarget, p.elector.Config().StopTime/4, o.log); err != nil {
			return p, err
		}
	}
	if addr := c.String("listen-metrics"); addr != "" {
		host, _, err := net.SplitHostPort(addr)
		if ip := net.ParseIP(host); err != nil || ip == nil || !ip.IsLoopback() {
			return p, usage("--listen-metrics %q: want a loopback IP address and a port, such as 127.0.0.1:9450: it is plain HTTP", addr)
		}
		if p.metrics, err = net.Listen("tcp", addr); err != nil {
			return p, fmt.Errorf("metrics: %w", err)
		}
		p.gather.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	cand, err := candidate(o)
	if err != nil {
		return p, err
	}
	var needs *singleton.Health
	if url := c.String("needs-url"); url != "" {
		if needs, err = singleton.NewHealth(singleton.HealthConfig{URL: url, Timeout: needsTimeout}); err != nil {
			return p, usage("--needs-url: %w", err)
		}
	}
	p.runtime, err = singleton.New(singleton.Config{
		Client: p.client, Lock: lock, Elector: p.elector, Work: p.work, Candidate: cand, Alive: alive,
		Notifier: p.notifier, Gate: p.gate, Needs: needs, Spread: spread, PreferAfter: o.preferAfter, StartTimeout: c.Duration("start-timeout"), Logger: o.log,
	})
	return p, err
}

// dial is etcdlock.Dial with the certificates in files.
func dial(files etcdlock.TLSFiles, cfg etcdlock.Config) (client *etcdlock.Client, err error) {
	if cfg.TLS, err = files.Config(); err != nil {
		return nil, err
	}
	return etcdlock.Dial(cfg)
}

// supervise connects the notifier with the work and with the supervisor, if there is one.
func (p *podmaster) supervise() {
	n := p.notifier
	if p.child != nil {
		n.PID = p.child.PID
	}
	if p.unit != nil {
		n.PID = p.unit.PID
		// systemd ends a unit that is bound to ours only after ours, so the watchdog must act
		// earlier.
		n.Margin = p.elector.Config().StopTime * 4 / 5
	}
	if p.o.lease.Suspends {
		// The supervisor needs until half of StopTime before the deadline to suspend the command, or to
		// kill it if that fails.
		n.Margin = p.elector.Config().StopTime / 4
	}
	address := os.Getenv("NOTIFY_SOCKET")
	if address == "" {
		return
	}
	n.Send = notifySocket(address)
	if d, err := daemon.SdWatchdogEnabled(false); err == nil {
		n.Watchdog = d
	}
}

func (p *podmaster) run(ctx context.Context) error {
	var signals sync.WaitGroup
	defer signals.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	signals.Go(func() { p.forwardSignals(ctx) })
	if p.metrics != nil {
		go func() {
			err := health.Serve(ctx, p.metrics, health.Endpoints{
				Ready:    map[string]health.Check{"etcd": p.etcdReady},
				Gatherer: p.gather,
			})
			if err != nil {
				p.o.log.Error("no metrics", "err", err)
			}
		}()
	}
	err := p.runtime.Run(ctx)
	if err == nil && p.o.oneShot && !p.runtime.Finished() {
		return errors.New("stopped before the command could run to its end")
	}
	return err
}

func (p *podmaster) etcdReady(context.Context) error {
	s, _ := p.elector.Status()
	if s.Loops == 0 {
		return errors.New("no answer yet")
	}
	return s.Err
}

// forwardSignals forwards the signals that podmaster does not handle itself to the command.
func (p *podmaster) forwardSignals(ctx context.Context) {
	sigs := make(chan os.Signal, 8)
	signal.Notify(sigs, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGQUIT, syscall.SIGWINCH, syscall.SIGCONT)
	defer signal.Stop(sigs)
	for {
		select {
		case s := <-sigs:
			if sig, ok := s.(syscall.Signal); ok && sig != syscall.SIGCONT && p.child != nil {
				p.child.Signal(sig)
			}
		case <-ctx.Done():
			return
		}
	}
}

// explain adds the exit code and a hint to an error.
func explain(o *options, err error) error {
	var (
		taken *etcdlock.NameTakenError
		exit  *singleton.ExitError
	)
	switch {
	case err == nil:
		return nil
	case errors.As(err, &exit):
		code := exit.Exit.ShellCode()
		if code <= 0 { // it did not start, or its status is unknown
			code = exitcode.Failed
		}
		return &exitcode.Error{Code: code, Err: err}
	case errors.As(err, &taken):
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("podmaster --whoami ANOTHER-NAME, or stop that process")
	case errors.Is(err, etcdlock.ErrNotOurs):
		return exitcode.Errorf(exitcode.Refused, "--%w", err).WithHint("podmaster --key %s", path.Base(o.key))
	case errors.Is(err, lease.ErrNotTaken):
		return exitcode.Errorf(exitcode.TimedOut, "--wait: %w", err)
	case errors.Is(err, lease.ErrLost), errors.Is(err, lease.ErrStuck):
		return exitcode.Errorf(exitcode.LostLease, "%w", err)
	case errors.Is(err, singleton.ErrUnreachable):
		return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("etcdctl --endpoints %s endpoint health", strings.Join(o.endpoints, ","))
	default:
		return err
	}
}

func candidate(o *options) (etcdlock.Candidate, error) {
	self, err := process.Self()
	if err != nil {
		return etcdlock.Candidate{}, err
	}
	return etcdlock.Candidate{
		Name: o.whoami, Address: o.lease.Address, ID: rand.Text(), Priority: o.lease.Priority, Since: time.Now().UTC(),
		Host: self.Host, PID: self.PID, Start: self.Start,
	}, nil
}

func alive(c etcdlock.Candidate) bool {
	return process.Identity{Host: c.Host, PID: c.PID, Start: c.Start}.Alive()
}
