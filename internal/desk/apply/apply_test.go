package apply

import (
	"context"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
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
			cfg := Config{Wish: plan.Wish{Cluster: &config.Cluster{}}, Parallel: 2, Host: func(config.Machine) Host { return all }}
			for _, name := range []string{"m1", "m2", "m3"} {
				cfg.Cluster.Masters = append(cfg.Cluster.Masters, config.Master{Name: name})
				stage.Tasks = append(stage.Tasks, plan.Task{Machine: name, Action: plan.Finalize})
			}
			r := &run{Config: cfg, machines: map[string]machine{}, board: newBoard(io.Discard, cfg.Cluster, false), result: newResult(cfg)}
			r.add(cfg.Cluster.Machines())
			r.result.planned(&plan.Plan{Stages: []plan.Stage{stage}})
			if err := r.runStage(t.Context(), stage); err != nil || all.most != want {
				t.Errorf("together %v: %d at once, want %d: %v", together, all.most, want, err)
			}
		})
	}
}
