package apply

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
)

// logOf returns the log of stages in which so many workers each run one command.
func logOf(t *testing.T, verbose bool, command func(name string, stderr io.Writer) error, stages ...int) (text string) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		p, cfg := &plan.Plan{}, Config{Desired: plan.Desired{Cluster: &config.Cluster{}}, Parallel: 32}
		cfg.Host = func(m config.Machine) remote.Runner {
			return hostFunc(func(c remote.Command) error { return command(m.Name, c.Stderr) })
		}
		for i, n := range stages {
			p.Stages = append(p.Stages, plan.Stage{})
			for range n {
				name := fmt.Sprint("w", len(cfg.Cluster.Workers)+1)
				cfg.Cluster.Workers = append(cfg.Cluster.Workers, config.Worker{Name: name})
				p.Stages[i].Tasks = append(p.Stages[i].Tasks, plan.Task{Machine: name, Action: plan.Finalize, About: "join"})
			}
		}
		r := planned(cfg, p.Stages...)
		r.board.w, r.board.verbose = &log, verbose
		r.board.show(p, false)
		r.board.live()
		for _, s := range p.Stages {
			_ = r.stages.run(t.Context(), s) // the log shows it
		}
		r.board.endLive()
		text = log.String()
	})
	return text
}

func wantLog(t *testing.T, got string, want ...string) {
	t.Helper()
	if got != strings.Join(want, "\n")+"\n" {
		t.Errorf("got\n%s\nwant\n%s", got, strings.Join(want, "\n"))
	}
}

func joinOutput(name string, w io.Writer) error {
	if name != "w1" {
		time.Sleep(time.Second)
	}
	fmt.Fprintf(w, "   0.1s  warning Disk: %s has %d MB\n           try: add some\n   0.2s  waiting: for a pod\n", name, len(name))
	time.Sleep(10 * time.Second)
	fmt.Fprintf(w, "  10.2s  ready: node %s is ready\n\n%[1]s is a master of cluster prod. Try:\n  export KUBECONFIG=admin.conf\n  hactl status\n", name)
	return nil
}

func TestThirtyWorkersFitOnAScreen(t *testing.T) {
	var all []string
	for i := 1; i <= 30; i++ {
		all = append(all, fmt.Sprint("w", i))
	}
	wantLog(t, logOf(t, false, joinOutput, 28, 2),
		"plan  1  w1, w2, w3 and 27 more  join (in 2 turns)",
		"w1   warning Disk: w1 has 2 MB",
		"w1     try: add some",
		"w1, w2, w3 and 25 more  done: join (11s)",
		"w29, w30  done: join (11s)",
		strings.Join(all, ", ")+"  all had these warnings: Disk")
}

func TestVerboseHasEveryLineButTheMachinesOwnAdvice(t *testing.T) {
	wantLog(t, logOf(t, true, joinOutput, 1),
		"plan  1  w1  join", "w1  join", "w1     0.1s  warning Disk: w1 has 2 MB", "w1             try: add some",
		"w1     0.2s  waiting: for a pod", "w1    10.2s  ready: node w1 is ready")
}

func TestALongWaitIsNoSilence(t *testing.T) {
	got := logOf(t, false, func(name string, w io.Writer) error {
		fmt.Fprintf(w, "   1.0s  waiting: for %s\n", map[string]string{"w1": "DNS", "w2": "DNS", "w3": "a pod", "w4": "etcd", "w5": "a key"}[name])
		time.Sleep(100 * time.Second)
		return nil
	}, 5)
	wantLog(t, got, "plan  1  w1, w2, w3, w4, w5  join",
		"w1, w2  after 30s: waiting: for DNS", "w3  after 30s: waiting: for a pod", "w4, w5  after 30s: at other steps",
		"w1, w2  after 1m30s: waiting: for DNS", "w3  after 1m30s: waiting: for a pod", "w4, w5  after 1m30s: at other steps",
		"w1, w2, w3, w4, w5  done: join (1m40s)")
}

func TestOnlyTheMachineThatFailsHasItsDetails(t *testing.T) {
	got := logOf(t, false, func(name string, w io.Writer) error {
		io.WriteString(w, "one\x1b[2J\n\nt")
		if io.WriteString(w, "wo\n"); name == "w2" {
			io.WriteString(w, "{\"error\":{}}\n")
			return errors.New("no")
		}
		return nil
	}, 3)
	wantLog(t, got, "plan  1  w1, w2, w3  join", "w2  join", "w2  one [2J", "w2  two", "w2  failed: join", "w1, w3  done: join (0s)")
}

func TestWhatTheUserMustSeeStays(t *testing.T) {
	const said = `   0.3s  runtime: containerd 2.1
+         warning DiskFsync: slow
+           try: a faster disk
+         warning Swap: on
+           try: swapoff
   2.0s  m2 has a different configuration:
         name: test
+   3.0s  /etc/kubelet.conf existed, but is not hactl's: it was copied to /etc/kubelet.conf.old
+   9.0s  network: not checked: the cluster has no DNS Service
+WARNING: keys were rotated. Retired keys become valid
+again:
+  the CA: hactl rotate ca
   9.5s  units: 7 installed
+Nothing was restored: prod has already been restored from this backup.
+To go back to the backup once more: the same command with --again
`
	k := blank
	for line := range strings.Lines(said) {
		text, want := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "+")
		if k = kindOf(text, k); slices.Contains([]kind{warning, warningRest, notice, noticeRest}, k) != want {
			t.Errorf("%q is of kind %d", text, k)
		}
	}
}
