package bootstrap

import (
	"context"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/steps"
)

// The steps of bootstrap and join, in order, as the journal names them.
const (
	StepPreflight = "preflight" // the machine passes the checks
	StepConfig    = "config"    // the configuration is installed
	StepMeet      = "meet"      // the machines find each other
	StepSecrets   = "secrets"   // the CAs and shared keys are created or fetched
	StepFiles     = "files"     // certificates, kubeconfigs and Kubernetes' own files are written
	StepUnits     = "units"     // unit files are installed
	StepIntent    = "intent"    // this machine may create the cluster, or has a slot in it
	StepEtcd      = "etcd"      // the units are enabled, the member runs
	StepVote      = "vote"      // the member is a voter
	StepStart     = "start"     // everything else runs
	StepServe     = "serve"     // API server, balancer and singletons are ready
	StepNode      = "node"      // the master is a node if it should be; else an installed kubelet runs
)

// Steps lists the names of bootstrap's steps in order.
func Steps() []string { return steps.Names((&run{}).steps()) }

func (r *run) steps() []steps.Step {
	return []steps.Step{
		{Name: StepPreflight, Do: r.preflight},
		{Name: StepConfig, Do: r.installConfig}, // running parts read this file, so the checks come first
		{Name: StepMeet, Do: r.openRendezvous},  // from here on the others see this machine
		{Name: StepSecrets, Do: r.secrets},      // waits for the others
		{Name: StepFiles, Do: r.files},
		{Name: StepUnits, Do: r.units},
		{Name: StepIntent, Do: r.intent}, // waits for the others, too
		{Name: StepEtcd, Do: r.etcd},
		{Name: StepVote, Do: r.vote},
		{Name: StepStart, Do: r.start}, // the agent needs the rendezvous's port
		{Name: StepServe, Do: r.serve},
		{Name: StepNode, Do: r.node},
	}
}

// run is a bootstrap, join or restore in progress.
type run struct {
	command
	text  []byte // the configuration's canonical text
	host  *master.Host
	order []string     // unit files in the order in which they are started
	spare *SpareRecord // this machine was a spare before; nil: it was not

	podsWork bool // the kubelet has shown that it starts static pods

	mayDisable []string // essential add-ons for which that is confirmed

	card            cardState
	rendezvous      Rendezvous // nil: this machine needs none
	rendezvousEnded chan error
	closeRendezvous func()
	shown           map[string]string // the differences of other configurations that were shown, by machine

	takeTurn func(ctx context.Context, unit string) (release func(), err error) // turn, unless a test replaces it
}

func newRun(cfg Config) *run {
	r := &run{command: newCommand(cfg), closeRendezvous: func() {}, shown: map[string]string{}}
	r.takeTurn = r.turn
	return r
}

// Run makes this machine a master, or returns the reason why it cannot. It runs every step each
// time; a step whose work is done already notices that. ctx limits the time.
func Run(ctx context.Context, cfg Config) (*Result, error) {
	if planned, err := discover(ctx, cfg); planned != nil || err != nil {
		return planned, err
	}
	r := newRun(cfg)
	if err := r.identify(); err != nil {
		return nil, err
	}
	if cfg.DryRun {
		r.result = Result{Cluster: r.cluster.Name, Master: r.self.Name, DryRun: true, Steps: []steps.Result{}}
		r.spare = ReadSpare(cfg.Layout)
		return &r.result, r.plan(ctx)
	}
	if !cfg.Rejoin { // which does not start the old data
		if err := RefuseMixedState(cfg.Layout); err != nil {
			return nil, err
		}
	}
	if cfg.Confirm != nil && !r.keepsAddons() {
		disabled, _ := r.previewDisables(ctx)
		if err := r.confirmDisabling(disabled); err != nil {
			return nil, err
		}
	}
	if _, err := r.begin(CommandBootstrap); err != nil {
		return nil, err
	}
	defer r.close()
	if err := r.runSteps(ctx, r.steps()); err != nil {
		return &r.result, err
	}
	return &r.result, r.finish()
}

// begin opens the journal of a command, and returns the previous command's record.
func (r *run) begin(command string) (Record, error) {
	r.result = Result{Cluster: r.cluster.Name, Master: r.self.Name, Steps: []steps.Result{}}
	if err := r.cfg.Layout.MkdirAll(); err != nil {
		return Record{}, unwritten("make the directories", r.cfg.Layout.State(), err)
	}
	last, err := r.openJournal(command)
	if err == nil {
		r.sayResuming(last)
		r.spare = last.Spare
	}
	return last, err
}

func (r *run) finish() error {
	if !r.result.Spare {
		r.result.Kubeconfig = r.cfg.Layout.Kubeconfig("admin")
	} else if err := checkpoint.Finish(r.cfg.Layout); err != nil { // a spare never gets to the step start
		return err
	}
	return r.journal.finish()
}

func (r *run) close() {
	r.closeRendezvous()
	r.journal.close()
}

func (r *run) programs() master.Binaries {
	return master.Binaries{Hactl: r.cfg.Hactl, Podmaster: r.cfg.Podmaster, KubeBin: r.cluster.Kubernetes.BinDir}
}

// files writes the master's certificates, and the files that its programs read.
func (r *run) files(context.Context) (string, error) {
	if err := r.host.WriteFiles(); err != nil {
		return "", err
	}
	return "certificates and files are in place", nil
}

// plan says what would be done, and changes nothing.
func (r *run) plan(ctx context.Context) error {
	own, err := readLocalState(r.cfg.Layout, r.cluster)
	if err != nil {
		return err
	}
	r.card.setPhase(own.Phase)
	r.card.setFingerprint(own.CA)
	note := func(step, format string, args ...any) {
		text := fmt.Sprintf(format, args...)
		r.result.Steps = append(r.result.Steps, steps.Result{Name: step, Note: text})
		fmt.Fprintf(r.cfg.Progress, "%s: %s\n", step, text)
	}
	note(StepConfig, "cluster %s, this is %s at %s", r.cluster.Name, r.self.Name, r.self.Address)
	if !same(r.cfg.File, r.cfg.Layout.ConfigFile()) {
		note(StepConfig, "install %s as %s", r.cfg.File, r.cfg.Layout.ConfigFile())
	}
	if err := r.check(ctx, nil); err != nil {
		return err
	}
	s := r.situation(nil)
	if r.standsBy() {
		what := "it is a spare"
		if r.cfg.InPlaceOf != "" {
			what = "it would replace " + r.cfg.InPlaceOf
		}
		note(StepIntent, "this machine has the cluster's keys; %s", what)
	} else if n := Decide(s); n.Do == Wait || n.Do == Refuse {
		note(StepMeet, "this machine is %s; alone it would %s: %s", own.Phase, n.Do, n.Why)
	} else {
		note(StepMeet, "this machine is %s; alone it would continue: %s", own.Phase, n.Why)
	}
	want, _, err := r.unitFiles(ctx)
	if err != nil {
		return err
	}
	changed, err := r.cfg.Host.Outdated(want)
	if err != nil {
		return err
	}
	if len(changed) > 0 {
		note(StepUnits, "write %s", strings.Join(changed, ", "))
	}
	note(StepStart, "enable and start what is not running")
	if disabled, err := r.previewDisables(ctx); err != nil {
		note(StepServe, "whether add-ons would be disabled is not known: %v", err)
	} else if len(disabled) > 0 {
		note(StepServe, "disable running add-ons, and delete their objects: %s", list(disabled))
	}
	if r.cfg.Node != nil && r.cluster.MastersAreNodes() {
		note(StepNode, "make this master a %s node, and give its control plane priority over pods", r.cluster.MastersAsNodes)
	}
	if r.cfg.Node != nil && r.cluster.StaticPods() {
		note(StepNode, "run Kubernetes' components as static pods")
	}
	return nil
}
