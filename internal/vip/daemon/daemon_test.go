package daemon

import (
	"fmt"
	"strings"
	"testing"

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
