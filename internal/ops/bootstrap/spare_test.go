package bootstrap

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

// The same command runs on three masters and a spare. The spare only runs its agent. It replaces
// a master that is lost, even if it is interrupted at any point.
func TestSpareReplacesALostMaster(t *testing.T) {
	t.Parallel()
	ms := withKeys(t, 4)
	c, m4 := ms[0].Cluster, ms[3]
	c.Masters[3].Spare = true
	for _, m := range ms {
		m.configure(c)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	for _, m := range ms {
		wg.Go(func() {
			until := journal.StepVote + ":" + steps.Done
			if m == m4 {
				until = ""
			}
			r, err := m.run(ctx, membership.Request{}, until)
			if err != nil || m == m4 && !r.Spare {
				t.Errorf("%s: %+v, %v", m.Name, r, err)
				cancel()
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		return
	}
	agent := systemd.FileName(master.Agent)
	if got := m4.Running(); !slices.Equal(got, []string{agent}) || !strings.Contains(string(m4.Files[converge.Target]), "Wants="+agent+"\n") {
		t.Errorf("on the spare runs %v, and its boot starts\n%s", got, m4.Files[converge.Target])
	}

	// Again, with an expired token: nothing changes.
	must.Do(t, os.Remove(m4.Layout.TokenFile()))
	if r, err := m4.run(ctx, membership.Request{JoinOnly: true}, ""); err != nil || !r.Spare {
		t.Fatalf("once more: %+v, %v", r, err)
	}
	inPlace := membership.Request{JoinOnly: true, InPlaceOf: m2}
	if _, err := m4.run(ctx, inPlace, ""); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "not lost") {
		t.Fatalf("in the place of one that answers: %v", err)
	}
	must.Do(t, ms[1].Stop(ctx, systemd.FileName(master.Etcd)))
	m4.says(ctx, inPlace, "it is lost, and m4 replaces it") // without --lost-for, it needs no witness
	missed := api.Missing{For: map[string]status.Seconds{m2: 3000}}
	inPlace.LostFor = time.Hour
	inPlace.Witnesses = func(context.Context, *config.Cluster) api.Witnesses { return api.Witnesses{m1: missed, m3: missed} }
	if _, err := m4.run(ctx, inPlace, ""); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "m2 was last seen 50m0s ago") {
		t.Fatalf("in the place of one that was there a moment ago: %v", err)
	}
	missed.For[m2] = 3600
	for _, until := range []string{journal.StepIntent + ":" + steps.Begun, journal.StepIntent + ":" + steps.Done, journal.StepVote + ":" + steps.Done, ""} {
		if _, err := m4.run(ctx, inPlace, until); err != nil {
			t.Fatalf("until %s: %v", until, err)
		}
	}
	if !strings.Contains(string(m4.Files[converge.Target]), "hactl-etcd.service") || journal.ReadSpare(m4.Layout) != nil {
		t.Errorf("the spare is a master now, and its boot starts\n%s", m4.Files[converge.Target])
	}
	m4.hasVoters(m1, m3, "m4")
	// The lost master comes back, and is told what to do.
	if _, err := ms[1].run(ctx, membership.Request{}, ""); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("the lost master comes back: %v", err)
	}
}
