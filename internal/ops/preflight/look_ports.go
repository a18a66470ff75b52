package preflight

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units/systemd"
)

// lookPorts tries every port of the master, and determines which processes use the ones that are
// taken.
func lookPorts(ctx context.Context, c *config.Cluster, m config.Master) []PortUse {
	var out []PortUse
	ports := c.Ports(m)
	if c.FrontDoor.Virtual {
		ports = append(ports, config.Port{Address: c.FrontDoor.Host, Port: c.FrontDoor.Port, User: "the load balancer", Path: "frontDoor.port"})
	}
	for _, a := range c.FrontDoor.VIPs() {
		ports = append(ports, config.Port{Address: a.String(), Port: c.FrontDoor.Port, User: "the load balancer", Path: "frontDoor.port"})
	}
	for _, p := range ports {
		for _, network := range networks(p) {
			out = append(out, PortUse{Port: p, Net: network})
		}
	}
	findHolders(ctx, out)
	return out
}

// findHolders tries the ports. One whose process is not found may just have been released or taken by a
// process that restarts, like an agent with a new configuration or a new kubelet, so it is tried again.
func findHolders(ctx context.Context, ports []PortUse) {
	tries := 0
	steps.Wait{Every: holderPause}.For(ctx, func(ctx context.Context) bool {
		tries++
		return !lookAtPorts(ctx, ports) || tries == holderTries
	})
}

// How often, and after what pause, a taken port without a process is tried again. In total, this
// takes longer than restarting one of our own units.
const (
	holderTries = 6
	holderPause = 250 * time.Millisecond
)

// lookAtPorts tries the ports whose process is not known. It reports whether one is taken, but
// still has no known process.
func lookAtPorts(ctx context.Context, ports []PortUse) (unknown bool) {
	var table []bound
	var owners map[string]int
	for i := range ports {
		u := &ports[i]
		if u.Holder.PID != 0 {
			continue
		}
		if u.Taken, u.Err = tryPort(u.Net, u.Port); !u.Taken {
			continue
		}
		if table == nil {
			table, owners = boundSockets(), sockets()
		}
		u.Holder = holder(ctx, *u, table, owners)
		unknown = unknown || u.Holder.PID == 0
	}
	return unknown
}

// networks returns the protocols of a port: memberlist uses both.
func networks(p config.Port) []string {
	if p.Path == "agent.gossipPort" || p.Path == "agent.joinPort" {
		return []string{"tcp", "udp"}
	}
	return []string{"tcp"}
}

// tryPort binds the port without listening on it. If the address is not on this machine, the port
// counts as free.
func tryPort(network string, p config.Port) (taken bool, err error) {
	addr, err := netip.ParseAddr(p.Address)
	if err != nil {
		return false, err
	}
	kind := unix.SOCK_STREAM
	if network == "udp" {
		kind = unix.SOCK_DGRAM
	}
	family, to := sockaddr(addr, p.Port)
	fd, err := unix.Socket(family, kind|linux.SOCK_CLOEXEC, 0)
	if err != nil {
		return false, fmt.Errorf("socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	if network == "tcp" {
		// Without this, old connections that linger would make the port look taken.
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
			return false, fmt.Errorf("SO_REUSEADDR: %w", err)
		}
	}
	if p.Shared { // our own programs do not prevent each other from using it
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1); err != nil {
			return false, fmt.Errorf("SO_REUSEPORT: %w", err)
		}
	}
	switch err := unix.Bind(fd, to); {
	case err == nil, errors.Is(err, unix.EADDRNOTAVAIL):
		return false, nil
	case errors.Is(err, unix.EADDRINUSE):
		return true, nil
	default:
		return false, fmt.Errorf("bind: %w", err)
	}
}

func sockaddr(a netip.Addr, port int) (family int, to unix.Sockaddr) {
	if a.Unmap().Is4() {
		return unix.AF_INET, &unix.SockaddrInet4{Port: port, Addr: a.Unmap().As4()}
	}
	return unix.AF_INET6, &unix.SockaddrInet6{Port: port, Addr: a.As16()}
}

// holder returns the process that uses the port.
func holder(ctx context.Context, u PortUse, table []bound, owners map[string]int) Process {
	addr, _ := netip.ParseAddr(u.Address) // it is valid, since the port was tried
	for _, b := range table {
		if b.net != u.Net || int(b.local.Port()) != u.Port.Port {
			continue
		}
		if b.local.Addr() != addr.Unmap() && !b.local.Addr().IsUnspecified() {
			continue
		}
		pid, ok := owners[b.inode]
		if !ok {
			continue
		}
		p := readProcess(pid)
		if pid == 1 {
			if unit := socketUnit(ctx, u.Port.Port); unit != "" {
				p.Unit = unit
			}
		}
		return p
	}
	return Process{}
}

// socketUnit returns the socket unit for which systemd itself listens on a port; empty if there
// is none.
func socketUnit(ctx context.Context, port int) string {
	if !booted() {
		return ""
	}
	conn, err := dbus.NewWithContext(ctx)
	if err != nil {
		return ""
	}
	defer conn.Close()
	units, err := conn.ListUnitsByPatternsContext(ctx, []string{"active"}, []string{"*.socket"})
	if err != nil {
		return ""
	}
	for _, u := range units {
		listen, err := conn.GetUnitTypePropertyContext(ctx, u.Name, "Socket", "Listen")
		if err != nil {
			continue
		}
		pairs, _ := listen.Value.Value().([][]any)
		for _, pair := range pairs { // ("Stream", "10.0.0.1:6443")
			if len(pair) != 2 {
				continue
			}
			if address, _ := pair[1].(string); portOf(address) == port {
				return u.Name
			}
		}
	}
	return ""
}

func portOf(address string) int {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		port = address
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return -1
	}
	return n
}

// booted reports whether systemd is the init system, like sd_booted(3).
func booted() bool {
	fi, err := os.Lstat("/run/systemd/system")
	return err == nil && fi.IsDir()
}

func lookSystemd(ctx context.Context) Systemd {
	s := Systemd{Booted: booted()}
	if !s.Booted {
		return s
	}
	// Use the message bus and not systemd's private socket: everything else on the machine needs
	// it, too, and it also works without root.
	conn, err := dbus.NewSystemConnectionContext(ctx)
	if err != nil {
		s.BusErr = err
		return s
	}
	defer conn.Close()
	if version, err := conn.GetManagerPropertyContext(ctx, "Version"); err == nil {
		s.Version = systemd.MajorVersion(version)
	} else {
		s.BusErr = err
	}
	if env, err := conn.GetManagerPropertyContext(ctx, "Environment"); err == nil {
		s.Proxy = httpsProxy.MatchString(env)
	}
	if state, err := conn.SystemStateContext(ctx); err == nil {
		s.State, _ = state.Value.Value().(string)
	}
	return s
}

// httpsProxy matches that variable, unless it is empty, in a list of quoted assignments.
var httpsProxy = regexp.MustCompile(`"(HTTPS_PROXY|https_proxy)=[^"]`)
