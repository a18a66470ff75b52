// Command failover causes one failure after the other in a control plane of three systemd hosts, and
// records what clients outside of them notice: a reader, a writer, a watcher, and a pod that waits
// for its node. It does the same to a control plane that is built like in kubeadm's guide, with
// stock etcd, HAProxy, keepalived and the components' own leader elections.
//
// It keeps all results in a file, and adds to those of earlier runs. From them it makes the table and
// the picture in docs/benchmarks.md, and the full table in the README.md beside it. It does not check
// the results.
//
//	make bench-failover BENCH='-only killed -time 50m'
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"sync"
	"syscall"
	"time"
)

type options struct {
	bin, peers, results string

	repeats, total, writes, watches int
	time, patience                  time.Duration
	only, plane                     *regexp.Regexp
	write                           bool
}

func (o options) setting() setting {
	if o.writes == usualWrites {
		return setting{Watches: o.watches}
	}
	return setting{Watches: o.watches, Writes: o.writes}
}

func main() {
	var o options
	flag.IntVar(&o.repeats, "repeats", 50, "how often each failure is repeated")
	flag.IntVar(&o.total, "total", 0, "do not repeat a failure of which the file of results already has so many; 0: no limit")
	flag.DurationVar(&o.time, "time", 0, "begin no other failure after so much time; 0: no limit")
	flag.DurationVar(&o.patience, "patience", time.Minute, "how long to wait for a client that is not served")
	flag.StringVar(&o.bin, "bin", "bin", "folder of hactl, podmaster and kube/")
	flag.StringVar(&o.peers, "peers", "", "folder of stock etcd and etcdctl")
	flag.IntVar(&o.writes, "writes", usualWrites, "writes a second")
	flag.IntVar(&o.watches, "watches", 0, "watches that are open besides, as those of kubelets, and beside hactl a real informer")
	only := flag.String("only", "", "only failures whose name this regular expression matches")
	plane := flag.String("plane", "", "only control planes whose name ("+ours+" or "+theirs+") this regular expression matches")
	flag.StringVar(&o.results, "results", "bench/failover/results.jsonl", "where each repeat is kept; what is there counts, too")
	flag.BoolVar(&o.write, "write", false, "update docs/benchmarks.md, its picture and bench/failover/README.md; with -repeats 0 nothing else happens")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	var errs [2]error
	o.only, errs[0] = regexp.Compile(*only)
	o.plane, errs[1] = regexp.Compile(*plane)
	err := errors.Join(errs[:]...)
	if err == nil && o.repeats > 0 {
		err = run(ctx, o)
	}
	if err := errors.Join(err, report(o)); err != nil {
		fmt.Fprintln(os.Stderr, "bench/failover:", err)
		stop()
		os.Exit(1)
	}
}

// report prints the tables of all results, and writes the documentation if asked to.
func report(o options) error {
	all, err := readSamples(o.results)
	if err != nil || len(all) == 0 {
		return err
	}
	fmt.Printf("\n%s\n%s", wholeTable(all), summaryTable(all))
	if !o.write {
		return nil
	}
	return errors.Join(
		replaceTable("bench/failover/README.md", wholeTable(all)),
		replaceTable("docs/benchmarks.md", summaryTable(all)),
		os.WriteFile("docs/failover.svg", picture(all), 0o644),
	)
}

// run causes each failure in all control planes, and saves what the clients noticed. While one is
// measured, the others rest.
func run(ctx context.Context, o options) (err error) {
	var planes []*plane
	var ends []func() error
	defer func() {
		for _, end := range ends {
			err = errors.Join(err, end())
		}
		for _, p := range planes {
			err = errors.Join(err, p.Down(context.WithoutCancel(ctx)))
		}
	}()
	for _, name := range []string{ours, theirs} {
		if !o.plane.MatchString(name) {
			continue
		}
		p, err := up(ctx, name, o)
		if p != nil {
			planes = append(planes, p)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		defer crowd(ctx, p.client, o.watches)()
		if name == ours && o.watches > 0 {
			end, err := p.informer(ctx)
			if err != nil {
				return fmt.Errorf("informer: %w", err)
			}
			ends = append(ends, end)
		}
	}
	var wg sync.WaitGroup
	var turn sync.Mutex
	errs := make([]error, len(planes))
	for i, p := range planes {
		wg.Go(func() { errs[i] = p.rounds(ctx, o, &turn) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// rounds causes each failure repeatedly. turn is locked by the control plane whose clients run, or which
// is repaired: programs that start need much processor time.
func (p *plane) rounds(ctx context.Context, o options, turn *sync.Mutex) error {
	began := time.Now()
	had, err := readSamples(o.results)
	if err != nil {
		return err
	}
	times := map[string]int{} // by failure
	for _, s := range had {
		if s.Plane == p.name && s.setting == o.setting() {
			times[s.Failure]++
		}
	}
	for i := range o.repeats {
		for _, f := range failures() {
			if o.total > 0 && times[f.name] >= o.total || !o.only.MatchString(f.name) || f.part != "" && p.parts[f.part] == "" {
				continue
			}
			if o.time > 0 && time.Since(began) > o.time {
				return nil
			}
			if err := p.measure(ctx, f, o, turn); err != nil {
				return fmt.Errorf("%s, %s: %w", p.name, f.name, err)
			}
			times[f.name]++
		}
		fmt.Fprintf(os.Stderr, "%s: round %d of %d ends after %v\n", p.name, i+1, o.repeats, time.Since(began).Round(time.Second))
	}
	return nil
}

// rest is the time between a repair and the next failure. API servers use their own etcd member
// again by then, and it has told quiet watches the current revision, as it does every 5 s. Without
// that, these would read longer histories after each failure, which happens to nobody whose masters
// fail less than once in ten seconds. If etcd and the API servers have run on, shortRest is enough.
const (
	rest      = 8 * time.Second
	shortRest = 2 * time.Second
)

// measure causes the failure once, saves what the clients noticed, and repairs everything.
func (p *plane) measure(ctx context.Context, f failure, o options, turn *sync.Mutex) error {
	if f.part == "" {
		if err := p.settle(ctx); err != nil {
			return err
		}
	}
	pause(ctx, time.Until(p.rested))
	turn.Lock()
	var host string // is looked up last: leaders and holders change
	seen, err := func() (seen func() (sample, error), err error) {
		defer turn.Unlock()
		if err := calm(ctx); err != nil {
			return nil, err
		}
		if host, err = f.host(ctx, p); err != nil {
			return nil, err
		}
		return watch(ctx, p.client, o, f.lasts(), func() error { return p.hit(ctx, f.what, host, f.part) })
	}()
	if err != nil {
		return err
	}
	s, err := seen()
	if err != nil {
		return err
	}
	if ctx.Err() != nil { // then the clients were stopped, and not by the failure
		return context.Cause(ctx)
	}
	s.Plane, s.Failure, s.setting = p.name, f.name, o.setting()
	fmt.Fprintf(os.Stderr, "%s, %s on %s: %s\n", p.name, f.name, host, s)
	if p.name == ours && f.planned() && s.Failed > 0 {
		p.tellWhy(ctx, s.Time)
	}
	turn.Lock()
	err = errors.Join(s.keep(o.results), p.repair(ctx, f, host))
	turn.Unlock()
	p.rested = time.Now().Add(rest)
	if f.sparesData() {
		p.rested = time.Now().Add(shortRest)
	}
	return err
}
