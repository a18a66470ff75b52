package converge

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
)

// confirmationFaults returns what goes wrong when a run is told something else.
func confirmationFaults(mutate func(*Master)) (faults []string) {
	for name, c := range map[string]struct {
		wanted            Wanted
		disabled, allowed string
		yes, refused      bool
		questions         int
	}{
		"yes":           {disabled: "network dns metrics", yes: true, allowed: "network dns", questions: 1},
		"no":            {disabled: "kube-proxy", refused: true, questions: 2},
		"not essential": {disabled: "metrics"},
		"an upgrade":    {wanted: Wanted{KeepAddons: true}, disabled: "dns", yes: true},
		"a restore":     {wanted: Wanted{KeepAddons: true, NodeOptional: true, FromBackup: true}, disabled: "dns", yes: true},
	} {
		questions, disabled := 0, strings.Fields(c.disabled)
		confirm := func(question string) (bool, error) {
			if questions++; !strings.Contains(question, disabled[0]) {
				faults = append(faults, name+": "+question)
			}
			return c.yes, nil
		}
		r := New(Config{Confirm: confirm})
		r.Cluster, r.Wanted = config.DefaultV1(), c.wanted
		mutate(r)
		for range 2 { // before the first step, and in the step serve
			if err := r.confirmDisabling(disabled); (exitcode.Of(err) == exitcode.Refused) != c.refused {
				faults = append(faults, fmt.Sprintf("%s: %v", name, err))
			}
		}
		if got := strings.Join(r.mayDisable, " "); got != c.allowed || questions != c.questions {
			faults = append(faults, fmt.Sprintf("%s: may disable %q after %d questions", name, got, questions))
		}
	}
	return faults
}

func TestDisablingEssentialAddonsIsConfirmed(t *testing.T) {
	for _, fault := range confirmationFaults(func(*Master) {}) {
		t.Error(fault)
	}
	for name, mutate := range map[string]func(*Master){
		"nobody is asked":                    func(r *Master) { r.Confirm = nil },
		"an upgrade is a user's command":     func(r *Master) { r.Wanted.KeepAddons = r.Wanted.FromBackup },
		"a restore is an ordinary bootstrap": func(r *Master) { r.Wanted.KeepAddons = r.Wanted.KeepAddons && !r.Wanted.FromBackup },
	} {
		if len(confirmationFaults(mutate)) == 0 {
			t.Errorf("not caught: %s", name)
		}
	}
}
