package pods

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lb"
)

const (
	// checkEvery is the longest pause between two checks of the balancer and the routes.
	checkEvery = time.Second
	// patience is how long the balancer may be silent before it is bypassed. While it restarts, its
	// socket unit holds new connections.
	patience = 3 * time.Second
	// retryAfter is the pause after the kernel has refused something.
	retryAfter = 5 * time.Second
)

// Balancer is the admin API of the node's balancer, as in lb.Client.
type Balancer interface {
	Status(context.Context) (lb.Status, error)
	StatusAfter(ctx context.Context, known time.Time) (lb.Status, error)
}

// Config is what Run needs.
type Config struct {
	Service netip.AddrPort // of the kubernetes Service
	From    []netip.Prefix // the pods' ranges; those of the other family are ignored
	To      netip.AddrPort // where the balancer listens
	Admin   Balancer
	Logger  *slog.Logger
}

// Run diverts connections until ctx ends. It needs CAP_NET_ADMIN, CAP_SYS_ADMIN and Linux 5.13. A node
// works without it, so Run only reports what the kernel refuses, and tries again.
func Run(ctx context.Context, cfg Config) {
	var all sync.WaitGroup
	defer all.Wait()
	if limit, _ := daemon.SdWatchdogEnabled(false); limit > 0 {
		all.Go(func() { // not in the loop, which a service proxy's large transaction can hold up
			for sleep.For(ctx, limit/5) {
				notify(daemon.SdNotifyWatchdog)
			}
		})
	}
	last := ""
	report := func(level slog.Level, state string) {
		if state != last {
			last = state
			cfg.Logger.Log(ctx, level, "the way to the kubernetes Service", "state", state)
			notify("READY=1\nSTATUS=" + state)
		}
	}
	for {
		if err := divert(ctx, cfg, report); err != nil {
			report(slog.LevelWarn, "left to the service proxy: "+err.Error())
		}
		if !sleep.For(ctx, retryAfter) {
			return
		}
	}
}

func notify(state string) { _, _ = daemon.SdNotify(false, state) }

// divert sets the kernel up, and follows the balancer until ctx ends.
func divert(ctx context.Context, cfg Config, report func(slog.Level, string)) (err error) {
	rules, err := newRules(cfg.Service, cfg.From) // first: only one process can own them
	if err != nil {
		return fmt.Errorf("create the nftables table %s, which needs Linux 5.13: %w", name, err)
	}
	link, err := newLink(cfg.Service.Addr())
	if err != nil {
		return errors.Join(fmt.Errorf("create the interface %s: %w", name, err), rules.close())
	}
	relay := newRelay(cfg.To)
	defer func() { // in this order no new connection is refused, and the resets of old ones arrive
		err = errors.Join(err, rules.close())
		relay.close()
		err = errors.Join(err, link.close())
	}()

	for answered := time.Now(); ctx.Err() == nil; {
		asking, cancel := context.WithTimeout(ctx, checkEvery)
		s, silent := cfg.Admin.Status(asking)
		cancel()
		if silent == nil {
			answered = time.Now()
		}
		down := time.Since(answered) > patience
		relay.bypass.Store(down)
		usable := remoteServers(s.Backends, cfg.Service.Addr())
		err := link.serve(usable, relay.serve)
		if err == nil && (silent == nil || down) {
			err = rules.point(choose(rules.target, usable))
		}
		switch {
		case err != nil:
			return err
		case down:
			report(slog.LevelWarn, "left to the service proxy: the balancer does not respond")
		default:
			report(slog.LevelInfo, "through the balancer")
		}
		waiting, cancel := context.WithTimeout(ctx, checkEvery)
		_, _ = cfg.Admin.StatusAfter(waiting, s.Changed) // it only ends the pause early
		cancel()
		sleep.For(ctx, checkEvery/10)
	}
	return nil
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

// choose returns the server to which connections are addressed; zero: the service proxy chooses. It is
// a usable one, since a policy may only allow the Service's current endpoints.
func choose(current netip.AddrPort, usable []netip.AddrPort) netip.AddrPort {
	switch {
	case slices.Contains(usable, current):
		return current
	case len(usable) > 0:
		return usable[0]
	}
	return netip.AddrPort{}
}
