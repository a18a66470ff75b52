// Package hosttest has machines on which tests run a master's commands without systemd or Kubernetes.
package hosttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// Machine is a machine in a directory. As a units.Host it runs a real etcd member, and only pretends to
// run the other units.
type Machine struct {
	units.Host // the methods that no step uses

	T       *testing.T
	Name    string
	Cluster *config.Cluster
	Layout  layout.Layout
	all     []*Machine

	mu      sync.Mutex
	Files   map[string][]byte
	Enabled map[string]bool // the units that a boot would start
	Starts  map[string]int  // how often each unit has started
	running map[string]context.CancelFunc
	ended   chan error // of the member

	Agent  func(context.Context) error // what its agent does; can be nil
	agents sync.WaitGroup
}

// NewMachines returns the n masters of a cluster, each with its configuration installed.
func NewMachines(t *testing.T, n int) []*Machine {
	t.Helper()
	c := config.Default()
	c.Name, c.Masters, c.Kubernetes.BinDir = "prod", nil, t.TempDir()
	c.APIServer.AuthorizationModes = []string{"Node"} // RBAC's bindings would need an API server
	for _, name := range []string{"hactl", "podmaster", "kube-apiserver", "kube-scheduler", "kube-controller-manager"} {
		must.Do(t, os.WriteFile(filepath.Join(c.Kubernetes.BinDir, name), []byte("#!/bin/sh\necho Kubernetes v1.36.3\n"), 0o755))
	}
	var all []*Machine
	for i := range n {
		c.Masters = append(c.Masters, config.Master{Name: fmt.Sprintf("m%d", i+1), Address: etcdtest.Address(t)})
		all = append(all, &Machine{
			T: t, Name: c.Masters[i].Name, Cluster: c, Layout: layout.Layout{Root: t.TempDir()},
			Files: map[string][]byte{}, Enabled: map[string]bool{}, Starts: map[string]int{}, running: map[string]context.CancelFunc{},
		})
	}
	text := must.Get(config.Marshal(c))(t)
	for _, m := range all {
		m.all = all
		must.Do(t, errors.Join(m.Layout.MkdirAll(), os.WriteFile(m.Layout.ConfigFile(), text, 0o644)))
		t.Cleanup(func() {
			for _, unit := range []string{master.Agent, master.Etcd} {
				_ = m.Stop(context.Background(), systemd.FileName(unit))
			}
		})
	}
	return all
}

// Config describes the machine to a command. hook can be nil.
func (m *Machine) Config(hook func(step, state string)) converge.Config {
	bin := m.Cluster.Kubernetes.BinDir
	return converge.Config{
		Layout: m.Layout, Name: m.Name, Hactl: filepath.Join(bin, "hactl"), Podmaster: filepath.Join(bin, "podmaster"),
		Host: m, Progress: m.T.Output(), Journaled: hook, Report: m.report,
	}
}

// report pretends that this master serves.
func (m *Machine) report(context.Context, *config.Cluster) (*status.Report, error) {
	return &status.Report{
		Verdict:    status.Healthy,
		APIServers: []status.APIServer{{Master: m.Name, Ready: status.Yes}},
		Balancers:  []status.Balancer{{Name: m.Name, Serving: status.Yes}},
		Singletons: []status.Singleton{{Name: config.KubeScheduler, Holder: m.Name}},
	}, nil
}

// Start implements units.Host.
func (m *Machine) Start(ctx context.Context, unit string) error {
	m.mu.Lock()
	if m.running[unit] != nil {
		m.mu.Unlock()
		return nil
	}
	life, stop := context.WithCancel(context.Background())
	m.running[unit] = stop
	m.Starts[unit]++
	m.mu.Unlock()
	if unit == systemd.FileName(master.Agent) && m.Agent != nil {
		m.agents.Go(func() {
			if err := m.Agent(life); err != nil {
				m.T.Errorf("the agent of %s: %v", m.Name, err)
			}
		})
	}
	if unit != systemd.FileName(master.Etcd) {
		return nil
	}
	cfg, err := etcdconf.FromConfig(m.Cluster, m.Layout, m.Name)
	if err != nil {
		return err
	}
	ready := make(chan struct{})
	once := sync.OnceFunc(func() { close(ready) })
	cfg.NoFsync, cfg.Generations = true, m.told
	cfg.Notify = func(s string) {
		if s == "READY=1" {
			once()
		}
	}
	member, err := etcdcluster.New(cfg)
	if err != nil {
		return err
	}
	m.ended = make(chan error, 1)
	go func() { m.ended <- member.Run(life) }()
	select {
	case <-ready:
		return nil
	case err := <-m.ended:
		m.ended <- err
		return fmt.Errorf("%s ended: %w", unit, err)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Stop waits without the lock: members that end may be asking others about this machine.
func (m *Machine) Stop(_ context.Context, unit string) error {
	m.mu.Lock()
	stop := m.running[unit]
	m.mu.Unlock()
	if stop != nil {
		stop()
		switch unit {
		case systemd.FileName(master.Etcd):
			m.ended <- <-m.ended // for whoever else waits
		case systemd.FileName(master.Agent):
			m.agents.Wait()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.running, unit)
	return nil
}

// Restart implements units.Host.
func (m *Machine) Restart(ctx context.Context, unit string, _ bool) error {
	return errors.Join(m.Stop(ctx, unit), m.Start(ctx, unit))
}

// Signal implements units.Host.
func (m *Machine) Signal(context.Context, string, syscall.Signal) error { return nil }

// Reload implements units.Host.
func (m *Machine) Reload(context.Context, string) error { return nil }

// State implements units.Host.
func (m *Machine) State(_ context.Context, unit string) (units.State, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if unit == "kubelet.service" {
		return units.State{}, units.ErrNoUnit
	}
	if m.running[unit] == nil {
		return units.State{Name: unit, Active: units.Inactive}, nil
	}
	return units.State{Name: unit, Active: units.Active}, nil
}

// Outdated implements units.Host.
func (m *Machine) Outdated(want map[string][]byte) (names []string, err error) {
	for name, text := range want {
		if !bytes.Equal(m.Files[name], text) {
			names = append(names, name)
		}
	}
	return names, nil
}

// Installed implements units.Host.
func (m *Machine) Installed(name string) ([]byte, error) { return m.Files[name], nil }

// Rendered implements units.Host.
func (m *Machine) Rendered() ([]string, error) { return slices.Sorted(maps.Keys(m.Files)), nil }

// Install implements units.Host.
func (m *Machine) Install(_ context.Context, want map[string][]byte) error {
	maps.Copy(m.Files, want)
	return nil
}

// Enable implements units.Host.
func (m *Machine) Enable(_ context.Context, names ...string) error {
	for _, name := range names {
		m.Enabled[name] = true
	}
	return nil
}

// Disable implements units.Host.
func (m *Machine) Disable(_ context.Context, names ...string) error {
	for _, name := range names {
		delete(m.Enabled, name)
	}
	return nil
}

// Remove implements units.Host.
func (m *Machine) Remove(_ context.Context, names ...string) error {
	for _, name := range names {
		delete(m.Files, name)
	}
	return nil
}

// Render implements units.Host.
func (m *Machine) Render(_ context.Context, p units.Plan) ([]units.File, error) {
	return systemd.RenderPlan(p, systemd.Options{Version: 257})
}

// Running lists the units that run.
func (m *Machine) Running() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.running))
}

// Others returns what the agents of the other machines would answer, if they run.
func (m *Machine) Others(context.Context) (all []etcddata.Generation) {
	for _, o := range m.all {
		o.mu.Lock()
		runs := o.running[systemd.FileName(master.Agent)] != nil
		o.mu.Unlock()
		if g, err := etcddata.ReadGeneration(o.Layout.State()); o != m && runs && err == nil {
			all = append(all, g)
		}
	}
	return all
}

func (m *Machine) told(ctx context.Context) (all []etcddata.ReportedGeneration) {
	for _, g := range m.Others(ctx) {
		all = append(all, etcddata.ReportedGeneration{Generation: g})
	}
	return all
}

// Interrupt calls command with a hook for its steps, and ends it when that reaches the journal entry
// until, such as "vote:done"; empty: never. It is an error if the command ends without reaching it.
func Interrupt(until string, command func(hook func(step, state string)) error) (err error) {
	type interrupt struct{}
	defer func() {
		if r := recover(); r != nil && r != (interrupt{}) {
			panic(r)
		}
	}()
	err = command(func(step, state string) {
		if step+":"+state == until {
			panic(interrupt{})
		}
	})
	if err == nil && until != "" {
		err = fmt.Errorf("it was never at %s", until)
	}
	return err
}

// Entries returns the journal entries of the named steps in order, and last the empty one, at which
// Interrupt lets a command finish.
func Entries(names ...string) (all []string) {
	for _, name := range names {
		all = append(all, name+":"+steps.Begun, name+":"+steps.Done)
	}
	return append(all, "")
}

// CancelAt returns a writer for a command's progress, and a context that is canceled once that has the words.
func CancelAt(ctx context.Context, words string) (context.Context, io.Writer) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, canceler{words, cancel}
}

type canceler struct {
	words  string
	cancel context.CancelFunc
}

func (c canceler) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(c.words)) {
		c.cancel()
	}
	return len(line), nil
}
