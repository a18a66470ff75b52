// Command failover causes one failure after the other in a cluster of systemd hosts, and records what
// three kinds of client notice: one on a node, one in a pod, and a person at the virtual address. It
// does so with hactl, with a stock control plane as in kubeadm's guide, and with a tuned one. In further
// clusters of each, it records what the machines use at rest, and what a database and a web application
// notice when a node is lost or busy.
//
// A run that is stopped goes on where it was. A complete one replaces the tables in docs/benchmarks.md
// and in bench/records/failover.md. The README.md beside this file has the method.
//
//	make bench-failover BENCH='-smoke -stack tuned'
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/bench/internal/page"
)

const (
	recorded   = "bench/failover/results.jsonl" // the samples behind the documentation
	recordPage = "bench/records/failover.md"    // all their tables
)

type options struct {
	setting
	stacks   []string
	failures []failure
	skipped  []failure
	repeats  int
	tries    int // how often one failure, or the start, may go wrong in a stack

	peers, results, journals, commit string
	time, settleFor, window          time.Duration
	write, smoke, again              bool

	workload workload
}

func main() {
	o := options{stacks: stacks(), failures: append(appFailures(), usualFailures()...), tries: 3}
	flag.IntVar(&o.repeats, "repeats", usualRepeats, "how many rounds of the failures each stack is to have")
	flag.DurationVar(&o.time, "time", 150*time.Minute, "stop before so much time has passed")
	flag.DurationVar(&o.Patience, "patience", usual().Patience, "how long to wait for a client that is not served")
	flag.IntVar(&o.Rate, "rate", usual().Rate, "reads a second of each client, and as many writes")
	flag.IntVar(&o.Watches, "watches", 0, "idle watches that are open besides, as those of kubelets")
	flag.DurationVar(&o.Pressure, "pressure", 0, "how long the nodes are under pressure, instead of "+usualPressure.String())
	flag.DurationVar(&o.settleFor, "settle", 45*time.Second, "how long a cluster settles before it is measured at rest")
	flag.DurationVar(&o.window, "window", 12*time.Second, "the length of each of the five measurements at rest")
	flag.StringVar(&o.peers, "peers", "", "directory of stock etcd and etcdctl")
	flag.StringVar(&o.results, "results", "bin/failover.jsonl", "where each result is kept; what is there counts, too")
	flag.StringVar(&o.journals, "journals", "bin/failover-journals", "directory for the hosts' journals")
	flag.BoolVar(&o.again, "again", false, "delete the results of these stacks first")
	flag.BoolVar(&o.smoke, "smoke", false, "cause each failure once, and keep nothing")
	flag.BoolVar(&o.write, "write", false, "if the run is complete, update the documentation and move the results to "+recorded)
	flag.Func("stack", "only these, with commas: "+strings.Join(stacks(), ","), o.chooseStacks)
	flag.Func("only", "the failures in whose name this regular expression matches whole words, also those that are not in the usual run", chooseFailures(&o.failures))
	flag.Func("skip", "leave out the failures that match in the same way; a run is complete without them", chooseFailures(&o.skipped))
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench/failover:", err)
		os.Exit(1)
	}
}

func (o *options) chooseStacks(list string) error {
	o.stacks = strings.Split(list, ",")
	for _, name := range o.stacks {
		if !slices.Contains(stacks(), name) {
			return fmt.Errorf("there is no stack %q", name)
		}
	}
	return nil
}

func chooseFailures(chosen *[]failure) func(string) error {
	return func(pattern string) (err error) {
		*chosen, err = matching(pattern)
		return err
	}
}

func (o *options) withoutSkipped(all []failure) []failure {
	return slices.DeleteFunc(slices.Clone(all), func(f failure) bool { return slices.Contains(o.skipped, f) })
}

func run(ctx context.Context, o options) error {
	if o.Rate < 1 || o.Rate > 1000 {
		return errors.New("-rate must be from 1 to 1000")
	}
	if o.smoke {
		dir, err := os.MkdirTemp("", "failover")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		o.repeats, o.tries, o.write, o.results = 1, 1, false, filepath.Join(dir, "results")
	}
	if o.again {
		if err := forget(o.results, o.stacks); err != nil {
			return err
		}
	}
	commit, _ := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty", "--exclude=*").Output() // empty outside of a clone
	o.commit = strings.TrimSpace(string(commit))
	return errors.Join(measure(ctx, o), report(os.Stdout, o))
}

// ending is the time that is kept for the last incident, and for shutting its lab down.
const ending = time.Minute

// measure brings up one cluster after the other, and causes the failures that have too few results.
func measure(ctx context.Context, o options) error {
	end := time.Now().Add(o.time - ending)
	had, err := readSamples(o.results, o.setting)
	if err != nil {
		return err
	}
	if len(had) > 0 {
		fmt.Fprintf(os.Stderr, "going on from %d results of %s in %s; -again deletes them\n", len(had), commitsOf(had), o.results)
	}
	var errs []error
	// In this order, the figures that are compared are measured soon after each other.
	for _, workloads := range [][]workload{{applications, onlyAddons}, {noWorkload, defaultTimers}} {
		for _, name := range o.stacks {
			for _, w := range workloads {
				r := rounds{options: o, stack: name, end: end, log: os.Stderr}
				r.workload, r.failures = w, slices.DeleteFunc(o.withoutSkipped(o.failures), func(f failure) bool { return f.workload(name) != w })
				r.start = func(ctx context.Context) (cluster, error) { return up(ctx, name, r.options) }
				if err := r.run(ctx); err != nil {
					errs = append(errs, fmt.Errorf("%s: %w", name, err))
				}
			}
		}
	}
	if len(errs) > 0 && !o.smoke {
		errs = append(errs, errors.New("the same command, without -again, goes on from here"))
	}
	return errors.Join(errs...)
}

// report prints the tables, and writes the documentation if the results are fit for it.
func report(w io.Writer, o options) error {
	all, err := readSamples(o.results, o.setting)
	if err != nil || len(all) == 0 {
		return err
	}
	fmt.Fprint(w, "\n", record(all))
	if err := all.controlHolds(); err != nil || !o.write {
		return err
	}
	if o.Watches > 0 || o.Pressure != 0 || !all.complete(o.withoutSkipped(usualFailures()), o.repeats) {
		fmt.Fprintf(os.Stderr, "the documentation stays as it is: it takes a complete run of at least %d rounds, without -watches and -pressure\n", fewestRepeats)
		return nil
	}
	if err := errors.Join(
		os.WriteFile(recordPage, []byte(record(all)), 0o644),
		replaceTable("docs/benchmarks.md", summary(all)+caption),
		page.ReplaceTable("docs/benchmarks.md", restBegins, restTable(all, false)),
		os.WriteFile("docs/failover.svg", picture(all), 0o644),
	); err != nil {
		return err
	}
	return os.Rename(o.results, recorded)
}
