package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/status"
)

// crowd is all machines. It counts the commands that run at once.
type crowd struct {
	mu        sync.Mutex
	now, most int
}

func (c *crowd) Run(context.Context, remote.Command) error {
	c.add(1)
	time.Sleep(time.Second)
	c.add(-1)
	return nil
}

func (c *crowd) add(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now += n
	c.most = max(c.most, c.now)
}

func TestParallelSparesMastersThatWaitForEachOther(t *testing.T) {
	for together, want := range map[bool]int{false: 2, true: 3} {
		synctest.Test(t, func(t *testing.T) {
			all, stage := &crowd{}, plan.Stage{Together: together}
			cfg := configOn(&config.Cluster{}, all)
			cfg.Parallel = 2
			for _, name := range []string{"m1", "m2", "m3"} {
				cfg.Cluster.Masters = append(cfg.Cluster.Masters, config.Master{Name: name})
				stage.Tasks = append(stage.Tasks, plan.Task{Machine: name, Action: plan.Finalize})
			}
			r := planned(cfg, stage)
			if err := r.stages.run(t.Context(), stage); err != nil || all.most != want {
				t.Errorf("together %v: %d at once, want %d: %v", together, all.most, want, err)
			}
		})
	}
}

// verdicts is a master whose status says one after the other, and then repeats the last. An empty one is no answer.
type verdicts struct {
	next  []status.Verdict
	asked int
}

func (v *verdicts) Run(_ context.Context, c remote.Command) (err error) {
	if !slices.Contains(c.Args, "status") {
		return nil
	}
	verdict := v.next[min(v.asked, len(v.next)-1)]
	if v.asked++; verdict == "" {
		return remote.ErrUnreachable
	}
	_, err = fmt.Fprintf(c.Stdout, `{"verdict": %q}`, verdict)
	return err
}

func TestTheLastReportAsksAgainBeforeItSaysDown(t *testing.T) {
	const all = 1 + int(downAfter/askAgain)
	for name, c := range map[string]struct {
		says  []status.Verdict
		want  status.Verdict
		asked int
	}{
		"degraded":          {[]status.Verdict{status.Degraded, status.Healthy}, status.Degraded, 1},
		"busy for a moment": {[]status.Verdict{status.Down, "", status.Down, status.Healthy}, status.Healthy, 4},
		"down":              {[]status.Verdict{status.Down}, status.Down, all},
		"down, then lost":   {[]status.Verdict{status.Down, ""}, status.Down, all},
	} {
		synctest.Test(t, func(t *testing.T) {
			m1 := &verdicts{next: c.says}
			r := planned(configOn(&config.Cluster{Masters: []config.Master{{Name: "m1"}}}, m1), plan.Stage{})
			err := r.takeFrom(t.Context(), "ask", "report optional failures")
			if err != nil || r.result.Health != c.want || m1.asked != c.asked {
				t.Errorf("%s: %q after %d questions, %v; want %q after %d", name, r.result.Health, m1.asked, err, c.want, c.asked)
			}
		})
	}
}

func TestAFailedOptionalStageCostsNoVolumes(t *testing.T) {
	for _, optional := range []bool{false, true} {
		restored := false
		m1 := answers(func(c remote.Command) string {
			restored = restored || strings.Contains(strings.Join(c.Args, " "), "volume restore")
			return ""
		})
		cfg := configOn(&config.Cluster{Masters: []config.Master{{Name: "m1"}}}, m1)
		cfg.Backup, cfg.Cluster.Addons.Storage.Backup.To = &plan.Backup{}, "dir:///share"
		r := planned(cfg, plan.Stage{Optional: optional, Tasks: []plan.Task{{Machine: "m1", Action: "fails"}}})
		if err := r.takeFrom(t.Context(), "ask", "volumes"); err == nil || restored != optional {
			t.Errorf("optional %v: restored %v, %v", optional, restored, err)
		}
	}
}
