// Command large fills a cluster of hactl dev with nodes and pods, and measures at each size how long the
// scheduler and the controller manager take to fail over, how long a power cut of all masters, a backup, a
// restore, a defragmentation, the restarts of an upgrade and a rotation take, and how much memory each process
// needs. From the two largest sizes it extrapolates to Kubernetes' own limit, and compares that with hactl's
// default time limits. It prints the tables of docs/production.md.
//
//	make bench-large BENCH='-pods 300,600 -repeats 3 -only scheduler,backup'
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

	"github.com/hactl/hactl/test/devcluster"
)

type options struct {
	bin, network, standby string
	masters, repeats      int
	pods                  []int
	only                  []string // empty: all
}

func main() {
	o := options{pods: []int{3000, 30_000, 75_000}}
	flag.StringVar(&o.bin, "bin", "bin", "directory that contains hactl, podmaster and kube/")
	flag.StringVar(&o.network, "network", "127.0.45.0", "loopback /24 for the masters")
	flag.StringVar(&o.standby, "standby", "warm", "kubernetes.schedulerStandby: warm or cold")
	flag.IntVar(&o.masters, "masters", 3, "number of masters")
	flag.IntVar(&o.repeats, "repeats", 20, "repetitions of each failure of the scheduler")
	flag.Func("pods", "the `sizes`, in ascending order; 75 pods share two nodes (default 3000,30000,75000)", func(text string) (err error) {
		o.pods, err = sizes(text)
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
	results, err := run(ctx, o)
	stop()
	report(os.Stdout, results) // also what was measured before an error
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench/large:", err)
		os.Exit(1)
	}
}

func sizes(text string) (all []int, err error) {
	last := 0
	for word := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < last+podsPerTwoNodes || n > largest.pods {
			return nil, fmt.Errorf("want numbers up to %d, each at least %d more than the one before", largest.pods, podsPerTwoNodes)
		}
		all, last = append(all, n), n
	}
	return all, nil
}

// dropIn has room for the nodes' pod ranges, and keeps the nodes ready although they have no kubelets.
const dropIn = `kubernetes: {clusterCIDR: 10.128.0.0/11, schedulerStandby: %s}
singletons:
  - {name: kube-scheduler}
  - {name: kube-controller-manager, extraArgs: {node-monitor-grace-period: 1000h}}
`

func run(ctx context.Context, o options) (results []*result, err error) {
	bin, err := filepath.Abs(o.bin)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "hactl-large-")
	if err != nil {
		return nil, err
	}
	b := &bench{Cluster: devcluster.New(bin, filepath.Join(dir, "c"), o.network), options: o}
	b.Masters, b.DropIn = o.masters, filepath.Join(dir, "drop-in.yaml")
	defer func() { err = errors.Join(err, b.Purge(ctx), os.RemoveAll(dir)) }()
	if err := os.WriteFile(b.DropIn, fmt.Appendf(nil, dropIn, o.standby), 0o600); err != nil {
		return nil, err
	}
	if _, err := b.Up(ctx); err != nil {
		return nil, err
	}
	if b.api, err = b.Client(); err != nil {
		return nil, err
	}
	var have size
	var failed []error
	for i, pods := range o.pods {
		b.result = &result{size: size{nodes: 2 * pods / podsPerTwoNodes, pods: pods}, values: map[string]float64{}}
		if err := b.fill(ctx, have); err != nil {
			return results, errors.Join(append(failed, err)...)
		}
		have, results = b.size, append(results, b.result)
		for _, s := range steps {
			if len(o.only) > 0 && !slices.Contains(o.only, s.name) || s.slow && i < len(o.pods)-2 {
				continue
			}
			if err := b.settle(ctx); err != nil {
				return results, errors.Join(append(failed, err)...)
			}
			if err := s.run(b, ctx); err != nil { // hours of other measurements are still worth having
				err = fmt.Errorf("%s with %d pods: %w", s.name, pods, err)
				fmt.Fprintln(os.Stderr, err)
				failed = append(failed, err)
			}
		}
	}
	return results, errors.Join(failed...)
}
