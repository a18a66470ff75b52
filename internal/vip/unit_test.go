package vip

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/lb"
)

func TestServes(t *testing.T) {
	const address = "10.0.0.10:6443"
	says := func(answer string) lb.BackendStatus { return lb.BackendStatus{Probe: lb.Probe{Answer: answer}} }
	with := func(backends ...lb.BackendStatus) lb.Status {
		return lb.Status{Listen: []string{address}, Backends: backends}
	}
	drained, lossy, stopping := says("ok"), says("ok"), with(says("ok"))
	drained.Drained, lossy.Lossy, stopping.Why = true, true, lb.WhyStopping
	for name, c := range map[string]struct {
		lb.Status
		want string
	}{
		"another master's API server": {with(says("gone"), says("ok")), "<nil>"},
		"overload":                    {with(says("red"), says("silent")), "<nil>"},
		"none left":                   {with(says("gone"), drained), "no API server"},
		"packet loss":                 {with(says("ok"), lossy, lossy), "loses packets"},
		"stopping":                    {stopping, "stopping"},
		"an old socket unit":          {lb.Status{Backends: []lb.BackendStatus{says("ok")}}, "does not listen"},
	} {
		if got := fmt.Sprint(serves(c.Status, []string{address})); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestAnUnchangedStateIsNotSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent []string
		report := notifier(func(message string) error {
			if sent = append(sent, message); len(sent) == 1 {
				return io.ErrShortWrite
			}
			return nil
		})
		for _, state := range []string{"stands by", "stands by", "stands by", "stands by", "holding"} {
			report(state)
			<-time.After(600 * time.Millisecond)
		}
		const full = "READY=1\nWATCHDOG=1\nSTATUS="
		if want := []string{full + "stands by", full + "stands by", "WATCHDOG=1", full + "holding"}; !slices.Equal(sent, want) {
			t.Errorf("sent %q, want %q", sent, want)
		}
	})
}
