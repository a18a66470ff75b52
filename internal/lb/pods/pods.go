//go:build linux

package pods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lb"
)

const (
	// checkEvery is the longest pause between two checks of the balancer and the routes.
	checkEvery = time.Second
	// bypassAfter is how long the balancer may be silent before it is bypassed. While it restarts, its
	// socket unit holds new connections.
	bypassAfter = 3 * time.Second
	// retryAfter is the pause after the kernel has refused something.
	retryAfter = 2 * time.Second
)

// Run diverts connections and filters VXLAN until ctx ends, or until SIGUSR2 makes it leave them to a successor. It needs
// CAP_NET_ADMIN, CAP_NET_RAW, CAP_SYS_ADMIN and Linux 5.13. A node works without it, so Run only reports what the kernel
// refuses, and tries again.
func Run(ctx context.Context, cfg Config) {
	cfg.RestartWithin = cmp.Or(cfg.RestartWithin, 10*time.Second)
	running, stop := signal.NotifyContext(ctx, syscall.SIGUSR2)
	defer stop()
	var all sync.WaitGroup
	defer all.Wait()
	if limit, _ := daemon.SdWatchdogEnabled(false); limit > 0 {
		all.Go(func() { // not in the loop, which a service proxy's large transaction can hold up
			for sleep.For(running, limit/5) {
				notify(daemon.SdNotifyWatchdog)
			}
		})
	}
	var status unitStatus
	var jobs []func()
	if cfg.Service.IsValid() {
		report, inherited := status.part(ctx, cfg.Logger, "the way to the kubernetes Service"), loadFDStore()
		jobs = append(jobs, func() { repeat(running, report, func() error { return divert(ctx, running, cfg, inherited, report) }) })
	} else {
		loadFDStore().close()
	}
	if cfg.VXLANSenders != "" {
		report := status.part(ctx, cfg.Logger, "the pod network's filter")
		jobs = append(jobs, func() {
			repeat(running, report, func() error { return filterVXLAN(running, cfg, report) })
		})
	}
	for _, job := range jobs { // only now does the status know all its parts
		all.Go(job)
	}
}

// repeat runs a job until ctx ends, and reports its errors.
func repeat(ctx context.Context, report func(slog.Level, string), job func() error) {
	for again := true; again; again = sleep.For(ctx, retryAfter) {
		if err := job(); err != nil {
			report(slog.LevelWarn, failed+err.Error())
		}
	}
}

// divert diverts connections until running ends. It leaves them to a successor, unless ctx has ended, too.
func divert(ctx, running context.Context, cfg Config, inherited fdStore, report func(slog.Level, string)) error {
	d, err := open(cfg, inherited)
	if err != nil {
		return err
	}
	if err = d.follow(running, report); err == nil && ctx.Err() == nil {
		return d.handOver()
	}
	return errors.Join(err, d.close())
}

// unitStatus is the unit's status text. The unit is ready once each part has reported.
type unitStatus struct {
	mu    sync.Mutex
	parts []string
}

// part returns the function with which a job reports its state.
func (s *unitStatus) part(ctx context.Context, log *slog.Logger, subject string) func(slog.Level, string) {
	i := len(s.parts)
	s.parts = append(s.parts, "")
	return func(level slog.Level, state string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if state == s.parts[i] {
			return
		}
		log.Log(ctx, level, "the pods' network has changed", "part", subject, "state", state)
		s.parts[i] = state
		if !slices.Contains(s.parts, "") {
			notify("READY=1\nSTATUS=" + strings.ReplaceAll(strings.Join(s.parts, "; "), "\n", "; "))
		}
	}
}

func notify(state string) { _, _ = daemon.SdNotify(false, state) }

// diversion is all that leads connections to the balancer.
type diversion struct {
	Config
	rules *rules
	link  *link
	relay *relay
}

// open sets the kernel up, and continues the predecessor's connections. It empties inherited.
func open(cfg Config, inherited fdStore) (d *diversion, err error) {
	defer inherited.close()
	d = &diversion{Config: cfg}
	if d.rules, err = newRules(name, cfg, time.Time{}); err != nil { // first: only one process can own them
		return nil, fmt.Errorf("create the nftables table %s, which needs Linux 5.13: %w", name, err)
	}
	if d.link, err = newLink(cfg.Service.Addr(), inherited); err != nil {
		return nil, errors.Join(fmt.Errorf("create the interface %s: %w", name, err), d.rules.close())
	}
	d.relay = newRelay(cfg.To)
	for _, at := range d.relay.resume(inherited) {
		d.link.servers[at] = true
	}
	return d, nil
}

// follow follows the balancer until ctx ends.
func (d *diversion) follow(ctx context.Context, report func(slog.Level, string)) error {
	for answered := time.Now(); ctx.Err() == nil; {
		asking, cancel := context.WithTimeout(ctx, checkEvery)
		s, silent := d.Admin.Status(asking)
		cancel()
		if silent == nil {
			answered = time.Now()
		}
		down := time.Since(answered) > bypassAfter
		d.relay.bypass.Store(down)
		usable := remoteServers(s.Backends, d.Service.Addr())
		err := d.link.serve(d.relay.addressesFor(usable), d.relay.serve)
		if decided := silent == nil || down; err == nil && decided {
			err = d.rules.point(choose(d.rules.targets, usable))
		}
		switch {
		case err != nil:
			return err
		case len(d.rules.targets) > 0:
			report(slog.LevelInfo, "through the balancer")
		case silent != nil:
			report(slog.LevelWarn, "left to the service proxy: the balancer does not respond")
		default:
			report(slog.LevelInfo, "left to the service proxy: no other machine has a ready API server")
		}
		waiting, cancel := context.WithTimeout(ctx, checkEvery)
		_, _ = d.Admin.StatusAfter(waiting, s.Changed) // it only ends the pause early
		cancel()
		sleep.For(ctx, checkEvery/10)
	}
	return nil
}

// close undoes open. In this order no new connection is refused, and the resets of old ones arrive.
func (d *diversion) close() error {
	err := d.rules.close()
	d.relay.close()
	return errors.Join(err, d.link.close())
}

// handOver leaves the connections to the successor. Until that has its own table, a second one diverts them.
func (d *diversion) handOver() (err error) {
	p := fdStore{}
	defer func() {
		p.close()
		if err != nil {
			err = errors.Join(fmt.Errorf("hand the connections over: %w", err), d.close())
		}
	}()
	meantime, err := newRules(name+"-restart", d.Config, time.Now().Add(d.RestartWithin))
	if err != nil {
		return err
	}
	err = errors.Join(meantime.point(d.rules.targets), meantime.addTo(p), meantime.close(), p.addFD(kindNamespace, uintptr(d.link.inside)))
	if err != nil {
		return err
	}
	d.relay.suspend(p, d.RestartWithin/10)
	if err := p.save(); err != nil {
		return err
	}
	return d.rules.close()
}

// remoteServers returns the usable API servers of the Service's family, without that of this machine: a
// packet to it is not forwarded.
func remoteServers(backends []lb.BackendStatus, service netip.Addr) (servers []netip.AddrPort) {
	for _, b := range backends {
		if at, _ := netip.ParseAddrPort(b.Address); b.Usable && at.Addr().BitLen() == service.BitLen() && !isLocal(at.Addr()) {
			servers = append(servers, at)
		}
	}
	return servers
}

// choose returns the servers to which connections are addressed: the usable ones, since a policy may only allow
// the Service's current endpoints. One that has just returned may not be an endpoint yet, so it comes last.
func choose(current, usable []netip.AddrPort) (targets []netip.AddrPort) {
	for _, at := range slices.Concat(current, usable) {
		if slices.Contains(usable, at) && !slices.Contains(targets, at) {
			targets = append(targets, at)
		}
	}
	return targets
}
