package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/config"
)

// AddonPendingLimit is how long an add-on may be pending or being removed before that is a warning.
const AddonPendingLimit = 5 * time.Minute

// addonGrace is how long an essential add-on may fail before it degrades the cluster: one error of an API
// server fails it until the next pass.
const addonGrace = time.Minute

// Addon is the state of an add-on, as its applier recorded it in etcd.
type Addon struct {
	Name    string       `json:"name"`
	BuiltIn bool         `json:"builtIn,omitempty"`
	State   addons.State `json:"state"`
	Since   time.Time    `json:"since,omitzero"`
	Message string       `json:"message,omitempty"`
	Objects int          `json:"objects"`
	Ready   int          `json:"ready"`
	Drifted int          `json:"drifted,omitempty"` // objects that differ, and that its policy leaves so
	Outage  bool         `json:"outage,omitempty"`  // one of its Deployments or DaemonSets has no available pod
}

// Tone is the meaning of its state.
func (a Addon) Tone() Tone {
	switch a.State {
	case addons.Ready:
		return ToneGood
	case addons.Failed, addons.Degraded:
		return ToneBad
	}
	return ToneWarning
}

// Words is its state with the drift, as in "ready (2 drifted)".
func (a Addon) Words() string {
	if a.Drifted > 0 {
		return fmt.Sprintf("%s (%d drifted)", a.State, a.Drifted)
	}
	return string(a.State)
}

// level is how serious it is that the add-on is failed or degraded. Pods that are missing only on some nodes
// are a warning, however long a roll-out takes or a node is down.
func (a Addon) level(now time.Time) Level {
	lasts := !a.Since.IsZero() && now.Sub(a.Since) > addonGrace // a record of a newer hactl has no time
	failed, out := a.State == addons.Failed && lasts, a.State == addons.Degraded && a.Outage
	if broken := failed || out; broken && a.BuiltIn && slices.Contains(config.EssentialAddons(), a.Name) {
		return LevelDegraded
	}
	return Warning
}

// Blocks reports whether a reason holds up upgrades and drills. An add-on never does: they do not endanger it
// more than usual, and an upgrade may be the fix.
func (x Reason) Blocks() bool {
	return x.Level != Warning && x.Code != CodeAddonFailed && x.Code != CodeAddonDegraded
}

// ControlPlaneHealthy reports whether the cluster is healthy, or would be without its add-ons.
func (r *Report) ControlPlaneHealthy() bool {
	nothingBlocks := r.Verdict == Degraded && len(r.Reasons) > 0 && !slices.ContainsFunc(r.Reasons, Reason.Blocks)
	return r.Verdict == Healthy || nothingBlocks
}

func (j *judge) addons() {
	if j.r.Etcd.Quorum != Yes || !j.oneReady() {
		return // nothing can be applied, and that has its own reason
	}
	for _, a := range j.r.Addons {
		object, hint := "addon:"+a.Name, j.hint.anywhere("addon ls "+a.Name)
		late := !a.Since.IsZero() && j.r.Time.Sub(a.Since) > AddonPendingLimit
		switch {
		case a.State == addons.Failed:
			j.add(a.level(j.r.Time), CodeAddonFailed, object, hint, "add-on %s cannot be applied%s", a.Name, because(a.Message))
		case a.State == addons.Degraded:
			j.add(a.level(j.r.Time), CodeAddonDegraded, object, hint, "add-on %s is not ready%s", a.Name, because(a.Message))
		case a.State == addons.Removing && late:
			j.add(Warning, CodeAddonStuck, object, hint, "the objects of add-on %s are still being deleted%s", a.Name, because(a.Message))
		case a.State == addons.Pending && late:
			j.add(Warning, CodeAddonStuck, object, j.hint.anyProcess("hactl-agent"), "add-on %s was changed, but no agent applies it", a.Name)
		}
	}
}

// addonsLine is "add-ons: 3 of 4 ready; dns degraded".
func addonsLine(r *Report) string {
	ready, others := 0, ""
	for _, a := range r.Addons {
		if a.State == addons.Ready {
			ready++
		}
		if a.State != addons.Ready || a.Drifted > 0 {
			others += ", " + a.Name + " " + a.Words()
		}
	}
	line := fmt.Sprintf("add-ons: %d of %d ready%s", ready, len(r.Addons), strings.Replace(others, ",", ";", 1))
	if r.Etcd.Quorum != Yes || !(&judge{r: r}).oneReady() {
		line += " (last known)"
	}
	return line
}

func addonRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"ADD-ON", "STATE", "READY", "MESSAGE"}}
	for _, a := range r.Addons {
		rows = append(rows, []string{a.Name, a.Words(), fmt.Sprintf("%d/%d", a.Ready, a.Objects), cmp.Or(a.Message, "-")})
	}
	optionalSection(b, rows)
}
