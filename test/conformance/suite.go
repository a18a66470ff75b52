package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/whole"
)

// Where the suite's files are on its host.
const (
	home       = "/var/lib/conformance"
	program    = home + "/e2e.test"
	kubeconfig = home + "/kubeconfig"
)

// batchSize is the most specs for one process. Starting one costs seconds, and an interruption loses the
// verdicts of those that run.
const batchSize = 8

// suite is e2e.test on a worker, where it reaches the API through that worker's balancer.
type suite struct {
	cluster  *whole.Cluster
	host     *hosts.Host
	record   *record
	hactl    string
	parallel int
}

// install puts the suite on the first worker, and its images into the registry.
func install(ctx context.Context, c *whole.Cluster, e2e string, rec *record, parallel int) (*suite, error) {
	all, err := testImages()
	if err != nil {
		return nil, err
	}
	if err := c.Registry.Push(ctx, all...); err != nil {
		return nil, err
	}
	out, err := c.Hactl(ctx, c.Masters[0], "version", "-o", "json")
	if err != nil {
		return nil, err
	}
	var version struct{ Commit string }
	if err := json.Unmarshal([]byte(out), &version); err != nil {
		return nil, err
	}
	text, err := c.Kubeconfig(ctx, c.Masters[0])
	if err != nil {
		return nil, err
	}
	admin, err := pki.ParseKubeconfig(text)
	if err != nil {
		return nil, err
	}
	admin.Server = "https://127.0.0.1:6443"
	if text, err = admin.Marshal(); err != nil {
		return nil, err
	}
	h, err := c.Named(c.Workers[0])
	if err != nil {
		return nil, err
	}
	s := &suite{cluster: c, host: h, record: rec, hactl: fmt.Sprintf("%.8s", version.Commit), parallel: parallel}
	return s, errors.Join(h.WriteFile(ctx, kubeconfig, text, 0o600), h.CopyTo(ctx, e2e, program))
}

// run runs the specs of a round: first those that can share the cluster, then the others.
func (s *suite) run(ctx context.Context, r round, specs []spec) error {
	if err := s.cluster.Await(ctx); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	running, end := context.WithCancel(ctx)
	if r.powerCuts {
		g.Go(func() error { return s.cutPower(ctx, running) })
	}
	g.Go(func() error {
		defer end()
		var done atomic.Int64
		for _, serial := range []bool{false, true} {
			g, ctx := errgroup.WithContext(ctx)
			at := s.parallel
			if serial {
				at = 1
			}
			g.SetLimit(at)
			for _, batch := range batches(slices.DeleteFunc(slices.Clone(specs), func(s spec) bool { return s.serial() != serial }), at) {
				g.Go(func() error {
					err := s.runBatch(ctx, r, batch)
					if err == nil {
						fmt.Fprintf(os.Stderr, "%s: %d of %d specs\n", r.name, done.Add(int64(len(batch))), len(specs))
					}
					return err
				})
			}
			if err := g.Wait(); err != nil {
				return err
			}
		}
		return nil
	})
	return g.Wait()
}

// batches deals specs out like cards, since slow ones have similar names, to at least `at` batches if
// there are enough.
func batches(specs []spec, at int) [][]spec {
	all := make([][]spec, max(min(at, len(specs)), (len(specs)+batchSize-1)/batchSize))
	for i, s := range specs {
		all[i%len(all)] = append(all[i%len(all)], s)
	}
	return all
}

// runBatch runs specs in one process, and records their verdicts.
func (s *suite) runBatch(ctx context.Context, r round, specs []spec) error {
	report := home + "/" + rand.Text() + ".json"
	out, failed := s.host.Exec(ctx, program, "-provider=skeleton", "-kubeconfig="+kubeconfig, "-kubectl-path="+hostcluster.Kubectl,
		"-disable-log-dump", "-ginkgo.no-color", "-ginkgo.silence-skips", "-ginkgo.timeout=1h", "-ginkgo.json-report="+report, focus(specs))
	data, err := s.host.Exec(ctx, "sh", "-c", `cat "$1" && rm "$1"`, "take", report)
	if err != nil {
		return errors.Join(failed, err)
	}
	outcomes, err := parseReport([]byte(data))
	if err != nil {
		return err
	}
	for _, spec := range specs {
		v, output := verdict{Hactl: s.hactl, Failure: "the suite did not run it"}, out
		if i := slices.IndexFunc(outcomes, func(o outcome) bool { return o.isSpec() && o.name() == spec.Name }); i >= 0 {
			v.Failure, output = outcomes[i].failure(), outcomes[i].CapturedGinkgoWriterOutput
		}
		if v.Failure != "" {
			fmt.Fprintf(os.Stderr, "%s: FAILED %s: %.300s\n", r.name, spec.Name, cell(v.Failure))
		}
		if err := s.record.add(r, spec, v, output); err != nil {
			return err
		}
	}
	return nil
}

// failure returns "" if the spec has passed. One that skips itself has not.
func (o outcome) failure() string {
	if o.State == "passed" {
		return ""
	}
	return o.State + ": " + o.Failure.Message
}

// cutPower turns one master after the other off for half a minute, one each minute, until running ends.
// It never takes a second master before etcd has all members again.
func (s *suite) cutPower(ctx, running context.Context) error {
	c := s.cluster
	for i := 0; running.Err() == nil; i++ {
		next, master := time.Now().Add(time.Minute), c.Masters[i%len(c.Masters)]
		fmt.Fprintf(os.Stderr, "%s: %s loses power at %s\n", powerCuts.name, master, time.Now().Format(time.TimeOnly))
		if err := c.PowerOff(ctx, master); err != nil {
			return err
		}
		sleep.For(running, 30*time.Second)
		if err := s.bringBack(ctx, master); err != nil {
			return err
		}
		sleep.For(running, time.Until(next))
	}
	return nil
}

// bringBack turns a master on, and waits until its own API server is ready, which needs its etcd member.
// That takes over a minute while a spec starts a hundred pods on the same kernel.
func (s *suite) bringBack(ctx context.Context, master string) error {
	ctx, cancel := context.WithTimeout(ctx, whole.Patience)
	defer cancel()
	h, err := s.cluster.Named(master)
	if err != nil {
		return err
	}
	if err := h.PowerOn(ctx); err != nil {
		return err
	}
	for {
		_, err := h.Exec(ctx, hostcluster.Kubectl, "--kubeconfig=/etc/kubernetes/admin.conf",
			fmt.Sprintf("--server=https://%s:6444", h.Address()), "get", "--raw=/readyz")
		if err == nil {
			return nil
		}
		if !sleep.For(ctx, 2*time.Second) {
			return fmt.Errorf("%s did not come back: %w", master, err)
		}
	}
}
