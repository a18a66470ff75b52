// Command large fills a cluster of hactl dev with nodes and pods, and measures failover, maintenance and memory at
// each size. From two sizes it extrapolates to Kubernetes' own limit, and compares that with hactl's
// default time limits. README.md has the method.
//
//	make bench-large
//	make bench-large BENCH='-results /tmp/try.jsonl -pods 300,600 -repeats 3 -only kill,backup'
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/devcluster"
)

type options struct {
	bin, network, standby, results string
	repeats, silences              int
	sizes                          []size
	only                           []string // empty: all
	write                          bool
}

func main() {
	o := options{sizes: []size{sizeOf(3000), sizeOf(30_000), sizeOf(75_000)}}
	flag.StringVar(&o.bin, "bin", "bin", "directory that contains hactl, podmaster and kube/")
	flag.StringVar(&o.network, "network", "127.0.45.0", "loopback /24 for the masters")
	flag.StringVar(&o.standby, "standby", config.StandbyWarm, "kubernetes.schedulerStandby: warm or cold")
	flag.StringVar(&o.results, "results", "bench/large/results.jsonl", "`file` to append to; what it has is not measured again")
	flag.BoolVar(&o.write, "write", false, "replace the tables in "+sizingPage+" and "+limitsPage)
	flag.IntVar(&o.repeats, "repeats", 20, "repetitions of each failure of the scheduler")
	flag.IntVar(&o.silences, "silences", 0, "fewer repetitions for the step silence, which is slow (default: as -repeats)")
	flag.Func("pods", "the `sizes`, in ascending order; 75 pods share two nodes (default 3000,30000,75000)", func(text string) (err error) {
		o.sizes, err = parseSizes(text)
		return err
	})
	flag.Func("only", "measure only these `steps`: "+strings.Join(stepNames(), ","), func(text string) error {
		o.only = strings.Split(text, ",")
		if slices.ContainsFunc(o.only, func(name string) bool { return !slices.Contains(stepNames(), name) }) {
			return errors.New("want some of " + strings.Join(stepNames(), ","))
		}
		return nil
	})
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	r, err := openResults(o.results, o.standby)
	if err == nil {
		err = measure(ctx, o, r)
		err = errors.Join(err, report(o, r)) // also what was measured before an error
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench/large:", err)
		os.Exit(1)
	}
}

func parseSizes(text string) (all []size, err error) {
	last := 0
	for word := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < last+podsPerTwoNodes || n > largest.pods {
			return nil, fmt.Errorf("want numbers up to %d, each at least %d more than the one before", largest.pods, podsPerTwoNodes)
		}
		all, last = append(all, sizeOf(n)), n
	}
	return all, nil
}

// task is a step at one size.
type task struct {
	size
	step
}

// missing returns what is still to be measured, in order. Steps that are repeated take turns, so that
// the pause that one needs also serves the other.
func missing(o options, r *results) (tasks []task) {
	for i, size := range o.sizes {
		lacking := func(s step) int {
			if (len(o.only) > 0 && !slices.Contains(o.only, s.name)) || !s.at(i, len(o.sizes)) {
				return 0
			}
			want := 1
			if s.repeated {
				want = o.repeats
			}
			if s.last == schedulerPowerCut && o.silences > 0 {
				want = min(want, o.silences)
			}
			return want - len(r.values(size, s.last))
		}
		for round := range max(1, o.repeats) {
			for _, s := range steps {
				if round < lacking(s) {
					tasks = append(tasks, task{size, s})
				}
			}
		}
	}
	return tasks
}

// dropIn has room for the nodes' pod ranges, keeps the nodes ready although they have no kubelets, keeps the
// watchdog from taking the repeats for a crash loop, and starts no test restore beside them.
const dropIn = `kubernetes: {clusterCIDR: 10.128.0.0/11, schedulerStandby: %s}
watchdog: {budget: 50}
etcd: {backup: {rehearse: never}}
singletons:
  - {name: kube-scheduler}
  - {name: kube-controller-manager, extraArgs: {node-monitor-grace-period: 1000h}}
`

// measure does the missing tasks on a new cluster, whose directory it keeps after an error.
func measure(ctx context.Context, o options, r *results) (err error) {
	tasks := missing(o, r)
	if len(tasks) == 0 {
		fmt.Fprintln(os.Stderr, "nothing is missing; to measure again, delete", o.results)
		return nil
	}
	bin, err := filepath.Abs(o.bin)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "hactl-large-")
	if err != nil {
		return err
	}
	b := &bench{Cluster: devcluster.New(bin, filepath.Join(dir, "c"), o.network), results: r}
	b.Masters, b.DropIn = len(masters), filepath.Join(dir, "drop-in.yaml")
	defer func() {
		b.disconnect()
		killed := b.killAll(context.WithoutCancel(ctx))
		switch {
		case ctx.Err() != nil:
			err = errors.Join(errors.New("interrupted; the same command continues"), killed, os.RemoveAll(dir))
		case err != nil:
			err = errors.Join(fmt.Errorf("%w\nthe logs are in %s; the same command continues", err, dir), killed)
		default:
			err = errors.Join(killed, os.RemoveAll(dir))
		}
	}()
	if err := os.WriteFile(b.DropIn, fmt.Appendf(nil, dropIn, o.standby), 0o600); err != nil {
		return err
	}
	if _, err := b.Up(ctx); err != nil {
		return err
	}
	if err := b.connect(); err != nil {
		return err
	}
	return b.do(ctx, tasks)
}

// do goes on after a step that fails, if the cluster recovers.
func (b *bench) do(ctx context.Context, tasks []task) (failed error) {
	for _, t := range tasks {
		err := b.grow(ctx, t.size)
		if err == nil {
			err = b.settle(ctx)
		}
		if err != nil {
			return errors.Join(failed, fmt.Errorf("before %s with %d pods: %w", t.name, t.pods, err))
		}
		if t.last == allPowerCut { // grow has measured it
			continue
		}
		if err := t.run(b, ctx); err != nil {
			err = fmt.Errorf("%s with %d pods: %w", t.name, t.pods, err)
			fmt.Fprintln(os.Stderr, err)
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// grow fills the cluster unless it has the size. Then it starts new processes, which have not seen that flood.
func (b *bench) grow(ctx context.Context, to size) error {
	if b.size == to {
		return nil
	}
	if err := b.fill(ctx, to); err != nil {
		return err
	}
	return b.power(ctx)
}
