// Command lease measures how long a singleton does not run after a failure, with podmaster, with
// `etcdctl lock`, and with client-go's leader election as kube-scheduler uses it (with a real
// kube-scheduler and kube-apiserver). All of them run at the same time, and use the same three
// stock etcd members, which sync their files. The command also measures the resources that each
// needs while nothing happens.
//
//	go build -o /tmp/podmaster ./cmd/podmaster
//	go run ./bench/lease -podmaster /tmp/podmaster -etcd BIN/etcd -etcdctl BIN/etcdctl -kube BIN \
//	  -out bench-lease
//
// `go run ./tools/kubebin --where peers` (or kube) prints where the programs are.
// -list shows the rows and how long each takes; -only and -repeats measure less. With -quick,
// podmaster has quick terms, as hactl sets them for kube-scheduler (docs/podmaster.md).
//
// Most of the time is spent waiting. So several groups of three candidates, each with its own
// key, are measured in parallel, with failures at different times. If the result depends on CPU
// time (the planned hand-over), the contestants take turns instead. All groups share etcd's
// leader, so each loss of it affects all of them.
//
// The program that the candidates run is this one, which writes a line every 2 ms. In addition to
// the table, -out contains an HDR percentile file for each of its lines. Everything shares one
// machine, so only the orders of magnitude are meaningful.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/units/process"
)

type options struct {
	podmaster, etcd, etcdctl string
	kube                     string // folder that contains kube-apiserver and kube-scheduler; empty: do not measure them
	quick                    bool
	repeats                  int
	only                     []string
	out                      string
	list                     bool
}

func main() {
	if len(os.Args) == 3 && os.Args[1] == workArg {
		exit(work(os.Args[2]))
	}
	var o options
	var only string
	flag.StringVar(&o.podmaster, "podmaster", "podmaster", "path of podmaster")
	flag.StringVar(&o.etcd, "etcd", "etcd", "path of etcd")
	flag.StringVar(&o.etcdctl, "etcdctl", "etcdctl", "path of etcdctl")
	flag.StringVar(&o.kube, "kube", "", "folder that contains kube-apiserver and kube-scheduler; empty: do not measure them")
	flag.BoolVar(&o.quick, "quick", false, "podmaster has quick terms, and each event waits for one")
	flag.IntVar(&o.repeats, "repeats", 50, "number of repetitions of each row, for each contestant")
	flag.StringVar(&only, "only", "", "names of rows, or their beginnings, separated by commas; empty: all")
	flag.StringVar(&o.out, "out", "bench-lease", "folder for the HDR files and the table")
	flag.BoolVar(&o.list, "list", false, "only list the rows and how long they take")
	flag.Parse()
	if only != "" {
		o.only = strings.Split(only, ",")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	exit(run(ctx, o))
}

func exit(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench/lease:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// chosen returns the rows selected by -only.
func (o options) chosen() []row {
	var rows []row
	for _, r := range allRows() {
		named := func(only string) bool { return strings.HasPrefix(r.name, only) }
		if len(o.only) == 0 || slices.ContainsFunc(o.only, named) {
			rows = append(rows, r)
		}
	}
	return rows
}

func run(ctx context.Context, o options) error {
	rows := o.chosen()
	if len(rows) == 0 {
		return errors.New("no such row; -list shows all")
	}
	p := newProgress(o, rows)
	if o.list {
		p.list(os.Stdout)
		return nil
	}
	if o.repeats < 1 {
		return fmt.Errorf("-repeats %d: want at least 1", o.repeats)
	}
	if err := process.BecomeSubreaper(); err != nil {
		return err
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "bench-lease-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s := &scene{o: o, dir: dir, progress: p}
	defer s.end()
	if err := s.startEtcd(ctx); err != nil {
		return err
	}
	t, err := newTable(o)
	if err != nil {
		return err
	}
	var failed error
	for _, r := range rows {
		p.begin(r)
		began := time.Now()
		err := s.measure(ctx, r, t)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil { // continue with the other rows
			err = fmt.Errorf("%s: %w", r.name, err)
			p.say("FAILED: %v", err)
			failed = errors.Join(failed, err)
			continue
		}
		p.done(r, time.Since(began))
	}
	return errors.Join(failed, t.finish())
}

// measure runs one row, and stops everything that it started.
func (s *scene) measure(ctx context.Context, r row, t *table) error {
	if r.kube && s.kube == nil && s.o.kube != "" {
		s.progress.say("starting kube-apiserver and %d kube-schedulers", kubeGroups*3)
		k, err := s.startKube(ctx)
		s.kube = k
		if err != nil {
			return err
		}
	}
	defer s.stopGroups()
	return r.run(ctx, s, t)
}
