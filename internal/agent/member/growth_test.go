package member

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/etcdcluster/upkeep"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// The time left is always reported as a number, and as a warning only if somebody should act.
func TestTimeLeft(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 1, etcdtest.Options{Quota: 28 << 20})
	ks, _ := keepers(t, c)
	g := &ks[0].growth
	for i := range 5 {
		must.Get(c.Client().Put(t.Context(), fmt.Sprintf("/registry/events/default/%d", i), strings.Repeat("x", 1<<20)))(t)
	}
	for i := range 11 { // as if that had taken an hour
		g.samples = append(g.samples, upkeep.Sample{Time: time.Now().Add(time.Duration(i-12) * 5 * time.Minute), InUse: int64(i) << 19})
	}
	must.Do(t, ks[0].check(t.Context()))
	if left := time.Duration(g.fullIn.Load()); left < time.Hour || left > 10*time.Hour || g.reported.Load() == nil {
		t.Errorf("it will be full in %v, want about 4h, and a warning", left)
	}
	const day = 24 * time.Hour
	for o, want := range map[upkeep.Outlook]bool{{}: false, {FullIn: 29 * day, Over: 7 * day}: true, {FullIn: 31 * day, Over: 7 * day}: false} {
		if n := g.notice(o, false); (n != nil) != want {
			t.Errorf("%+v: %+v", o, n)
		}
	}
}
