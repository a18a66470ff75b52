package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/hactl/hactl/test/hosts"
)

// hit causes the event for one part of a master, or for all if part is empty.
func (p *plane) hit(ctx context.Context, what event, host, part string) error {
	switch what {
	case "":
		return nil
	case killed:
		return p.signal(ctx, "KILL", host, part)
	case frozen:
		return p.signal(ctx, "STOP", host, part)
	case restarted:
		return p.do(ctx, host, "systemctl", "restart", "--no-block", part)
	case stopped:
		return p.do(ctx, host, "systemctl", "poweroff")
	case silent:
		return p.silence(ctx, host)
	case cutOff:
		return p.Partition(ctx, []string{host}, without(names, host))
	case lossy:
		return p.losePackets(ctx, host)
	case stalled:
		return p.stall(ctx, host, part)
	}
	return fmt.Errorf("unknown event %q", what)
}

func (p *plane) signal(ctx context.Context, name, host, part string) error {
	return p.do(ctx, host, "pkill", "-"+name, "-f", p.parts[part])
}

// silence makes a host as silent as one without power. Without its cable, not even its kernel answers
// any more.
func (m *masters) silence(ctx context.Context, host string) error {
	h, err := m.Named(host)
	if err != nil {
		return err
	}
	return errors.Join(m.do(ctx, host, "ip", "link", "set", "host0", "down"), h.Freeze(ctx))
}

// losePackets drops a fifth of the packets between the host and each other machine.
func (m *masters) losePackets(ctx context.Context, host string) error {
	all := []string{hosts.Observer}
	for _, h := range m.Hosts() {
		all = append(all, h.Name())
	}
	for _, other := range without(all, host) {
		if err := m.Slow(ctx, host, other, hosts.Slowness{Loss: 0.2, Seed: rand.Uint64()}); err != nil {
			return err
		}
	}
	return nil
}

// stallUnit is the systemd unit in which strace holds a process's syncs back.
const stallUnit = "stalled-disk"

// stall keeps each sync of a part from returning. The hosts' disks are the machine's, so they cannot
// hang themselves.
func (p *plane) stall(ctx context.Context, host, part string) error {
	const script = `pid=$(pgrep -f "$2")
systemd-run --quiet --collect --unit "$1" --property KillSignal=SIGKILL strace -f -qq -o /dev/null -p "$pid" \
	-e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=600s
timeout 5 sh -c 'until grep -q "^TracerPid:.[1-9]" "/proc/$1/status"; do sleep 0.01; done' sh "$pid"`
	return p.do(ctx, host, "sh", "-ec", script, "sh", stallUnit, p.parts[part])
}

func without(all []string, one string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return name == one })
}

// repair undoes a failure, and returns when everything works.
func (p *plane) repair(ctx context.Context, f failure, host string) error {
	h, err := p.Named(host)
	if err != nil {
		return err
	}
	switch f.what {
	case frozen:
		_ = p.signal(ctx, "CONT", host, f.part) // fails if it was already replaced
	case silent:
		err = errors.Join(h.Thaw(ctx), p.do(ctx, host, "ip", "link", "set", "host0", "up"), p.resumed(ctx, host))
	case cutOff, lossy:
		err = errors.Join(p.Heal(ctx), p.resumed(ctx, host))
	case stalled:
		_ = p.do(ctx, host, "systemctl", "stop", stallUnit) // fails if it has ended with the process
	case stopped:
		// All clients are served again. What still runs there may take minutes to end.
		_ = h.PowerOff(ctx) // fails if it is off
		if err = waitFor(ctx, host+" to be off", func() error { return off(ctx, h) }); err == nil {
			err = h.PowerOn(ctx)
		}
	case restarted:
		// A server without hactl's flags waits for a minute until all watches have ended.
		err = p.do(ctx, host, "sh", "-c", `[ "$(systemctl is-active "$1")" != deactivating ] || systemctl kill -s KILL "$1"`, "sh", f.part)
	}
	if err == nil {
		err = waitFor(ctx, p.name+" to work again", func() error { return p.ready(ctx) })
	}
	if err == nil {
		err = p.client.tidy(ctx)
	}
	return err
}

func off(ctx context.Context, h *hosts.Host) error {
	s, err := h.Status(ctx)
	if err == nil && s.State != hosts.Off {
		err = fmt.Errorf("it is %s", s.State)
	}
	return err
}
