package lb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
)

const (
	lookUpTimeout = 3 * time.Second
	lookUpRetry   = time.Second // pause after a failure; doubled each time up to ResolveEvery
	// maxMissed is the number of answers in a row that may leave an address out before it is dropped.
	// Round-robin name servers leave some addresses out of each answer.
	maxMissed = 3
)

// name is what is known of a host name. Balancer.mu guards it.
type name struct {
	addrs []knownAddr   // by address
	err   string        // of the last look-up
	dead  bool          // none of its addresses works any more
	asked bool          // it must be looked up again, even if a look-up is under way
	next  time.Time     // when to look it up again
	again time.Duration // the last pause after a failure; 0: the last look-up succeeded
}

// plan sets when to look n up next: after every, or earlier after a failure.
func (n *name) plan(now time.Time, failed bool, every time.Duration) {
	if !failed {
		n.again, n.next = 0, now.Add(every)
		return
	}
	n.again = min(max(2*n.again, lookUpRetry), every)
	n.next = now.Add(n.again)
}

// knownAddr is an address, and how many answers in a row did not contain it.
type knownAddr struct {
	addr   netip.Addr
	missed int
}

// merge returns the addresses in answer, and the known ones that fewer than maxMissed answers in a
// row have left out. It reports whether the set has changed.
func merge(known []knownAddr, answer []netip.Addr) (all []knownAddr, changed bool) {
	for _, a := range answer {
		all = append(all, knownAddr{addr: a.Unmap()})
	}
	for _, k := range known {
		k.missed++
		if k.missed < maxMissed {
			all = append(all, k)
		}
	}
	// Of two entries for an address, the one from answer comes first, and is kept.
	slices.SortStableFunc(all, func(a, b knownAddr) int { return a.addr.Compare(b.addr) })
	same := func(a, b knownAddr) bool { return a.addr == b.addr }
	all = slices.CompactFunc(all, same)
	return all, !slices.EqualFunc(all, known, same)
}

// host returns the host name in the address, or "".
func (b Backend) host() string {
	if !b.isName() {
		return ""
	}
	host, _, _ := net.SplitHostPort(b.Address)
	return host
}

func (b *Balancer) addressesOf(host string) (addrs []netip.Addr) {
	if n := b.names[host]; n != nil {
		for _, k := range n.addrs {
			addrs = append(addrs, k.addr)
		}
	}
	return addrs
}

// unresolved returns the backends in the current list whose last look-up failed.
func (b *Balancer) unresolved() (all []UnresolvedBackend) {
	for _, be := range b.list {
		if n := b.names[be.host()]; n != nil && n.err != "" {
			all = append(all, UnresolvedBackend{Name: be.Name, Address: be.Address, Addresses: len(n.addrs), Err: n.err})
		}
	}
	return all
}

// addresses returns the known addresses of all host names in list.
func (b *Balancer) addresses(list []Backend) map[string][]netip.Addr {
	all := map[string][]netip.Addr{}
	for _, be := range list {
		if addrs := b.addressesOf(be.host()); len(addrs) > 0 {
			all[be.host()] = addrs
		}
	}
	return all
}

// recall restores addresses from before the start. They are used until there is an answer.
func (b *Balancer) recall(saved map[string][]netip.Addr) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for host, addrs := range saved {
		n := &name{}
		n.addrs, _ = merge(nil, addrs)
		for i := range n.addrs {
			n.addrs[i].missed = maxMissed // the first answer replaces them
		}
		b.names[host] = n
	}
}

// resolve looks up the host names in list, and reports whether an address has changed. If a
// look-up fails, the old addresses remain.
func (b *Balancer) resolve(ctx context.Context, list []Backend) (changed bool) {
	var (
		wg   sync.WaitGroup
		seen = map[string]bool{"": true}
		each = make([]bool, len(list))
	)
	for i, be := range list {
		host := be.host()
		if seen[host] {
			continue
		}
		seen[host] = true
		b.beginLookUp(host)
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
			defer cancel()
			addrs, err := b.cfg.Resolver.LookupNetIP(ctx, "ip", host)
			if err == nil && len(addrs) == 0 {
				err = errors.New("no address")
			}
			each[i] = b.lookedUp(be.Name, host, addrs, err)
		})
	}
	wg.Wait()
	return slices.Contains(each, true)
}

// beginLookUp resets asked, so that a request from now on causes another look-up.
func (b *Balancer) beginLookUp(host string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n := b.names[host]; n != nil {
		n.asked = false
	}
}

// lookedUp handles the answer to a look-up. It logs a failure if it differs from the last one.
func (b *Balancer) lookedUp(backend, host string, addrs []netip.Addr, err error) (changed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := b.names[host]
	if n == nil {
		n = &name{}
		b.names[host] = n
	}
	n.plan(time.Now(), err != nil || n.dead, b.cfg.ResolveEvery)
	if err != nil {
		if s := err.Error(); s != n.err {
			n.err = s
			if len(n.addrs) == 0 {
				b.log.Warn("backend's name not resolved; it has no address and gets no connections", "backend", backend, "err", s)
			} else {
				b.log.Warn("backend's name not resolved; the old addresses stay in use", "backend", backend, "addresses", len(n.addrs), "err", s)
			}
		}
		return false
	}
	if n.err != "" {
		n.err = ""
		b.log.Info("backend's name is resolved again", "backend", backend, "addresses", len(addrs))
	}
	n.addrs, changed = merge(n.addrs, addrs)
	return changed
}

// resolveNew looks up the host names in list that have no address yet, so that there is no gap
// when the list is adopted. It returns an error if no backend in the list has an address. If
// only some have none, the resolver soon tries them again.
func (b *Balancer) resolveNew(ctx context.Context, list []Backend) error {
	unknown := func() (out []Backend) {
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, be := range list {
			if host := be.host(); host != "" && len(b.addressesOf(host)) == 0 {
				out = append(out, be)
			}
		}
		return out
	}
	b.mu.Lock()
	old := slices.Equal(list, b.list)
	b.mu.Unlock()
	if old { // the resolver does this for the current list
		return nil
	}
	b.resolve(ctx, unknown())
	if len(unknown()) == len(list) {
		return fmt.Errorf("none of the %d names in it can be looked up", len(list))
	}
	return nil
}

// resolveAllNames makes the resolver look up all host names now.
func (b *Balancer) resolveAllNames() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range b.names {
		n.asked = true
	}
	latest.Wake(b.lookUp)
}

// resolveFailedNames makes the resolver look up those host names now whose last working address has
// failed, because their servers may have moved. While none works, they are looked up as often
// as after a failure. The caller holds mu.
func (b *Balancer) resolveFailedNames(now time.Time) {
	if len(b.names) == 0 {
		return
	}
	works := map[string]bool{}
	for _, m := range b.members {
		if host := m.hostName(); host != "" && m.removed.IsZero() {
			works[host] = works[host] || m.usable(now) || m.drained || m.lastAt.IsZero() // one that was not probed yet may work
		}
	}
	for host, some := range works {
		n := b.names[host]
		if n == nil || n.dead == !some {
			continue
		}
		n.dead = !some
		if n.dead {
			n.asked = true
			latest.Wake(b.lookUp)
		}
	}
}

// forgetNames drops the host names that are no longer in list. Their addresses would be out of
// date if they came back.
func (b *Balancer) forgetNames(list []Backend) {
	keep := map[string]bool{}
	for _, be := range list {
		keep[be.host()] = true
	}
	maps.DeleteFunc(b.names, func(host string, _ *name) bool { return !keep[host] })
}

// runResolver looks up each host name when it is due, until ctx ends.
func (b *Balancer) runResolver(ctx context.Context) error {
	for pause := time.Duration(0); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		case <-b.lookUp:
		}
		if due, _ := b.dueNames(time.Now()); b.resolve(ctx, due) {
			b.readdress()
		}
		_, pause = b.dueNames(time.Now())
	}
}

// dueNames returns the backends whose host names should be looked up now, and how long it is
// until the next one is due.
func (b *Balancer) dueNames(now time.Time) (due []Backend, pause time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	pause = b.cfg.ResolveEvery
	for _, be := range b.list {
		host := be.host()
		if host == "" {
			continue
		}
		var left time.Duration // 0 for a new name
		if n := b.names[host]; n != nil && !n.asked {
			left = max(0, n.next.Sub(now))
		}
		if left == 0 {
			due = append(due, be)
		}
		pause = min(pause, left)
	}
	return due, pause
}

// readdress applies the host names' new addresses.
func (b *Balancer) readdress() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.adoptLocked(b.list)
}
