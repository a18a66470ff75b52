package dashboard

import (
	"fmt"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/trend"
)

func TestTimelineFitsAYoungCluster(t *testing.T) {
	r := report(t, "healthy")
	for _, c := range []struct {
		events, trends time.Duration // the age of the oldest; 0: there is none
		asked, want    string
	}{
		{20 * time.Second, 0, "", "5m of 5m 1h 6h 24h 7d"},
		{7 * time.Minute, 6 * time.Minute, "5m", "10m of 10m 1h 6h 24h 7d"}, // it has outgrown the link
		{7 * time.Minute, 0, "24h", "24h of 10m 1h 6h 24h 7d"},
		{40 * time.Minute, 0, "", "1h of 1h 6h 24h 7d"},
		{3 * time.Hour, 0, "", "4h of 1h 4h 6h 24h 7d"},
		{time.Minute, 48 * time.Hour, "", "6h of 1h 6h 24h 7d"}, // old, and quiet
		{0, 0, "", "6h of 1h 6h 24h 7d"},
	} {
		l := snapshot{report: r}
		if c.events > 0 {
			l.events = []event.Event{{Time: r.Time.Add(-c.events), Master: "m1", Unit: "hactl-etcd", Action: "leads"}}
		}
		if c.trends > 0 {
			l.trends = map[string][]trend.Sample{"m1": {{Time: r.Time.Add(-c.trends)}}}
		}
		v := draw(l, c.asked)
		got := v.Span + " of"
		for _, s := range v.Spans {
			got += fmt.Sprint(" ", s.Name)
		}
		if ticks := len(v.Timeline.Ticks); got != c.want || ticks < 4 || ticks > 8 {
			t.Errorf("%+v: got %s with %d ticks", c, got, ticks)
		}
	}
}
