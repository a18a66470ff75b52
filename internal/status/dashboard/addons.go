package dashboard

import (
	"strings"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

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
