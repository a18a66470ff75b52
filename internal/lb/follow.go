package lb

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/lb/probe"
)

// firstList adopts the source's list or, if the source fails, the one kept on disk.
func (b *Balancer) firstList() error {
	list, err := b.sourceList(true)
	saved, kept := loadList(b.cfg.StateFile, b.cfg.SourceName)
	if kept != nil && !errors.Is(kept, fs.ErrNotExist) {
		b.log.Warn("the kept list of backends cannot be read, nor which of them operators have drained", "err", kept)
	}
	b.restoreDrains(saved.Drained)
	if b.cfg.Fixed && err != nil {
		return err
	}
	b.recall(saved.Addresses)
	switch {
	case err == nil:
	case errors.Is(kept, fs.ErrNotExist):
		return err
	case kept != nil:
		return errors.Join(err, kept)
	default:
		if own := b.refuseSelf(saved.Backends); own != nil {
			return errors.Join(err, own)
		}
		b.log.Warn("no list of backends; the kept one is used", "err", err, "saved", saved.Saved)
		list, b.listErr, b.kept = saved.Backends, err.Error(), true
	}
	b.resolve(context.Background(), list)
	b.adopt(list)
	return nil
}

// sourceList returns the source's list after checking it.
func (b *Balancer) sourceList(force bool) ([]Backend, error) {
	b.mu.Lock()
	source := b.source
	b.mu.Unlock()
	list, err := source(force)
	if err != nil {
		return nil, err
	}
	if list, err = checkList(list); err != nil {
		return nil, err
	}
	return list, b.refuseSelf(list)
}

// follow adopts the source's list if it has changed. An invalid list changes nothing and is
// logged once.
func (b *Balancer) follow(ctx context.Context, force bool) {
	list, err := b.sourceList(force)
	if err == nil {
		err = b.admit(ctx, list, force)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		if err.Error() != b.listErr {
			b.log.Error("list of backends refused; the old one stays in use", "err", err)
		}
		b.listErr = err.Error()
		return
	}
	if b.listErr != "" {
		b.log.Info("list of backends is good again")
	}
	b.listErr = ""
	if slices.Equal(list, b.list) && !b.kept {
		return
	}
	b.kept = false
	b.adoptLocked(list)
}

// refusal is a list that was refused because none of its host names could be looked up.
type refusal struct {
	list  []Backend
	err   error
	until time.Time // when to try again
	pause backoff.Backoff
}

// admit looks up the new host names in list. If none of them can be looked up, it refuses the
// list, and waits longer and longer before the next attempt, because each attempt blocks the
// control loop.
func (b *Balancer) admit(ctx context.Context, list []Backend, force bool) error {
	r := &b.refused
	if !slices.Equal(list, r.list) || force {
		*r = refusal{list: list, pause: backoff.Backoff{Base: lookUpRetry, Max: b.cfg.ResolveEvery}}
	}
	if r.err != nil && time.Now().Before(r.until) {
		return r.err
	}
	if r.err = b.resolveNew(ctx, list); r.err != nil {
		r.until = time.Now().Add(r.pause.Next())
	}
	return r.err
}

func (b *Balancer) adopt(list []Backend) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.adoptLocked(list)
}

// adoptLocked makes list the current list. Backends that were in the last one keep their state
// and connections. Backends that are no longer in it get no new connections. The caller holds
// mu.
func (b *Balancer) adoptLocked(list []Backend) {
	b.list = list
	b.forgetNames(list)
	b.forgetDrains(list)
	latest.Wake(b.lookUp)
	want := map[string]*member{}
	for _, m := range b.expand(list) {
		want[m.key()] = m
	}
	now := time.Now()
	for key, m := range b.members {
		if want[key] == nil && m.removed.IsZero() {
			m.removed = now
			if m.stop != nil {
				m.stop()
			}
			b.log.Info("backend removed", "backend", m.backend.Name, "address", m.backend.Address, "connections", m.target.Active())
		}
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		m := want[key]
		if old := b.members[key]; old != nil {
			old.backend = m.backend
			if !old.removed.IsZero() {
				old.removed = time.Time{}
				b.startProber(old)
			}
			continue
		}
		var err error
		if m.target, err = newTarget(m.backend); err != nil {
			b.log.Error("backend left out", "backend", m.backend.Name, "err", err)
			continue
		}
		m.health.Since, m.health.Why = now, "not probed yet"
		m.drained, m.drainedAt = b.drains[m.backend.Name] || b.drains[m.listed], now
		b.inheritStart(m)
		b.members[key] = m
		b.newProber(m)
		b.log.Info("backend added", "backend", m.backend.Name, "address", m.backend.Address)
	}
	b.index()
	b.refresh(now)
	if !b.kept {
		b.keep()
	}
}

// index updates byTarget, with which the data path finds members without a lock.
func (b *Balancer) index() {
	byTarget := make(map[*dataplane.Target]*member, len(b.members))
	for _, m := range b.members {
		byTarget[m.target] = m
	}
	b.byTarget.Store(&byTarget)
}

func (b *Balancer) newProber(m *member) {
	m.prober = probe.New(b.probing(m))
	b.startProber(m)
}

// startProber starts m's prober if the balancer is running.
func (b *Balancer) startProber(m *member) {
	if b.runProbers == nil {
		return
	}
	ctx, stop := context.WithCancel(b.runProbers)
	m.stop = stop
	b.probers.Go(func() { m.prober.Run(ctx) })
	if address := m.backend.Address; b.cfg.MastersPort != 0 && b.cfg.Check.Kind == CheckHTTPS && b.cfg.Check.Fall <= minUnanswered {
		b.probers.Go(func() { b.hearDistress(ctx, m, address) })
	}
}

func (b *Balancer) startProbers(ctx context.Context) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runProbers = ctx
	b.probers.Go(func() { b.knockAfterLosses(ctx) })
	for _, m := range b.members {
		b.startProber(m)
	}
}

// expand returns a member for each address of each host name. It is called NAME@ADDRESS if the
// name has several.
func (b *Balancer) expand(list []Backend) (out []*member) {
	for _, be := range list {
		if !be.isName() {
			out = append(out, &member{backend: be, listed: be.Name})
			continue
		}
		host, port, _ := net.SplitHostPort(be.Address)
		n, _ := strconv.ParseUint(port, 10, 16)
		addrs := b.addressesOf(host)
		for _, a := range addrs {
			r := be
			r.Address = netip.AddrPortFrom(a, uint16(n)).String()
			if b.own.Has(r.Address) {
				b.log.Error("a backend's name leads to this balancer itself; the address is left out", "backend", be.Name, "address", r.Address)
				continue
			}
			if len(addrs) > 1 {
				r.Name = be.Name + "@" + a.String()
			}
			out = append(out, &member{backend: r, host: be.Address, listed: be.Name})
		}
	}
	return out
}
