package hosts

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/hosts/internal/link"
	"github.com/hactl/hactl/test/hosts/internal/wire"
)

// Observer is the name of the lab's own end of the network, where the test's
// connections come from. It can be cut like a host.
const Observer = wire.Observer

// Slowness says how packets in one direction are delayed, lost and reordered.
type Slowness = link.Shape

// Cut drops all packets between a and b, in both directions. Connections hang, as if a cable was
// pulled.
func (l *Lab) Cut(ctx context.Context, a, b string) error {
	return l.ways(ctx, wire.OpCut, nil, both(a, b)...)
}

// CutOneWay drops all packets from one host to another, but not those in the other direction.
func (l *Lab) CutOneWay(ctx context.Context, from, to string) error {
	return l.ways(ctx, wire.OpCut, nil, Way{From: from, To: to})
}

// Partition cuts every host of each group from every host of the other groups.
func (l *Lab) Partition(ctx context.Context, groups ...[]string) error {
	var ways []Way
	for i, group := range groups {
		for _, other := range groups[i+1:] {
			for _, a := range group {
				for _, b := range other {
					ways = append(ways, both(a, b)...)
				}
			}
		}
	}
	return l.ways(ctx, wire.OpCut, nil, ways...)
}

// Isolate cuts the host from all others and, if the observer is to be cut too,
// from the test.
func (l *Lab) Isolate(ctx context.Context, host string, observerToo bool) error {
	var ways []Way
	for _, h := range l.hosts {
		if h.name != host {
			ways = append(ways, both(host, h.name)...)
		}
	}
	if observerToo {
		ways = append(ways, both(host, Observer)...)
	}
	return l.ways(ctx, wire.OpCut, nil, ways...)
}

// Slow makes both directions between a and b slow, and replaces earlier settings for them. The delay is
// added to each direction, so twice to a round trip.
func (l *Lab) Slow(ctx context.Context, a, b string, s Slowness) error {
	return l.ways(ctx, wire.OpSlow, &s, both(a, b)...)
}

// SlowOneWay makes only the direction between these hosts slow.
func (l *Lab) SlowOneWay(ctx context.Context, from, to string, s Slowness) error {
	return l.ways(ctx, wire.OpSlow, &s, Way{From: from, To: to})
}

// Heal undoes every cut and slowness.
func (l *Lab) Heal(ctx context.Context) error { return l.ways(ctx, wire.OpHeal, nil) }

// HealBetween undoes what was done between a and b.
func (l *Lab) HealBetween(ctx context.Context, a, b string) error {
	return l.ways(ctx, wire.OpHeal, nil, both(a, b)...)
}

func both(a, b string) []Way { return []Way{{From: a, To: b}, {From: b, To: a}} }

func (l *Lab) ways(ctx context.Context, op string, s *Slowness, ways ...Way) error {
	_, err := l.call(ctx, wire.Request{Op: op, Ways: ways, Shape: s})
	return err
}

// DialContext connects from the observer to an address in the lab, which can contain a host's name. It
// can be used as the DialContext of an http.Transport.
func (l *Lab) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	address, err := l.resolve(address)
	if err != nil {
		return nil, err
	}
	return l.dial(ctx, l.network(), network, address)
}

// Dialer returns a DialContext that connects from the network namespace of a process in the host: 1
// for the host's own, or one in a pod. It takes IP addresses only, and works until that process ends.
func (h *Host) Dialer(ctx context.Context, pid int) (func(ctx context.Context, network, address string) (net.Conn, error), error) {
	path, err := h.network(ctx, pid)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if _, err := netip.ParseAddrPort(address); err != nil { // a name would be looked up outside
			return nil, fmt.Errorf("dial %s: %w", address, err)
		}
		return h.lab.dial(ctx, path, network, address)
	}, nil
}

// Has reports whether one of the host's interfaces has the address. It starts no process, so it is quick,
// and works in a frozen host.
func (h *Host) Has(ctx context.Context, address netip.Addr) (has bool, err error) {
	path, err := h.network(ctx, 1)
	if err != nil {
		return false, err
	}
	err = h.lab.within(path, func() error {
		all, err := net.InterfaceAddrs()
		has = slices.ContainsFunc(all, func(a net.Addr) bool { return strings.HasPrefix(a.String(), address.String()+"/") })
		return err
	})
	return has, err
}

// network returns the path of the network namespace of a process in the host.
func (h *Host) network(ctx context.Context, pid int) (string, error) {
	status, err := h.Status(ctx)
	if err != nil {
		return "", err
	}
	// Each of the three /proc belongs to the PID namespace in which the next number counts.
	path := fmt.Sprintf("/proc/%d/root/proc/%d/root/proc/%d/ns/net", h.lab.state.KeeperPID, status.Leader, pid)
	if _, err := netns(path); err != nil {
		return "", fmt.Errorf("%s: %w", h.name, err)
	}
	return path, nil
}

func (l *Lab) dial(ctx context.Context, namespace, network, address string) (conn net.Conn, err error) {
	err = l.within(namespace, func() (err error) {
		conn, err = (&net.Dialer{}).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// Listen listens on the observer, which hosts reach at 10.245.1.1. The host part of address may be
// empty.
func (l *Lab) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	var listener net.Listener
	err := l.inside(func() (err error) {
		listener, err = (&net.ListenConfig{}).Listen(ctx, network, address)
		return err
	})
	return listener, err
}

// resolve replaces a host's name with its address. Anything else must already be an address in the lab,
// so that no name is looked up outside.
func (l *Lab) resolve(address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	if h, err := l.Named(host); err == nil {
		return net.JoinHostPort(h.address.String(), port), nil
	}
	if host == Observer {
		return net.JoinHostPort(wire.Address(0).String(), port), nil
	}
	if ip, err := netip.ParseAddr(host); err != nil || !wire.Network().Contains(ip) && !ip.IsLoopback() {
		return "", fmt.Errorf("dial %s: neither a host nor an address of lab %s", address, l.Name())
	}
	return address, nil
}

// network returns the path of the lab's network namespace.
func (l *Lab) network() string { return fmt.Sprintf("/proc/%d/ns/net", l.state.KeeperPID) }

func (l *Lab) inside(f func() error) error { return l.within(l.network(), f) }

// within calls f on a thread that is in a network namespace of the lab. Sockets that f opens in its
// own goroutine belong to that namespace.
func (l *Lab) within(namespace string, f func() error) error {
	ns, err := unix.Open(namespace, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("lab %s: its network: %w", l.Name(), err)
	}
	defer unix.Close(ns)
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		home, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err == nil {
			defer unix.Close(home)
			err = unix.Setns(ns, unix.CLONE_NEWNET)
		}
		if err != nil {
			runtime.UnlockOSThread()
			done <- fmt.Errorf("lab %s: enter its network: %w", l.Name(), err)
			return
		}
		err = f()
		// If the thread cannot return to its old namespace, it stays locked and ends with this
		// goroutine.
		if unix.Setns(home, unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

// Sealed returns nil if the lab's network has no connection to the outside: it is not the machine's
// network, only the lab's own interfaces are up, and there is no default route. Up checks this, too. A
// test that sends harmful traffic, or that must be alone in the network, should check it again.
func (l *Lab) Sealed() error {
	var v view
	machine, err := netns("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	lab, err := netns(l.network())
	if err != nil {
		return err
	}
	v.machines = machine == lab
	if err := l.inside(v.read); err != nil {
		return err
	}
	if faults := v.faults(); len(faults) > 0 {
		return fmt.Errorf("lab %s: %w: %s", l.Name(), ErrNotSealed, strings.Join(faults, ", "))
	}
	return nil
}

// view has the properties of a network that Sealed checks.
type view struct {
	machines bool // whether it is the network namespace of the calling process
	up       []string
	defaults int
}

func netns(path string) (id [2]uint64, err error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return id, fmt.Errorf("network namespace %s: %w", path, err)
	}
	return [2]uint64{st.Dev, st.Ino}, nil
}

// read reads interfaces and routes in the calling thread's namespace.
func (v *view) read() error {
	interfaces, err := net.Interfaces()
	if err != nil {
		return fmt.Errorf("list interfaces: %w", err)
	}
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 {
			v.up = append(v.up, i.Name)
		}
	}
	table, err := syscall.NetlinkRIB(syscall.RTM_GETROUTE, syscall.AF_UNSPEC)
	if err != nil {
		return fmt.Errorf("list routes: %w", err)
	}
	messages, err := syscall.ParseNetlinkMessage(table)
	if err != nil {
		return fmt.Errorf("list routes: %w", err)
	}
	for _, m := range messages {
		// struct rtmsg: family, dst_len, src_len, tos, table, protocol, scope, type.
		if m.Header.Type == syscall.RTM_NEWROUTE && len(m.Data) >= syscall.SizeofRtMsg && m.Data[1] == 0 && m.Data[7] == syscall.RTN_UNICAST {
			v.defaults++
		}
	}
	return nil
}

func (v *view) faults() (faults []string) {
	if v.machines {
		faults = append(faults, "it is the machine's own namespace")
	}
	for _, name := range v.up {
		if name != "lo" && name != wire.Bridge && name != Observer && !strings.HasPrefix(name, link.Port("")) {
			faults = append(faults, fmt.Sprintf("interface %s is up", name))
		}
	}
	if v.defaults > 0 {
		faults = append(faults, "there is a default route")
	}
	return faults
}
