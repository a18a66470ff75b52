package apply

import (
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
)

func TestARestoreAsksTheWorkersWhetherTheClusterLives(t *testing.T) {
	const bare = "systemd\nhactl\nkubelet\nfree 9999999\n"
	for reasons, alive := range map[string]bool{
		``: true,
		`{"code": "node-not-ready", "text": "the pod network is not ready"}`: true,
		`{"code": "front-door"}`: false,
		`{"code": "node-not-ready", "text": "this machine has no certificate as a node: why"}`: false,
	} {
		host := func(m config.Machine) remote.Runner {
			return answers(func(c remote.Command) string {
				switch {
				case slices.Contains(c.Args, "survey") && m.Master:
					return bare + "end\n"
				case slices.Contains(c.Args, "survey"):
					return bare + "worker.json " + base64.StdEncoding.EncodeToString([]byte(`{"cluster": "prod", "node": "w1"}`)) + "\nend\n"
				case slices.Contains(c.Args, "status"):
					return `{"node": "w1", "reasons": [` + reasons + `]}`
				case slices.Contains(c.Args, "lock"):
					io.WriteString(c.Stdout, "locked\n")
					io.Copy(io.Discard, c.Stdin)
				case c.Args[0] == "cat":
					return "masters: [{name: m1, address: 10.0.0.11}]"
				}
				return ""
			})
		}
		cluster := clusterOf(t, "masters: [{name: m1, address: 10.0.1.11}], workers: [{name: w1, address: 10.0.0.21}]")
		_, err := Run(t.Context(), Config{
			Desired: plan.Desired{Cluster: cluster, Backup: &plan.Backup{Cluster: "prod", Masters: []string{"10.0.0.11"}}}, Host: host, Progress: io.Discard,
			Caution: func(string) (bool, error) { return false, nil },
		})
		want := map[bool]string{true: "w1: cluster prod is alive: this worker reaches it, through 10.0.0.11", false: "it was not confirmed"}
		if !strings.Contains(fmt.Sprint(err), want[alive]) {
			t.Errorf("with the reasons %s: %v", reasons, err)
		}
	}
}

func TestASuccessorJoinsAfterAllMastersHaveItsFile(t *testing.T) {
	var (
		mu   sync.Mutex
		have []string
		join remote.Command
	)
	cfg := Config{Desired: plan.Desired{Cluster: clusterOf(t, "masters: [{name: m2, address: 10.0.0.12}]")}, Parallel: 2}
	cfg.Host = func(m config.Machine) remote.Runner {
		return answers(func(c remote.Command) string {
			mu.Lock()
			defer mu.Unlock()
			if slices.Contains(c.Args, "/etc/hactl/cluster.yaml") && join.Args == nil {
				have = append(have, m.Name)
			} else if slices.Contains(c.Args, "join") {
				join = c
			}
			return ""
		})
	}
	both := clusterOf(t, "masters: [{name: m1, address: 10.0.0.11}, {name: m2, address: 10.0.0.12}]")
	stage := plan.Stage{Share: []string{"m1"}, Tasks: []plan.Task{{Machine: "m2", Action: plan.JoinMaster, Config: both}}}
	r := planned(cfg, stage)
	r.fleet.add(both.Machines())
	err := r.stages.run(t.Context(), stage)
	if err != nil || !slices.Equal(have, stage.Share) || !slices.Contains(join.Args, "--allow-even") || !join.Outlives {
		t.Errorf("%v got the file before %+v: %v", have, join, err)
	}
}

func TestAContextIsReassignedOnlyWhenTheNewClusterBegins(t *testing.T) {
	cluster := clusterOf(t, "masters: [{name: m1, address: 10.0.0.11}]")
	var forgotten []string
	cfg := configOn(cluster, hostFunc(func(remote.Command) error { return remote.ErrUnreachable }))
	cfg.Forget = func(name string) { forgotten = append(forgotten, name) }
	p := &plan.Plan{Reassigned: []string{"shop"}}
	for _, action := range []plan.Action{plan.Install, plan.Bootstrap} {
		p.Stages = append(p.Stages, plan.Stage{Tasks: []plan.Task{{Machine: "m1", Action: action, Config: cluster}}})
	}
	r := planned(cfg, p.Stages...)
	*r.plan = *p
	if err := r.stages.run(t.Context(), p.Stages[0]); err != nil || forgotten != nil {
		t.Errorf("after the packages: %v, %v", forgotten, err)
	}
	if err := r.stages.run(t.Context(), p.Stages[1]); err == nil || !slices.Equal(forgotten, p.Reassigned) {
		t.Errorf("after a bootstrap that fails: %v, %v", forgotten, err)
	}
}
