package apply

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/remotetest"
)

const oneMaster = "masters: [{name: m1, address: 10.0.0.11}], "

func clusterOf(t *testing.T, machines string) *config.Cluster {
	return must.Get(config.Parse("cluster.yaml", []byte("{apiVersion: hactl/v1, kind: Cluster, name: prod, "+machines+"}")))(t)
}

// hostFunc is a remote.Runner.
type hostFunc func(remote.Command) error

func (f hostFunc) Run(_ context.Context, c remote.Command) error { return f(c) }

// answers is a remote.Runner that prints what a function returns for a command.
type answers func(remote.Command) string

func (a answers) Run(_ context.Context, c remote.Command) error {
	if text := a(c); c.Stdout != nil {
		io.WriteString(c.Stdout, text)
	}
	return nil
}

// configOn returns a Config in which all machines of the cluster are the one host.
func configOn(cluster *config.Cluster, host remote.Runner) Config {
	return Config{Desired: plan.Desired{Cluster: cluster}, Parallel: 1, Progress: io.Discard, Host: func(config.Machine) remote.Runner { return host }}
}

// planned returns a run that is about to carry out the stages. Its board prints nothing.
func planned(cfg Config, stages ...plan.Stage) *run {
	r := newRun(&cfg)
	r.board.w, r.board.screen, r.board.verbose, r.plan.Stages = io.Discard, nil, false, stages
	r.fleet.add(cfg.Cluster.Machines())
	r.survey.chooseLead()
	r.result.planned(r.plan)
	return r
}

// takeFrom takes the phases from first to last.
func (r *run) takeFrom(ctx context.Context, first, last string) error {
	all := r.phases()
	index := func(name string) int { return slices.IndexFunc(all, func(p phase) bool { return p.name == name }) }
	return r.take(ctx, all[index(first):index(last)+1])
}

// running returns a run on a cluster that exists, and whose machines need nothing.
func running(cfg Config, verdict status.Verdict) *run {
	r := planned(cfg)
	found := r.survey.found
	r.plan.Kubernetes, found.Machines["m1"], found.Status = "v1.36.9", plan.Facts{Role: plan.Master}, &status.Report{Verdict: verdict}
	return r
}

// fakePrograms returns a machine that is this one, with scripts in place of some programs.
func fakePrograms(t *testing.T, scripts map[string]string) machine {
	dir := remotetest.FakeSSH(t)
	for name, text := range scripts {
		must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text), 0o700))
	}
	s := must.Get(remote.Open(remote.Config{}))(t)
	t.Cleanup(s.Close)
	return machine{s.Host(config.Machine{SSH: config.SSH{Host: "m1"}}), io.Discard}
}
