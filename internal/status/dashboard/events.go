package dashboard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/watchdog"
)

// describeEvent describes an event. good is the time that followed returned for it. An empty text means
// that another event describes it, an empty sign that it has no mark.
func describeEvent(e event.Event, good time.Duration) (text, sign string, tone status.Tone) {
	unit := strings.TrimPrefix(strings.TrimPrefix(e.Unit, "podmaster@"), "disk:")
	duty := "runs " + unit
	if e.Unit == config.VIPUnit {
		duty = "holds the virtual IP"
	}
	switch {
	case e.Action == "leads":
		return "leads etcd", "★", status.ToneGood
	case e.Action == "holds":
		return duty, "◆", status.ToneGood
	case e.Action == "active", e.Action == "admit", e.Action == "yields" && good > 0 && good < handOver:
		return "", "", ""
	case e.Action == "yields":
		text = fmt.Sprintf("no longer %s (%s)", duty, e.Reason)
		if unit == "hactl-etcd" {
			text = "no longer leads etcd"
		}
		if good > 0 {
			return fmt.Sprintf("%s; no master did for %v", text, good.Round(time.Second)), "▼", status.ToneWarning
		}
		return text + "; no other master does", "▼", status.ToneBad
	case e.Action == "eject" && good == 0:
		return fmt.Sprintf("load balancers avoid its API server: %s", e.Reason), "⊘", status.ToneBad
	case e.Action == "eject":
		return fmt.Sprintf("load balancers avoided its API server for %v: %s", good.Round(100*time.Millisecond), e.Reason), "⊘", status.ToneWarning
	case e.Action == "ended" && good == 0:
		return fmt.Sprintf("%s exited (%s)", unit, e.Reason), "✕", status.ToneBad
	case e.Action == "ended":
		return fmt.Sprintf("%s exited (%s), and ran again after %v", unit, e.Reason, good.Round(100*time.Millisecond)), "✕", status.ToneWarning
	}
	switch {
	case e.Source == "command":
		text = strings.TrimSpace(fmt.Sprintf("%s: hactl %s %s", e.By, e.Action, e.Detail))
		if e.Reason != "" {
			text += " – " + e.Reason
		}
		e.Detail = ""
	case e.Source == "backup" && e.Action == "warn":
		return "backups: " + e.Detail, "△", status.ToneWarning
	case e.Source == "backup" && e.Action == "end":
		return "backups are no longer " + strings.TrimPrefix(e.Reason, "backup-"), "●", status.ToneGood
	case e.Source == "backup":
		text = cmp.Or(map[string]string{"save": "backup", "rehearse": "test restore of a backup"}[e.Action], "backup: "+e.Action)
		if e.Reason != "due" {
			text += ": " + e.Reason
		}
	case e.Source == "drill":
		text = "drill " + e.Reason + " begins"
		if e.Action == "heal" {
			text = "drill " + e.Reason + " ends"
		}
		if e.By != "" {
			text += ", by " + e.By
		}
	case e.Source == "agent" && isNodeEvent(e):
		return nodeEvent(e)
	case e.Source == "addons":
		return addonEvent(e)
	case e.Source == "upgrade":
		text = "upgrade of " + unit
	case e.Source == "certificates" && e.Action == "issue":
		text = "certificate replaced"
	case upkeep[e.Action] != "" && e.Source == "upkeep":
		text = upkeep[e.Action] + ": " + e.Reason
	case e.Source != "watchdog":
		text = fmt.Sprintf("%s: %s %s: %s", e.Source, e.Action, unit, e.Reason)
	case e.Action == "none":
		return unit + ": " + e.Reason, "", status.ToneGood
	case e.Action == "warn":
		text = fmt.Sprintf("%s: %s", e.Reason, unit)
	case e.Action == "hold":
		text = strings.Replace(cmp.Or(holds[watchdog.Reason(e.Reason)], "hactl does not restart UNIT now: "+e.Reason), "UNIT", unit, 1)
	default:
		text = fmt.Sprintf("hactl %ss %s: %s", e.Action, unit, e.Reason)
	}
	if failed, limit, ok := watchdog.FailedChecks(e.Detail); ok && failed == limit && e.Source == "watchdog" {
		e.Detail = fmt.Sprintf("%d checks in a row", failed)
	}
	if e.Detail != "" {
		text += " (" + e.Detail + ")"
	}
	switch {
	case e.Result != "" && e.Result != "ok" && e.Result != "begun":
		return text + ": " + e.Result, "!", status.ToneBad
	case e.Action == "restart":
		return text, "⟳", status.ToneWarning
	case e.Action == "hold":
		return text, "‖", status.ToneWarning
	case e.Action == "warn":
		return text, "△", status.ToneWarning
	default:
		return text, workSign(e), status.ToneGood
	}
}

// upkeep describes what the agents do to maintain etcd.
var upkeep = map[string]string{
	"compact": "hactl deletes etcd's old revisions", "defragment": "hactl defragments etcd's database", "disarm": "hactl clears etcd's alarm",
}

// holds describes the watchdog's reasons not to restart a unit.
var holds = map[watchdog.Reason]string{
	watchdog.BudgetUsed: "hactl stops restarting UNIT for a while, because it did not help",
	watchdog.Crashing:   "UNIT exits after each start; hactl only starts it again",
	watchdog.Dependency: "hactl does not restart UNIT, which waits for something else",
	watchdog.BackingOff: "hactl waits before it restarts UNIT again",
}

func isNodeEvent(e event.Event) bool {
	ofFailover := status.DescribeStage(e.Action) != "" || slices.Contains([]string{"back", "warn", "hold"}, e.Action)
	ofNodes := e.Unit == "nodes" || strings.HasPrefix(e.Unit, "node/")
	return ofFailover && ofNodes
}

// nodeEvent is describeEvent for what nodeFailover does to a node.
func nodeEvent(e event.Event) (text, sign string, tone status.Tone) {
	name := "node " + strings.TrimPrefix(e.Unit, "node/")
	switch words := status.DescribeStage(e.Action); {
	case words != "":
		return name + " is " + words, "⊘", status.ToneBad
	case e.Action == "hold":
		return "hactl does nothing more about nodes: " + e.Reason, "!", status.ToneBad
	case e.Action == "back":
		return name + " is back", "●", status.ToneGood
	}
	return name + ": " + e.Reason, "△", status.ToneWarning
}

// addonEvent is describeEvent for the applier's events: a repair, or a new state.
func addonEvent(e event.Event) (text, sign string, tone status.Tone) {
	name := "add-on " + strings.TrimPrefix(e.Unit, "addon:")
	if e.Action == "repair" {
		return name + " had drifted, and was repaired: " + e.Detail, "●", status.ToneWarning
	}
	text = name + " is " + e.Action
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	if (status.Addon{State: addons.State(e.Action)}).Tone() == status.ToneBad {
		return text, "!", status.ToneBad
	}
	return text, "", status.ToneGood
}
