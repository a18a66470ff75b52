package vip

import (
	"testing"
	"time"
)

// Each letter is a check, a quarter of onsetEvery after the last: l with packet loss, and ! with a hand-over.
func TestLossMovesTheAddressSeldom(t *testing.T) {
	for name, story := range map[string]string{
		"no loss":                 "........",
		"a loss that stays":       ".!llllllll",
		"a loss that comes again": "!....!l",
		"it comes and goes":       "!.l.!.l.!",
		"too soon, and it stays":  "!.ll!llllll",
	} {
		var o onset
		now := time.Now()
		for i, letter := range story {
			if got := o.begin(letter != '.', now); got != (letter == '!') {
				t.Errorf("%s: check %d of %q says %v", name, i, story, got)
			}
			now = now.Add(onsetEvery / 4)
		}
	}
}
