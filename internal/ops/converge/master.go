package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Master is this machine while a command changes the machine's files and units.
type Master struct {
	Config
	*steps.Runner
	Cluster *config.Cluster // set by Identify, as is Self
	Self    config.Master
	Journal *journal.Journal // set by Begin or OpenJournal
	Result  Result

	Wanted   Wanted
	WasSpare bool     // this machine was a spare before the command
	Provides []string // files that this machine lacks, and that the command will write

	// CloseRendezvous frees the port that the agent needs. Companions returns the other machines on which
	// this command has met the same command.
	CloseRendezvous func()
	Companions      func() []string

	phase       atomic.Value // a rendezvous.Phase, which the rendezvous's goroutines read
	master      *master.Host
	order       []string // unit files in the order in which they are started
	trialPodRan bool     // the kubelet has shown that it starts static pods
	mayDisable  []string // essential add-ons that the user has agreed to disable
	late        sync.Map // the members that sayLate has named during this step

	takeTurn func(ctx context.Context, unit string) (release func(), err error) // turn, unless a test replaces it
}

// New returns the machine that cfg describes. It reads and changes nothing.
func New(cfg Config) *Master {
	cfg.Progress = cmp.Or(cfg.Progress, io.Discard)
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	cfg.File = cmp.Or(cfg.File, cfg.Layout.ConfigFile())
	m := &Master{Config: cfg, Runner: steps.NewRunner(cfg.Progress, cfg.Journaled)}
	m.CloseRendezvous, m.Companions, m.takeTurn = func() {}, func() []string { return nil }, m.turn
	return m
}

// Phase returns how far this machine has come on its way into the cluster; empty: nobody has looked.
func (m *Master) Phase() rendezvous.Phase {
	p, _ := m.phase.Load().(rendezvous.Phase)
	return p
}

// SetPhase sets what Phase returns.
func (m *Master) SetPhase(p rendezvous.Phase) { m.phase.Store(p) }

// StandsBy reports whether this machine is already a spare: it has the cluster's keys, and its
// agent is at the rendezvous.
func (m *Master) StandsBy() bool {
	return m.WasSpare && m.Phase() == rendezvous.HasSecrets
}

// Begin opens the journal of a command, and returns the previous command's record.
func (m *Master) Begin(command string) (journal.Record, error) {
	m.Result = Result{Cluster: m.Cluster.Name, Master: m.Self.Name, Steps: []steps.Result{}}
	if err := m.Layout.MkdirAll(); err != nil {
		return journal.Record{}, steps.Unwritten("make the directories", m.Layout.State(), err)
	}
	last, err := m.OpenJournal(command)
	if err == nil {
		m.SayResuming(last)
	}
	return last, err
}

// Finish records that all steps are done.
func (m *Master) Finish() error {
	if !m.Result.Spare {
		m.Result.Kubeconfig = m.Layout.Kubeconfig("admin")
	} else if err := checkpoint.Finish(m.Layout); err != nil { // a spare never gets to the step start
		return err
	}
	return m.Journal.Finish()
}

// Close leaves the rendezvous, and releases the journal.
func (m *Master) Close() {
	m.CloseRendezvous()
	m.Journal.Close()
}

func (m *Master) programs() master.Binaries {
	return master.Binaries{Hactl: m.Hactl, Podmaster: m.Podmaster, KubeBin: m.Cluster.Kubernetes.BinDir}
}

// OpenJournal starts the journal of the command called name, and returns the previous command's
// record.
func (m *Master) OpenJournal(name string) (last journal.Record, err error) {
	if m.Journal, last, err = journal.Open(m.Layout, name); err != nil {
		return journal.Record{}, err
	}
	m.Journal.Master, m.Runner.Journal = m.Self.Name, m.Journal
	return last, nil
}

// SayResuming tells the user if the previous run of this command was interrupted.
func (m *Master) SayResuming(last journal.Record) {
	if step := last.InterruptedAt(); step != "" && last.Command == m.Journal.Command {
		m.Say("continuing: the previous run was interrupted at the step %s", step)
	}
}

// RunSteps runs the steps in order. It stops if this machine turns out to be a spare: the
// remaining steps follow when the spare replaces a master.
func (m *Master) RunSteps(ctx context.Context, all []steps.Step) error {
	for _, s := range all {
		if err := m.RunStep(ctx, s); err != nil || m.Result.Spare {
			return err
		}
	}
	return nil
}

// RunStep runs one step, and adds the step's note to the result.
func (m *Master) RunStep(ctx context.Context, s steps.Step) error {
	m.late.Clear()
	done, err := m.Run(ctx, s)
	m.Result.Steps = append(m.Result.Steps, done...)
	if err != nil && m.Self.Name != "" {
		return fmt.Errorf("%s: %w", m.Self.Name, err)
	}
	return err
}

// sayLate says that the command waits for the answer of an etcd member, once in each step.
func (m *Master) sayLate(endpoint string) {
	if _, said := m.late.LoadOrStore(endpoint, true); said {
		return
	}
	for _, named := range m.Cluster.Masters {
		if named.EtcdClientURL() == endpoint {
			endpoint = named.Name + " (" + endpoint + ")"
		}
	}
	m.Say("waiting: no response yet from the etcd member of %s", endpoint)
}

// TimedOut returns the error of a wait that ended without success.
func TimedOut(ctx context.Context, why, hint string) error {
	hint = cmp.Or(hint, "run the same command again to continue, with a longer --timeout if needed")
	return steps.TimedOut("timed out", hint)(ctx, errors.New(why))
}

// pauseTime is the pause between two attempts at something that depends on others.
const pauseTime = 300 * time.Millisecond

// Admin returns an etcd client that can change members. It uses this machine's certificate.
func (m *Master) Admin() (*etcdadmin.Admin, error) {
	tlsConfig, err := connect.EtcdTLS(m.Layout)
	if err != nil {
		return nil, err
	}
	return etcdadmin.New(etcdadmin.Config{
		Endpoints: m.Cluster.EtcdClientURLs(), TLS: tlsConfig, Logger: m.Logger, Late: m.sayLate,
	}), nil
}

// EtcdClient connects to all members. The caller closes the client.
func (m *Master) EtcdClient() (*clientv3.Client, error) {
	return connect.Etcd(m.Layout, m.Cluster.EtcdClientURLs()...)
}
