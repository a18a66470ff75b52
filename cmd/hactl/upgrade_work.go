package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/rollout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units/systemd"
)

// healthyWithin is how long the cluster may take to recover from the previous master's upgrade.
const healthyWithin = 2 * time.Minute

// upgradeWork does this master's part while it is its turn.
func upgradeWork(c *cli.Context, e *env) error {
	return withUpgrade(c, e, func(ctx context.Context, t upgradeTool) error {
		unlock, err := rollout.Alone(ctx, t.layout.State(), func(why string) { fmt.Fprintln(e.stderr, "waiting:", why) })
		if err != nil {
			return err
		}
		defer unlock()
		self, err := bootstrap.WhoAmI(t.cluster, c.String("name"))
		if err != nil {
			return err
		}
		units, err := systemd.NewInstaller("", nil)
		if err != nil {
			return err
		}
		defer units.Close()
		w := upgradeWorker{t, self, units, bootstrap.ReadSpare(t.layout) != nil}
		others := map[string]func(context.Context, string) (io.ReadCloser, error){}
		for _, m := range t.cluster.Masters {
			if m.Name != self.Name {
				others[m.Name] = api.Opener(t.layout, t.cluster, m)
			}
		}
		r, err := t.Read(ctx)
		if errors.Is(err, upgrade.ErrNone) {
			return nil
		}
		if err != nil {
			return err
		}
		host := rollout.Host{
			Name: self.Name, Store: t.Store, Program: r.Program, Healthy: w.healthy,
			Say: w.say, Record: func(ev event.Event) { w.record(ev) }, Journaled: killAt(e),
		}
		if r.Program == upgrade.ProgramHactl {
			host.Work, err = w.hactlWork(others)
		} else {
			host.Work, err = w.kubernetesWork(others)
		}
		if err != nil {
			return err
		}
		return host.Run(ctx)
	})
}

// kubernetesWork is how this master upgrades Kubernetes' programs.
func (w upgradeWorker) kubernetesWork(others map[string]func(context.Context, string) (io.ReadCloser, error)) (rollout.Work, error) {
	dir := w.cluster.Kubernetes.BinDir
	store, err := programStore(w.env, dir)
	return rollout.Kubernetes{
		Dir: dir, Fetch: rollout.Library{Dir: dir, Store: store, Others: others}.Gather, Ask: w.ask,
		SetVersion: func(version string) error {
			journaled := killAt(w.env)
			journaled("version", bootstrap.Begun)
			defer journaled("version", bootstrap.Done)
			return config.SetKubernetesVersion(w.layout, version)
		},
		Restart: w.restart, Prove: w.prove,
	}, err
}

// upgradeWorker is the master that is being upgraded.
type upgradeWorker struct {
	upgradeTool
	self  config.Master
	units *systemd.Manager
	spare bool // it runs none of the programs yet
}

func (w upgradeWorker) say(format string, args ...any) {
	fmt.Fprintln(w.env.stderr, plain.Text(fmt.Sprintf(format, args...)))
}

func (w upgradeWorker) record(ev event.Event) {
	ev.Master, ev.Time = w.self.Name, time.Now().UTC()
	if err := event.Append(w.layout.EventsFile(), ev); err != nil {
		fmt.Fprintln(w.env.stderr, "an event is lost:", err)
	}
}

// ask checks this master's flags with the programs in dir.
func (w upgradeWorker) ask(ctx context.Context, version, dir string) error {
	future := *w.cluster
	future.Kubernetes.Version, future.Kubernetes.BinDir = version, dir
	refusals, err := kube.Ask(ctx, &future, w.self.Name)
	errs := []error{err}
	for _, r := range refusals {
		errs = append(errs, fmt.Errorf("%s %s does not start with this configuration: %s", r.Program, version, r.Why))
	}
	return errors.Join(errs...)
}

// healthy waits until the cluster has everything that the part needs, and for up to a minute until
// this machine is not overloaded.
func (w upgradeWorker) healthy(ctx context.Context, r upgrade.Record, part upgrade.Part) error {
	ctx, cancel := context.WithTimeout(ctx, healthyWithin)
	defer cancel()
	for began, said := time.Now(), false; ; {
		report, err := api.ClusterReport(ctx, w.cluster, w.layout)
		if err != nil {
			return err
		}
		obstacles := rollout.Obstacles(report, r, w.self.Name, part)
		if err := w.occupied(); err != nil {
			obstacles = append(obstacles, err.Error())
		}
		busy := pressure.Postpone(ctx, began)
		if len(obstacles) == 0 && busy == nil {
			return nil
		}
		if busy != nil && !said {
			said = true
			w.say("%s: waits until this machine is less busy, or a minute has passed: %v", w.self.Name, busy)
		}
		if pauseFor(ctx, time.Second) != nil {
			return errors.New(strings.Join(obstacles, "; "))
		}
	}
}

// occupied returns an error while a user's command changes this machine.
func (w upgradeWorker) occupied() error {
	unlock, err := etcdcluster.LockCommands(w.layout.State())
	if err == nil {
		unlock()
	}
	return err
}

// restart restarts the units of a part, in this master's turn.
func (w upgradeWorker) restart(ctx context.Context, r upgrade.Record, part upgrade.Part) error {
	journaled := func(step, state string) { killAt(w.env)(string(part)+"/"+step, state) }
	journaled("restart", bootstrap.Begun)
	if w.spare {
		return nil
	}
	report, err := api.ClusterReport(ctx, w.cluster, w.layout)
	if err != nil {
		return err
	}
	units := []string{systemd.FileName(master.APIServer)}
	if part == upgrade.Controllers {
		units = nil
		for _, name := range []string{config.KubeControllerManager, config.KubeScheduler} {
			if slices.ContainsFunc(w.cluster.Singletons, func(s config.Singleton) bool { return s.Name == name }) {
				units = append(units, systemd.FileName(master.Podmaster+name))
			}
		}
	}
	if part == upgrade.Controllers && slices.Contains(r.Broken(rollout.Down(report)), w.self.Name) {
		for _, unit := range units { // no waiting: this master serves again only after the next part
			if err := w.units.Restart(ctx, unit, false); err != nil {
				return err
			}
		}
		return nil
	}
	self, err := hactlProgram()
	if err != nil {
		return err
	}
	return bootstrap.Restart(ctx, bootstrap.Config{
		Hactl: self, Podmaster: filepath.Join(filepath.Dir(self), "podmaster"),
		Layout: w.layout, Name: w.self.Name, AllowEven: true, Systemd: w.units,
		Report: func(ctx context.Context, cluster *config.Cluster) (*status.Report, error) {
			return api.ClusterReport(ctx, cluster, w.layout)
		},
		Journaled: journaled, Progress: w.env.stderr, Logger: logging.Discard(),
	}, units...)
}

// prove returns an error if a part does not work: an API server is asked directly, the others are
// observed through this master's balancer.
func (w upgradeWorker) prove(ctx context.Context, r upgrade.Record, part upgrade.Part) error {
	if w.spare {
		return nil
	}
	k, err := pki.ReadKubeconfig(w.layout.Kubeconfig("admin"))
	if err != nil {
		return err
	}
	if part == upgrade.APIServer {
		k.Server = "https://" + w.cluster.APIServerAddress(w.self)
	}
	client, err := apiclient.New(apiclient.Config{Server: k.Server, CA: k.CA, Cert: k.Cert, Key: k.Key})
	if err != nil {
		return err
	}
	defer client.Close()
	if part == upgrade.APIServer {
		return rollout.Write(ctx, client, w.self.Name)
	}
	report, err := api.ClusterReport(ctx, w.cluster, w.layout)
	if err != nil || r.WayBack && rollout.Unserved(report) { // the API servers are next
		return err
	}
	return rollout.Schedule(ctx, client, w.self.Name)
}
