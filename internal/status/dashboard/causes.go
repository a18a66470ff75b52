package dashboard

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/status"
)

// causeView describes what is wrong, since when, its effects, and what to do.
type causeView struct {
	Level   status.Level
	Since   string // empty: unknown
	Reasons []string
	Effects []string
	Repair  string // whether hactl repairs it
	Next    []step
}

// step is what to do next.
type step struct {
	Where string // where to run the command; empty: on this machine
	Text  string
	Typed bool // Text is a command, not advice
}

// meaning says what the health means for the cluster's users.
func meaning(r *status.Report) string {
	has := func(codes ...string) bool {
		return slices.ContainsFunc(r.Reasons, func(x status.Reason) bool { return slices.Contains(codes, x.Code) })
	}
	switch {
	case !r.Answered:
		return "No part of the cluster responds."
	case r.Verdict == status.Down && has(status.CodeEtcdAlarm) && !has(status.CodeAPIServerNone, status.CodeFrontDoor, status.CodeEtcdNoQuorum):
		return "The Kubernetes API can be read, but changes fail until there is space again. Running pods keep running."
	case r.Verdict == status.Down && has(status.CodeEtcdNoQuorum) && has(status.CodeMasterUnreachable):
		return "As far as this page can see, the Kubernetes API does not work. Running pods keep running, but none is started, moved or replaced. " +
			"If only the network is split, the masters that do not respond may still serve others."
	case r.Verdict == status.Down:
		return "The Kubernetes API does not work. Running pods keep running, but none is started, moved or replaced."
	case has(status.CodeUnknown, status.CodeEtcdUnknown, status.CodeFrontDoorUnknown):
		return "Some parts of Kubernetes could not be checked:"
	case has(status.CodeSingletonNoHolder, status.CodeSingletonSilent, status.CodeFrontDoorSick, status.CodeBalancerNotServing):
		return "The Kubernetes API works, but users will notice this:"
	case !r.ControlPlaneHealthy():
		return "Kubernetes works for its users. Fix this before something else fails:"
	case !r.Failover.Calm():
		return "The control plane works, but not every node does:"
	case has(status.CodeAddonFailed, status.CodeAddonDegraded):
		return "The control plane works, but an add-on does not:"
	case has(status.CodeBackupBroken, status.CodeBackupKey, status.CodeBackupOwnDisks):
		return "Kubernetes works, but could not be restored after a disaster:"
	case len(r.Reasons) > 0:
		return "Kubernetes works. This needs attention soon:"
	default:
		return "Kubernetes works, and so does everything that keeps it running."
	}
}

// faultTolerance says how many more masters may fail without stopping the Kubernetes API.
func faultTolerance(r *status.Report) string {
	ready := 0
	for _, a := range r.APIServers {
		if a.Ready == status.Yes {
			ready++
		}
	}
	switch n := min(r.Etcd.Spare(), ready-1); {
	case r.Verdict == status.Down || r.Etcd.Quorum != status.Yes || n <= 0:
		return ""
	case n == 1:
		return "One more master may fail without stopping the Kubernetes API."
	default:
		return fmt.Sprintf("%d more masters may fail without stopping the Kubernetes API.", n)
	}
}

// viewCause describes a cause. open has the problems that ongoing found in the events.
func viewCause(r *status.Report, c status.Cause, open map[string]time.Time) causeView {
	v := causeView{Level: c.Level, Repair: repair(r, c)}
	for _, reasons := range [][]status.Reason{c.Reasons, c.Effects} {
		if since := earliest(r, reasons, open); v.Since == "" && !since.IsZero() {
			v.Since = clock(since, r.Time)
		}
	}
	tell := func(reasons []status.Reason) (texts []string) {
		for _, x := range status.MergeReasons(reasons) {
			texts = append(texts, x.Text)
			for _, s := range steps(x.Hint, r.Dev) {
				if !slices.ContainsFunc(v.Next, func(o step) bool { return o.Text == s.Text }) {
					v.Next = append(v.Next, s)
				}
			}
		}
		return texts
	}
	v.Reasons, v.Effects = tell(c.Reasons), tell(c.Effects)
	return v
}

func earliest(r *status.Report, reasons []status.Reason, open map[string]time.Time) time.Time {
	var first time.Time
	for _, x := range reasons {
		t := r.Since(x)
		if t.IsZero() {
			t = open[key(x)]
		}
		if earlier := !t.IsZero() && t.Before(first); first.IsZero() || earlier {
			first = t
		}
	}
	return first
}

// clock formats a time of day, with the date if it is not recent.
func clock(t, now time.Time) string {
	t = t.In(now.Location())
	if now.Sub(t) < 20*time.Hour {
		return t.Format("15:04:05")
	}
	return t.Format("Jan 2 15:04")
}

// repair says whether hactl repairs a fault itself, unless the reasons already say so.
func repair(r *status.Report, c status.Cause) string {
	for _, x := range slices.Concat(c.Reasons, c.Effects) {
		if x.Code == status.CodeWatchdogHeld || x.Code == status.CodeWatchdogPaused {
			return "" // the reason says so
		}
	}
	x := c.Reasons[0]
	master, unit, _ := strings.Cut(x.Place(), "/")
	for _, m := range r.Masters {
		if m.Name != master || m.Watchdog == nil {
			continue
		}
		for _, t := range m.Watchdog.Targets {
			if restarts := t.State == "failing" || t.State == "restart"; t.Name == unit && restarts {
				return "hactl restarts it automatically."
			}
		}
		for _, p := range m.Processes {
			if p.Name == unit && p.Active == "activating" {
				return "hactl starts it again each time."
			}
		}
	}
	byHand := []string{
		status.CodeMasterUnreachable, status.CodePortBlocked, status.CodeDiskLow, status.CodeCertificateOverdue, status.CodeCertificateExpired,
		status.CodeBackupBroken, status.CodeBackupKey, status.CodeBackupOwnDisks, status.CodeEtcdMemberOvertaken, status.CodeEtcdTwoClusters,
	}
	if slices.Contains(byHand, x.Code) {
		return "hactl cannot repair this, so you must do it."
	}
	return ""
}

// commands matches the hints that are commands.
var commands = regexp.MustCompile(`^(hactl|ssh|journalctl|systemctl|timedatectl|df|\(umask) [^,]*$`)

// steps splits a hint such as "on m2: COMMAND; on m3: COMMAND", so that each command can be copied.
func steps(hint string, dev bool) []step {
	if hint == "" {
		return nil
	}
	var all []step
	for part := range strings.SplitSeq(strings.ReplaceAll(hint, ", then hactl ", "; then: hactl "), "; ") {
		where, text := "", part
		if before, after, ok := strings.CutLast(part, ": "); ok {
			where, text = before, after
		}
		switch {
		case !commands.MatchString(text):
			all = append(all, step{Text: part})
		case where == "" && !dev && strings.HasPrefix(text, "hactl "):
			all = append(all, step{"on any master", text, true})
		default:
			all = append(all, step{where, text, true})
		}
	}
	return all
}
