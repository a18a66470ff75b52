package dashboard

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status/trend"
)

// A line is interrupted where nothing is known. A master without a present value is unknown, not
// zero.
func TestPlots(t *testing.T) {
	now := time.Date(2026, 11, 22, 15, 0, 30, 0, time.UTC)
	samples := map[string][]trend.Sample{}
	for at := now.Add(-7 * time.Hour); at.Before(now); at = at.Add(trend.Every) {
		backends := map[string]trend.Backend{"m1": {Connections: 30, Probe: 0.002}, "m2": {Connections: 10}}
		size := int64(100 << 20)
		if now.Sub(at) < 3*time.Hour {
			size += 20 << 20
		}
		one := trend.Sample{Time: at, Size: size, Sync: 0.001, Backends: backends}
		if now.Sub(at).Round(time.Minute) == 90*time.Minute {
			one.Sync = 0.25
		}
		if gap := now.Sub(at); gap < 4*time.Hour || gap > 5*time.Hour {
			samples["m1"] = append(samples["m1"], one)
		}
		if now.Sub(at) > 2*time.Hour { // m2 was lost then
			samples["m2"] = append(samples["m2"], trend.Sample{Time: at, Size: size, Backends: backends})
		}
	}
	all := plots(snapshot{trends: samples}, []string{"m1", "m2", "m3"}, now.Add(-6*time.Hour), now)
	var got []string
	for _, p := range all {
		text := p.Note
		for _, l := range p.Lines {
			text += " | " + l.Name + " " + l.Now + " " + strings.Repeat("~", strings.Count(l.Path, "M"))
		}
		got = append(got, text)
	}
	want := []string{
		"grew by 20 MiB | m1 120 MiB ~~ | m2  ~ | m3  ",
		"up to 250 ms: m1, 13:30 | m1 1.0 ms ~~ | m2   | m3  ",
	}
	for i, w := range want {
		if got[i] != w {
			t.Errorf("%s: %s\nwant %s", all[i].Name, got[i], w)
		}
	}
}
