package drill

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Machine causes failures of a whole host with systemd. They end even without this process: the firewall
// rules are removed with a unit that systemd stops, and a file without a name uses up the disk.
type Machine struct {
	Systemd interface {
		StartHelper(ctx context.Context, h systemd.Helper) error
		Stop(ctx context.Context, unit string) error
	}
	Ports []int  // of the cluster, except the agent's, which is needed to end the failure
	Dir   string // on the disk to fill

	mu   sync.Mutex
	fill *ballast
}

// The systemd unit and the nftables table that exist during a network failure.
const (
	unit  = "hactl-drill"
	table = "inet hactl_drill"
)

// Harm causes the failure until Heal is called, or for atMost.
func (m *Machine) Harm(ctx context.Context, a Action, atMost time.Duration) error {
	switch a {
	case CutNetwork:
		return m.filter(ctx, rules(m.Ports, ""), atMost)
	case SlowNetwork:
		return m.filter(ctx, rules(m.Ports, "numgen random mod 5 == 0 "), atMost)
	case FillDisk:
		m.mu.Lock()
		defer m.mu.Unlock()
		var err error
		m.fill, err = fillDisk(m.Dir)
		return err
	case CutPower:
		command, err := program("systemctl", "systemd")
		if err != nil {
			return err
		}
		// Twice --force: without stopping any process. It syncs the disks first, on purpose: a drill
		// must not cost other programs their data.
		return m.Systemd.StartHelper(ctx, systemd.Helper{Unit: unit, Text: "hactl drill: power", Exec: []string{command, "reboot", "--force", "--force"}})
	default:
		return fmt.Errorf("there is no drill %q", a)
	}
}

// Heal ends the failure.
func (m *Machine) Heal(ctx context.Context, a Action) error {
	switch a {
	case CutNetwork, SlowNetwork:
		if err := m.Systemd.Stop(ctx, unit); err != nil && !errors.Is(err, units.ErrNoUnit) { // it has ended by itself
			return err
		}
	case FillDisk:
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.fill != nil {
			m.fill.drop()
			m.fill = nil
		}
	}
	return nil
}

// filter drops packets while a systemd unit runs.
func (m *Machine) filter(ctx context.Context, rules string, atMost time.Duration) error {
	nft, err := program("nft", "nftables")
	if err != nil {
		return err
	}
	sleep, err := program("sleep", "coreutils")
	if err != nil {
		return err
	}
	return m.Systemd.StartHelper(ctx, systemd.Helper{
		Unit: unit, Text: "hactl drill: network", AtMost: atMost,
		Before: []string{nft, rules}, Exec: []string{sleep, "infinity"}, After: []string{nft, "delete table " + table},
	})
}

func program(name, of string) (string, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("this drill needs %s from the package %s; nothing was changed", name, of)
	}
	return path, nil
}

// rules returns nftables rules that drop packets from and to other machines if one of their ports is in
// ports, and they match which (empty: all do). Packets within the machine pass, and so do those of anything
// else, such as logins and network disks.
func rules(ports []int, which string) string {
	var names []string
	for _, p := range slices.Compact(slices.Sorted(slices.Values(ports))) {
		names = append(names, strconv.Itoa(p))
	}
	set := "{ " + strings.Join(names, ", ") + " } "
	var s strings.Builder
	s.WriteString("table " + table + " { ")
	for _, way := range []struct{ hook, device string }{{"prerouting", "iif"}, {"postrouting", "oif"}} {
		fmt.Fprintf(&s, "chain %s { type filter hook %s priority -300 ; ", way.hook, way.hook)
		for _, end := range []string{"sport", "dport"} {
			fmt.Fprintf(&s, "%s != lo meta l4proto { tcp, udp } th %s %s%sdrop ; ", way.device, end, set, which)
		}
		s.WriteString("} ; ")
	}
	return s.String() + "}"
}

// Shared is a machine with several masters, as in hactl dev. It can only kill all of one master's processes.
type Shared struct {
	Units units.Manager
	Own   string // the unit of this process
}

// Harm kills the master's processes, this one last.
func (s Shared) Harm(ctx context.Context, a Action, _ time.Duration) error {
	if a != CutPower {
		return fmt.Errorf("%s only works if each master has its own machine; nothing was changed", a)
	}
	states, err := s.Units.Units(ctx)
	if err != nil {
		return err
	}
	last := slices.IndexFunc(states, func(u units.State) bool { return u.Name == s.Own })
	if last >= 0 {
		states = append(slices.Delete(slices.Clone(states), last, last+1), states[last])
	}
	var errs []error
	for _, u := range states {
		if u.MainPID != 0 {
			errs = append(errs, s.Units.Signal(ctx, u.Name, syscall.SIGKILL))
		}
	}
	return errors.Join(errs...)
}

// Heal has nothing to do, because the supervisor starts them again.
func (s Shared) Heal(context.Context, Action) error { return nil }
