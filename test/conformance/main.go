// Command conformance runs Kubernetes' conformance suite on a cluster that hactl installs in the lab:
// three masters that are not nodes, and two workers. Then it runs the suite's network, DNS and API
// machinery specs again, while a master loses power every minute.
//
// It keeps every verdict, and when it is started again, it runs only the specs that have not passed. It
// ends with a table, and with exit code 0 if every selected spec that can run here has passed. See README.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"

	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/whole"
)

type options struct {
	results, only, round, lab string
	parallel                  int
	again                     bool
}

func main() {
	var o options
	flag.StringVar(&o.results, "results", "bin/conformance", "`DIR` for the verdicts, the logs of failed specs, and table.md")
	flag.StringVar(&o.only, "run", "", "only the specs whose names match `REGEXP`")
	flag.StringVar(&o.round, "round", "", "only this `ROUND`: "+calm.name+" or "+powerCuts.name)
	flag.StringVar(&o.lab, "lab", "", "use the cluster in the running lab `NAME`, and leave it running")
	flag.IntVar(&o.parallel, "parallel", 10, "specs that run at the same time")
	flag.BoolVar(&o.again, "again", false, "also run the specs that have passed")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "conformance:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	only, err := regexp.Compile(o.only)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	rounds := slices.DeleteFunc([]round{calm, powerCuts}, func(r round) bool { return o.round != "" && o.round != r.name })
	if len(rounds) == 0 || o.parallel < 1 {
		return fmt.Errorf("-round must be %s or %s, and -parallel at least 1", calm.name, powerCuts.name)
	}
	dir, version, err := programs.Find(ctx, programs.Conformance)
	if err != nil {
		return err
	}
	program := filepath.Join(dir, "e2e.test")
	specs, err := list(ctx, program)
	if err != nil {
		return err
	}
	rec, err := openRecord(o.results)
	if err != nil {
		return err
	}
	selected := slices.DeleteFunc(slices.Clone(specs), func(s spec) bool { return !only.MatchString(s.Name) })
	if len(selected) == 0 {
		return fmt.Errorf("-run: no spec matches %s", only)
	}
	if due := rec.due(rounds, selected, o.again); len(due) > 0 {
		err = inCluster(ctx, o.lab, func(c *whole.Cluster) error {
			s, err := install(ctx, c, program, rec, o.parallel)
			for _, r := range rounds {
				if err == nil && len(due[r.name]) > 0 {
					err = s.run(ctx, r, due[r.name])
				}
			}
			return err
		})
	}
	text := table(version, specs, rec)
	fmt.Print(text)
	if len(rec.due(rounds, selected, false)) > 0 {
		err = errors.Join(err, errors.New("some specs have not passed; the same command runs them"))
	}
	return errors.Join(err, os.WriteFile(filepath.Join(o.results, "table.md"), []byte(text), 0o644))
}

// inCluster calls f with the cluster in the named lab, or with a new one.
func inCluster(ctx context.Context, lab string, f func(*whole.Cluster) error) error {
	if lab != "" {
		c, err := whole.Open(lab)
		if err != nil {
			return err
		}
		return f(c)
	}
	c, err := whole.Up(ctx, whole.Options{Workers: 2, MastersAsNodes: "none"})
	if err != nil {
		return err
	}
	return errors.Join(f(c), c.Down(context.WithoutCancel(ctx)))
}
