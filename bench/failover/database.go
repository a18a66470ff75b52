package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/test/postgres"
	"github.com/hactl/hactl/test/whole"
)

const (
	// databasePatience is how long commits are waited for.
	databasePatience = 150 * time.Second
	// databaseRest lets the instances close the operator's idle connections, as in a cluster that has run for a while.
	databaseRest = 22 * time.Second
	exampleDir   = "/root/postgres"
)

// The instances run on the masters, and the operator on the worker.
const (
	onMasters = `affinity: {nodeSelector: {node-role.kubernetes.io/control-plane: ""}, `
	onWorker  = "      - {op: add, path: /spec/template/spec/nodeSelector, value: {kubernetes.io/hostname: " + worker + "}}\n"
)

// losePrimary cuts the power of the primary's machine, and returns what the database's client and the web application's notice.
func (p *appPlane) losePrimary(ctx context.Context, f failure) (samples, error) {
	if p.database == nil {
		if err := p.deployDatabase(ctx); err != nil {
			return nil, fmt.Errorf("%w\n%s", err, p.Logs(ctx, "db", "cnpg-system"))
		}
	}
	running, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() { p.database.Run(running) })
	host, err := p.Kubectl(ctx, postgres.PrimaryNode...)
	if err != nil {
		return nil, err
	}
	p.rested = time.Now().Add(databaseRest)
	web, err := p.visitDuring(ctx, f, host)
	if err == nil {
		err = p.resumed(ctx, web.Time)
	}
	if err != nil {
		return nil, err
	}
	paused, _ := p.database.Pause(web.Time)
	lost, _, err := p.database.Lost(ctx)
	if err != nil {
		return nil, err
	}
	s := sample{Failure: primaryLost, Host: host, Time: web.Time}
	s.App.Commits, s.App.LostRows = figure{Value: paused.Seconds()}, figure{Value: float64(lost - p.lostRows)}
	p.lostRows = lost
	if f.name == primaryLostDefaults {
		s.Failure = f.name
		return samples{s}, nil
	}
	return samples{web, s}, nil
}

func (p *appPlane) resumed(ctx context.Context, since time.Time) error {
	return waitWithin(ctx, databasePatience, "commits", func() error {
		_, err := p.database.Pause(since)
		return err
	})
}

// deployDatabase installs the operator and the database with kubectl, which all stacks have.
func (p *appPlane) deployDatabase(ctx context.Context) error {
	files, err := postgres.Files(ctx)
	if err != nil {
		return err
	}
	files["kustomization.yaml"] += onWorker
	database := strings.Replace(postgres.WithShortLease(files["database.yaml"]), "affinity: {", onMasters, 1)
	if p.workload == defaultTimers {
		database = postgres.WithDefaultTimers(database)
	}
	for name, text := range files {
		if err := p.Write(ctx, p.Masters[0], exampleDir+"/"+name, text, 0o644); err != nil {
			return err
		}
	}
	for _, args := range [][]string{
		{"apply", "--server-side", "--kustomize", exampleDir},
		{"-n", "cnpg-system", "rollout", "status", "deployment/cnpg-controller-manager", "--timeout=5m"},
	} {
		if _, err := p.Kubectl(ctx, args...); err != nil {
			return err
		}
	}
	manifest := "---\n{apiVersion: v1, kind: Namespace, metadata: {name: db}}\n---\n" + postgres.Door + "---\n" + database
	if err := waitFor(ctx, "the operator's webhook", func() error { return p.Apply(ctx, manifest, "-n", "db") }); err != nil {
		return err
	}
	if err := p.healthy(ctx); err != nil {
		return err
	}
	password, err := p.Kubectl(ctx, postgres.Password...)
	if err != nil {
		return err
	}
	door := p.Hosts()[slices.Index(p.Names(), worker)].Address()
	p.database = &postgres.Client{Dial: p.DialContext, Nodes: []netip.Addr{door}, Password: password}
	return nil
}

func (p *appPlane) healthy(ctx context.Context) error {
	return waitWithin(ctx, 2*whole.Patience, "the database", func() error {
		state, err := p.Kubectl(ctx, postgres.State...)
		if err == nil && state != postgres.Healthy {
			pause(ctx, 2*time.Second) // kubectl is dear
			err = errors.New(state)
		}
		return err
	})
}
