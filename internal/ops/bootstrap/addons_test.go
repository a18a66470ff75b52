package bootstrap

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
)

func TestDisablingEssentialAddonsIsConfirmed(t *testing.T) {
	for name, c := range map[string]struct {
		cfg               Config
		disabled, allowed string
		yes, refused      bool
		questions         int
	}{
		"yes":           {disabled: "network dns metrics", yes: true, allowed: "network dns", questions: 1},
		"no":            {disabled: "kube-proxy", refused: true, questions: 2},
		"not essential": {disabled: "metrics"},
		"an upgrade":    {cfg: Config{KeepAddons: true}, disabled: "dns", yes: true},
		"a restore":     {cfg: Config{Restore: &Restore{}}, disabled: "dns", yes: true},
	} {
		questions, disabled := 0, strings.Fields(c.disabled)
		c.cfg.Confirm = func(question string) (bool, error) {
			if questions++; !strings.Contains(question, disabled[0]) {
				t.Errorf("%s: %s", name, question)
			}
			return c.yes, nil
		}
		r := newRun(c.cfg)
		r.cluster = config.DefaultV1()
		for range 2 { // before the first step, and in the step serve
			if err := r.confirmDisabling(disabled); (exitcode.Of(err) == exitcode.Refused) != c.refused {
				t.Errorf("%s: %v", name, err)
			}
		}
		if got := strings.Join(r.mayDisable, " "); got != c.allowed || questions != c.questions {
			t.Errorf("%s: may disable %q after %d questions", name, got, questions)
		}
	}
}
