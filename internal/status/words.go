package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
)

// hints creates the next commands to type, for real masters or hactl dev.
type hints struct {
	dev     bool
	dir     string // of hactl dev; empty: the default one
	masters []Master
}

// devCommand returns a hactl dev command for this cluster's directory.
func (h hints) devCommand(verb string, args ...string) string {
	words := []string{"hactl dev", verb}
	if h.dir != "" {
		words = append(words, "--dir", plain.Word(h.dir))
	}
	return strings.Join(append(words, args...), " ")
}

// hactl returns a hactl command to type on a master. The masters of hactl dev are all on this
// machine, where --root selects one.
func (h hints) hactl(master, words string) string {
	command := "hactl " + words
	for _, m := range h.masters {
		if m.Name == master && m.Root != "" {
			command += " --root " + plain.Word(m.Root)
		}
	}
	return h.on(master, command)
}

// anywhere returns a hactl command that does the same on every master.
func (h hints) anywhere(words string) string {
	if h.dev && len(h.masters) > 0 {
		return h.hactl(h.masters[0].Name, words)
	}
	return "hactl " + words
}

// process returns the command to examine a unit of a master, or to continue it if it is paused.
func (h hints) process(master, unit string) string {
	if !h.dev {
		return fmt.Sprintf("on %s: journalctl -u %s -n 50", master, unit)
	}
	if paused := h.paused(master, unit); paused != "" {
		return h.devCommand("resume", master, paused)
	}
	return h.devCommand("logs", master, unit)
}

// paused returns the process of a unit that `hactl dev pause` has frozen, if there is one: the
// unit's own, or the program that podmaster runs.
func (h hints) paused(master, unit string) string {
	for _, m := range h.masters {
		for _, process := range m.Paused {
			if ofUnit := process == unit || "podmaster@"+process == unit; m.Name == master && ofUnit {
				return process
			}
		}
	}
	return ""
}

// anyProcess is process for the first master.
func (h hints) anyProcess(unit string) string {
	if len(h.masters) == 0 {
		return ""
	}
	return h.process(h.masters[0].Name, unit)
}

// start returns the command to get an unreachable master back.
func (h hints) start(master, why string) string {
	switch {
	case h.dev:
		return h.devCommand("start", master)
	case refused(why):
		return h.on(master, "systemctl list-units --failed")
	default:
		return switchOn
	}
}

// switchOn is the hint for machines that are unreachable.
const switchOn = "power on the machines that are off, or repair the network"

// ConnectionRefused is a report's error for a machine which answered that nobody listens there. So that machine is on.
const ConnectionRefused = "connection refused"

func refused(why string) bool { return strings.Contains(why, ConnectionRefused) }

// unreachableCause says what is probably the matter with an unreachable master.
func (h hints) unreachableCause(why string) string {
	switch {
	case h.dev:
		return "stopped, or not started yet"
	case refused(why):
		return "the machine is on, but runs no part of the cluster"
	default:
		return "powered off, or cut off from the network"
	}
}

// on adds the master on which to type a command; the masters of hactl dev are all on this machine.
func (h hints) on(master, command string) string {
	if h.dev {
		return command
	}
	return "on " + master + ": " + command
}

// rejoin returns the commands that make a master of a machine that is no longer a member.
func (h hints) rejoin(master string) string {
	switch {
	case !h.dev:
		return fmt.Sprintf("on %s: hactl reset, then hactl join", master)
	case slices.ContainsFunc(h.masters, func(m Master) bool { return m.Name == master }):
		return h.hactl(master, "etcd member replace "+master)
	default: // it was removed from the configuration, too
		return h.devCommand("stop", master)
	}
}

// overtaken returns the command for a master that was left behind by a restore or a recovery. next
// is what its agent suggests.
func (h hints) overtaken(master, next string) string {
	if h.dev && strings.HasPrefix(next, "hactl restore") { // dev up lets it join
		return h.devCommand("down") + "; " + h.devCommand("up")
	}
	return fmt.Sprintf("on %s: %s", master, next)
}

// quorum says how to get the lost members back; off are those whose whole machine is unreachable.
func (h hints) quorum(lost, off []string) string {
	for _, master := range lost {
		if h.paused(master, "hactl-etcd") != "" {
			return h.process(master, "hactl-etcd")
		}
	}
	switch {
	case h.dev && len(lost) > 0:
		return h.devCommand("start", lost[0])
	case h.dev:
		return h.devCommand("up")
	case len(off) > 0 && len(off) == len(lost):
		return switchOn
	case len(lost) > 0:
		return fmt.Sprintf("on another master: hactl status; on %s: systemctl start hactl-etcd", strings.Join(lost, " and "))
	default:
		return "on another master: hactl status"
	}
}

// recover returns the command to continue with the data of the remaining masters. silent are
// masters that do not respond, and on is one that has data. The unreachable ones may only be cut off
// from here, and be the cluster: then a recovery would lose what they write.
func (h hints) recover(on string, silent []string) string {
	command := "on " + on + ": hactl recover"
	if h.dev {
		command = h.devCommand("recover")
	}
	if len(silent) == 0 {
		return command
	}
	return fmt.Sprintf("start %[1]s or repair the network; only if they are permanently lost: %[2]s --lost %[1]s", strings.Join(silent, ","), command)
}

// restore returns the command to continue if no master has its data.
func (h hints) restore() string {
	first := h.masters[0].Name
	switch {
	case h.dev:
		return fmt.Sprintf("%s; %s; %s", h.devCommand("down"), h.hactl(first, "restore --name "+first), h.devCommand("up"))
	case len(h.masters) == 1:
		return "on " + first + ": hactl restore"
	default:
		return "on every master: hactl restore"
	}
}

func (h hints) reach() string {
	if h.dev {
		return h.devCommand("up")
	}
	return "on a master: hactl status"
}

func (h hints) frontDoor() string {
	if h.dev {
		return h.devCommand("up")
	}
	return "hactl lb status"
}

// missed is what users notice while a singleton does not run.
func missed(singleton string) string {
	switch singleton {
	case "kube-scheduler":
		return ": new pods stay Pending"
	case "kube-controller-manager":
		return ": nobody replaces lost pods, or acts on changed Deployments and Jobs"
	default:
		return ""
	}
}

func because(why string) string {
	if why == "" {
		return ""
	}
	return " (" + why + ")"
}

// age formats a duration in one unit: 45s, 12m, 3h, 9d.
func age(d time.Duration) string {
	switch {
	case d < 0:
		return "0s"
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	default:
		return fmt.Sprintf("%dd", d/(24*time.Hour))
	}
}

// sizeOf formats a number of bytes with a binary unit.
func sizeOf(n int64) string {
	const units = "KMGTPE"
	if n < 1024 {
		return fmt.Sprintf("%dB", n)
	}
	f, i := float64(n)/1024, 0
	for f >= 1024 && i < len(units)-1 {
		f, i = f/1024, i+1
	}
	if f < 10 {
		return fmt.Sprintf("%.1f%ciB", f, units[i])
	}
	return fmt.Sprintf("%.0f%ciB", f, units[i])
}
