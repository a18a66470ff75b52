// Command dev measures a complete control plane under hactl dev: how fast it starts, its memory,
// its CPU time when idle, the effect of each kill on clients, how long it takes until a lost
// singleton runs again, compared with kube-scheduler's own leader election, and how long it takes
// to recover from a lost quorum. It only prints results, and does not check them.
//
//	make build kube && go run ./bench/dev
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/test/devcluster"
)

// masters is the number of masters that hactl dev starts.
const masters = 3

func main() {
	repeats := flag.Int("repeats", 5, "number of repetitions of each failure")
	bin := flag.String("bin", "bin", "folder that contains hactl, podmaster and kube/")
	network := flag.String("network", "127.0.41.0", "loopback /24 for the masters")
	only := flag.String("only", "", "measure only these, separated by commas: memory, idle, gaps, singletons, election, recover")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *bin, *network, *repeats, *only); err != nil {
		fmt.Fprintln(os.Stderr, "bench/dev:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, bin, network string, repeats int, only string) (err error) {
	bin, err = filepath.Abs(bin)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "hactl-bench-")
	if err != nil {
		return err
	}
	c := devcluster.New(bin, filepath.Join(dir, "c"), network)
	defer func() { err = errors.Join(err, c.Purge(ctx), os.RemoveAll(dir)) }()
	if err := starts(ctx, c, repeats); err != nil {
		return err
	}
	for _, step := range []struct {
		name string
		run  func(context.Context, *devcluster.Cluster, int) error
	}{{"memory", memory}, {"idle", idle}, {"gaps", gaps}, {"singletons", singletons}, {"election", ownElection}, {"recover", recoveries}} {
		if only != "" && !slices.Contains(strings.Split(only, ","), step.name) {
			continue
		}
		if err := step.run(ctx, c, repeats); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

// starts measures `dev up` without data, and then with existing data.
func starts(ctx context.Context, c *devcluster.Cluster, repeats int) error {
	var cold, warm []time.Duration
	for i := range min(repeats, 3) {
		took, err := c.Up(ctx)
		if err != nil {
			return err
		}
		if i == 0 {
			cold = append(cold, took)
		} else {
			warm = append(warm, took)
		}
		if i < min(repeats, 3)-1 {
			if _, err := c.Hactl(ctx, "dev", "down"); err != nil {
				return err
			}
		}
	}
	fmt.Println("dev up, three masters, to healthy")
	show("first start, with new keys", cold)
	show("next start, with existing data", warm)
	return nil
}

// memory prints the resident memory of each kind of process.
func memory(_ context.Context, c *devcluster.Cluster, _ int) error {
	fmt.Println("\nmemory of each process, idle (RSS, MiB)")
	kinds := map[string][]float64{}
	procs, err := c.Processes()
	if err != nil {
		return err
	}
	var sum float64
	for _, p := range procs {
		kinds[p.Kind] = append(kinds[p.Kind], p.RSS)
		sum += p.RSS
	}
	names := make([]string, 0, len(kinds))
	for k := range kinds {
		names = append(names, k)
	}
	slices.Sort(names)
	for _, k := range names {
		fmt.Printf("  %-28s %2d × %6.1f (largest %.1f)\n", k, len(kinds[k]), mean(kinds[k]), slices.Max(kinds[k]))
	}
	fmt.Printf("  %-28s      %6.1f\n", "all", sum)
	return nil
}

// idleFor is how long the CPU time of an idle cluster is measured.
const idleFor = time.Minute

// idle measures a new cluster, which makes its first backup and lets machines join, and then the same
// as it is from its second day on, when its token has expired.
func idle(ctx context.Context, c *devcluster.Cluster, _ int) error {
	if err := idleNow(ctx, c, "in its first minutes"); err != nil {
		return err
	}
	if _, err := c.Hactl(ctx, "token", "revoke", "--yes", "--root", filepath.Join(c.Dir, "m1")); err != nil {
		return err
	}
	return idleNow(ctx, c, "without a valid token")
}

// idleNow prints the CPU time of each kind of process in an idle cluster, and the writes to etcd.
func idleNow(ctx context.Context, c *devcluster.Cluster, when string) error {
	fmt.Printf("\nCPU time of an idle master %s, in percent of one core\n", when)
	if err := c.Healthy(ctx); err != nil {
		return err
	}
	pause(ctx, idleFor/4) // until the caches are filled, and the first garbage is collected
	type reading struct {
		at      time.Time
		entries uint64
		procs   []devcluster.Process
	}
	read := func() (r reading, err error) {
		if r.entries, err = c.Entries(ctx); err != nil {
			return r, err
		}
		r.at = time.Now()
		r.procs, err = c.Processes()
		return r, err
	}
	from, err := read()
	if err != nil {
		return err
	}
	pause(ctx, idleFor)
	to, err := read()
	if err != nil {
		return err
	}
	before := map[int]float64{}
	for _, p := range from.procs {
		before[p.PID] = p.CPU
	}
	took := to.at.Sub(from.at).Seconds()
	percent := map[string]float64{}
	for _, p := range to.procs {
		percent[p.Kind] += 100 * (p.CPU - before[p.PID]) / took / masters
	}
	for _, k := range slices.Sorted(maps.Keys(percent)) {
		fmt.Printf("  %-28s %6.2f\n", k, percent[k])
	}
	fmt.Printf("  %-28s %6.2f (goal: at most 2.5)\n", "agent, balancer, podmasters", percent["hactl agent"]+percent["hactl lb run"]+percent["podmaster"]+percent[devcluster.Guard])
	fmt.Printf("  entries in etcd's log        %6.2f per second\n", float64(to.entries-from.entries)/took)
	return nil
}

// gaps kills each kind of process while a client reads through the control-plane endpoint, each time over a
// new connection. It prints the longest time without an answer.
func gaps(ctx context.Context, c *devcluster.Cluster, repeats int) error {
	fmt.Println("\nlongest time between two answers, with a read on a new connection every 20 ms")
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if err := gap(ctx, c, cl, "nothing (the control)", repeats, func(context.Context) error { return nil }); err != nil {
		return err
	}
	leader := func(ctx context.Context) (string, error) { return c.EtcdLeader(ctx) }
	any1 := func(context.Context) (string, error) { return "m1", nil }
	for _, k := range []struct {
		proc  string
		where func(context.Context) (string, error)
		label string
	}{
		{"hactl-etcd", leader, "etcd leader"}, {"kube-apiserver", any1, "kube-apiserver"}, {"hactl-lb", any1, "a master's balancer"},
		{"hactl-agent", any1, "agent"}, {"podmaster@kube-scheduler", any1, "podmaster"},
	} {
		err := gap(ctx, c, cl, "SIGKILL "+k.label, repeats, func(ctx context.Context) error {
			m, err := k.where(ctx)
			if err != nil {
				return err
			}
			_, err = c.Hactl(ctx, "dev", "kill", m, k.proc)
			return err
		})
		if err != nil {
			return err
		}
	}
	err = gap(ctx, c, cl, "SIGSTOP kube-apiserver", min(repeats, 3), func(ctx context.Context) error {
		_, err := c.Hactl(ctx, "dev", "pause", "m2", "kube-apiserver")
		return err
	})
	if err != nil {
		return err
	}
	return gap(ctx, c, cl, "a whole master stopped", min(repeats, 3), func(ctx context.Context) error {
		_, err := c.Hactl(ctx, "dev", "stop", "m3")
		return err
	})
}

// singletons measures the time from the death of a scheduler until a pod that was created right
// after it is bound to a node.
func singletons(ctx context.Context, c *devcluster.Cluster, repeats int) error {
	fmt.Println("\nfrom the scheduler's death until a new pod is bound")
	cl, err := c.Client()
	if err != nil {
		return err
	}
	var none []time.Duration
	for range repeats {
		d, err := cl.BindPod(ctx)
		if err != nil {
			return err
		}
		none = append(none, d)
	}
	show("nothing died (the control)", none)
	for _, k := range []struct{ label, proc string }{
		{"SIGKILL kube-scheduler", "kube-scheduler"}, {"SIGKILL its podmaster", "podmaster@kube-scheduler"},
	} {
		var took []time.Duration
		for range repeats {
			holder, err := c.Holder(ctx, "kube-scheduler")
			if err != nil {
				return err
			}
			began := time.Now()
			if _, err := c.Hactl(ctx, "dev", "kill", holder, k.proc); err != nil {
				return err
			}
			if _, err := cl.BindPod(ctx); err != nil {
				return err
			}
			took = append(took, time.Since(began))
			if err := c.Healthy(ctx); err != nil {
				return err
			}
		}
		show(k.label, took)
	}
	return nil
}

// ownElection measures the same for two kube-schedulers with their own leader election, with the
// default times, as kubeadm runs them.
func ownElection(ctx context.Context, c *devcluster.Cluster, repeats int) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if _, err := c.Hactl(ctx, "singleton", "pause", "--yes", "kube-scheduler", "--root", filepath.Join(c.Dir, "m1")); err != nil {
		return err
	}
	var took []time.Duration
	for range min(repeats, 3) {
		d, err := oneElection(ctx, c, cl)
		if err != nil {
			return err
		}
		took = append(took, d)
	}
	show("peer: kube-scheduler's own election", took)
	_, err = c.Hactl(ctx, "singleton", "resume", "kube-scheduler", "--root", filepath.Join(c.Dir, "m1"))
	return err
}

func oneElection(ctx context.Context, c *devcluster.Cluster, cl *devcluster.Client) (time.Duration, error) {
	var procs []*exec.Cmd
	defer func() {
		for _, p := range procs {
			_ = p.Process.Kill()
			_ = p.Wait()
		}
	}()
	for i := range 2 {
		p := exec.CommandContext(ctx, filepath.Join(c.Bin, "kube/kube-scheduler"), "--kubeconfig", filepath.Join(c.Dir, "kubeconfig"),
			"--leader-elect=true", "--secure-port", fmt.Sprint(18259+i), "--bind-address", strings.TrimSuffix(c.Network, ".0")+".100")
		if err := p.Start(); err != nil {
			return 0, err
		}
		procs = append(procs, p)
		if i == 0 { // it leads, and the other one waits
			if _, err := cl.BindPod(ctx); err != nil {
				return 0, err
			}
		}
	}
	// The second one must have seen the lease before the first one dies.
	if err := devcluster.WaitUntil(ctx, "the standby", func() error { return devcluster.Listening(c, 18260) }); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := procs[0].Process.Kill(); err != nil {
		return 0, err
	}
	_, err := cl.BindPod(ctx)
	return time.Since(began), err
}

func show(label string, took []time.Duration) {
	if len(took) == 0 {
		return
	}
	slices.Sort(took)
	fmt.Printf("  %-38s median %8v   min %8v   max %8v   (%d)\n", label, round(took[len(took)/2]), round(took[0]), round(took[len(took)-1]), len(took))
}

func round(d time.Duration) time.Duration {
	if d < time.Second {
		return d.Round(time.Millisecond)
	}
	return d.Round(10 * time.Millisecond)
}

func mean(xs []float64) float64 {
	var s float64
	for _, x := range xs {
		s += x
	}
	return s / float64(len(xs))
}

// gap causes a failure repeatedly while a client reads, and prints the effect.
func gap(ctx context.Context, c *devcluster.Cluster, cl *devcluster.Client, label string, repeats int, fault func(context.Context) error) error {
	var seen []time.Duration
	failed, sent := 0, 0
	for range repeats {
		loadCtx, stop := context.WithCancel(ctx)
		results := make(chan []load.Result, 1)
		go func() {
			results <- load.Run(loadCtx, load.Config{
				TLS: cl.TLS, Every: 20 * time.Millisecond,
				Request: func(ctx context.Context, _ int) (*http.Request, error) {
					return http.NewRequestWithContext(ctx, http.MethodGet, cl.Server+"/api/v1/namespaces/default", nil)
				},
			})
		}()
		pause(ctx, 500*time.Millisecond)
		at := time.Now()
		err := fault(ctx)
		pause(ctx, 4*time.Second)
		stop()
		all := <-results
		if err != nil {
			return err
		}
		seen = append(seen, load.Gap(all, at, at.Add(4*time.Second)))
		failed += len(load.Failed(all))
		sent += len(all)
		if _, err := c.Up(ctx); err != nil { // restarts what is stopped
			return err
		}
	}
	show(label, seen)
	fmt.Printf("  %-38s %d of %d requests failed\n", "", failed, sent)
	return nil
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
