package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/test/hosts"
)

// hit causes the failure on a master. With a balancer, the worker's fails too, so that each client's does.
func (p *plane) hit(ctx context.Context, f failure, host string) error {
	switch f.what {
	case "":
		return nil
	case killed:
		on := []string{host}
		if f.part == balancerPart {
			on = append(on, worker)
		}
		return p.Each(on, func(h *hosts.Host) error { return p.signal(ctx, "KILL", h.Name(), f.part) })
	case frozen:
		return p.signal(ctx, "STOP", host, f.part)
	case restarted:
		return p.do(ctx, host, "systemctl", "restart", "--no-block", f.part)
	case moved:
		return p.moveAddress(ctx, host)
	case stopped:
		return p.do(ctx, host, "systemctl", "poweroff")
	case silent:
		return p.silence(ctx, host)
	case cutOff:
		return p.cutOff(ctx, host)
	case lossy:
		return p.losePackets(ctx, host)
	case stalled:
		return p.stall(ctx, host, f.part, 10*time.Minute)
	case slowed:
		return p.stall(ctx, host, f.part, slowSync)
	case flapping:
		script := fmt.Sprintf("for i in `seq %d`; do %s; sleep %[4]g; %[3]s; sleep %[4]g; done", flaps, unplug, plugIn, flapEvery.Seconds())
		return p.do(ctx, host, "systemd-run", "--quiet", "--collect", "--unit", flapUnit, "sh", "-ec", script)
	case starved:
		const loops = `systemd-run --quiet --collect --unit ` + busyUnit + ` --nice 19 sh -c 'for i in 1 2 3 4; do (while :; do :; done) & done; wait'`
		return p.renice(ctx, f.part, "19", loops)
	}
	return fmt.Errorf("unknown event %q", f.what)
}

// undo ends a failure.
func (p *plane) undo(ctx context.Context, f failure, host string) error {
	h, err := p.Named(host)
	if err != nil {
		return err
	}
	switch f.what {
	case frozen:
		_ = p.signal(ctx, "CONT", host, f.part) // fails if it was already replaced
	case moved:
		return p.standBy(ctx, host)
	case silent:
		return errors.Join(h.Thaw(ctx), p.do(ctx, host, "sh", "-c", plugIn), p.reconnect(ctx, host))
	case cutOff:
		return errors.Join(p.onMasters(ctx, "nft", "add "+cutTable+"; delete "+cutTable), p.Heal(ctx), p.reconnect(ctx, host))
	case lossy:
		return p.Heal(ctx)
	case flapping:
		_ = p.do(ctx, host, "systemctl", "stop", flapUnit) // fails if it has ended
		return p.do(ctx, host, "sh", "-c", plugIn)
	case stalled, slowed:
		_ = p.do(ctx, host, "systemctl", "stop", stallUnit) // fails if it has ended with the process
	case starved:
		return p.renice(ctx, f.part, "0", "! systemctl -q is-active "+busyUnit+" || systemctl stop "+busyUnit)
	case stopped:
		// All clients are served again. What still runs there may take minutes to end.
		_ = h.PowerOff(ctx) // fails if it is off
		if err := waitFor(ctx, host+" to be off", func() error { return off(ctx, h) }); err != nil {
			return err
		}
		return h.PowerOn(ctx)
	case restarted:
		// A server without hactl's flags waits for a minute until all watches have ended.
		return p.do(ctx, host, "sh", "-c", `[ "$(systemctl is-active "$1")" != deactivating ] || systemctl kill -s KILL "$1"`, "sh", f.part)
	}
	return nil
}

// reconnect resets the connections between the host's etcd member and the others. These would otherwise
// take 5 s to time out, which adds up to ten minutes in a run.
func (p *plane) reconnect(ctx context.Context, host string) error {
	h, err := p.Named(host)
	if err != nil {
		return err
	}
	filter := fmt.Sprintf("( src %s or dst %[1]s ) and ( sport = :2380 or dport = :2380 )", h.Address())
	return p.onMasters(ctx, "sh", "-c", `ss -K -t "$1" || true`, "sh", filter) // not every kernel can
}

func (p *plane) onMasters(ctx context.Context, command ...string) error {
	return p.Each(p.Masters, func(h *hosts.Host) error { return p.do(ctx, h.Name(), command...) })
}

// signal signals a part's processes, which it looks up in the host's own PID namespace.
func (p *plane) signal(ctx context.Context, name, host, part string) error {
	return p.do(ctx, host, "sh", "-ec", `pids=$(pgrep -f "$2"); kill -s "$1" $pids`, "sh", name, p.pattern(part))
}

// busyUnit is the systemd unit of the busy loops.
const busyUnit = "busy-loops"

// renice runs a script on each master, and then sets the priority of all threads of a part. Loops of the
// lowest priority starve a part of the same, but not the balancers and etcd.
func (p *plane) renice(ctx context.Context, part, nice, script string) error {
	return p.onMasters(ctx, "sh", "-ec", script+`
pids=$(pgrep -f "$2") || [ "$1" = 0 ] # one that was restarted meanwhile has its usual priority
# Twice, for threads that are created meanwhile.
for pid in $pids $pids; do renice -n "$1" -p $(ls "/proc/$pid/task") >/dev/null || [ "$1" = 0 ]; done`, "sh", nice, p.pattern(part))
}

const (
	unplug = "ip link set host0 down"
	plugIn = "ip link set host0 up && ip route replace default via 10.245.1.1"
	// In flapUnit, a link goes down so many times. It stays down for flapEvery, and then as long up.
	flapUnit, flaps, flapEvery = "flapping-link", 3, 2 * time.Second
)

// silence makes a host as silent as one without power. Without its cable, not even its kernel answers
// any more.
func (p *plane) silence(ctx context.Context, host string) error {
	h, err := p.Named(host)
	if err != nil {
		return err
	}
	return errors.Join(p.do(ctx, host, strings.Fields(unplug)...), h.Freeze(ctx))
}

const cutTable = "table netdev cut"

// cutOff parts a master from the others. The lab's partitions let ARP pass, by which hactl's standbys
// would still hear the address's holder. So each side also drops the other's frames.
func (p *plane) cutOff(ctx context.Context, host string) error {
	others := without(p.Masters, host)
	if err := p.Partition(ctx, []string{host}, others); err != nil {
		return err
	}
	return p.Each(p.Masters, func(h *hosts.Host) error {
		far := []string{p.macs[host]}
		if h.Name() == host {
			far = []string{p.macs[others[0]], p.macs[others[1]]}
		}
		return p.do(ctx, h.Name(), "nft", cutTable+" { chain in { type filter hook ingress device host0 priority 0; ether saddr { "+strings.Join(far, ", ")+" } drop; }; }")
	})
}

// losePackets drops a fifth of the packets between the host and each other machine.
func (p *plane) losePackets(ctx context.Context, host string) error {
	for _, other := range without(append(p.Names(), hosts.Observer), host) {
		if err := p.Slow(ctx, host, other, hosts.Slowness{Loss: 0.2, Seed: rand.Uint64()}); err != nil {
			return err
		}
	}
	return nil
}

// stallUnit is the systemd unit in which strace holds a process's syncs back.
const stallUnit = "stalled-disk"

// stall delays each sync of a part. The hosts' disks are the machine's, so they cannot be slow or
// hang themselves.
func (p *plane) stall(ctx context.Context, host, part string, by time.Duration) error {
	const script = `pid=$(pgrep -f "$2")
systemd-run --quiet --collect --unit "$1" --property KillSignal=SIGKILL strace -f -qq -o /dev/null -p "$pid" \
	-e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter="$3"
timeout 5 sh -c 'until grep -q "^TracerPid:.[1-9]" "/proc/$1/status"; do sleep 0.01; done' sh "$pid"`
	return p.do(ctx, host, "sh", "-ec", script, "sh", stallUnit, p.pattern(part), fmt.Sprint(by.Microseconds()))
}

func without(all []string, one string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return name == one })
}

func off(ctx context.Context, h *hosts.Host) error {
	s, err := h.Status(ctx)
	if err == nil && s.State != hosts.Off {
		err = fmt.Errorf("it is %s", s.State)
	}
	return err
}
