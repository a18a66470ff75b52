package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/mesh"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/steps"
)

// StepDiscover precedes the other steps, once, if the configuration has discovery. It is in no journal:
// its only effect is one file.
const StepDiscover = "discover"

// listenTime is how long the first seed waits for the agents of a running cluster. They call a lost
// master every second, after an attempt that may have hung.
const listenTime = mesh.StreamTimeout + 2*time.Second

// discover stores the list of masters if the configuration leaves it to discovery. It returns a Result
// only for a dry run, which cannot go on without the list.
func discover(ctx context.Context, cfg Config) (planned *Result, err error) {
	r := newRun(cfg)
	if r.cluster, err = LoadConfig(r.cfg.File, cfg.Layout); err != nil || r.cluster.Discovery == nil {
		return nil, err
	}
	if err := r.mayDiscover(); err != nil {
		return nil, err
	}
	if cfg.DryRun {
		d := r.cluster.Discovery
		note := fmt.Sprintf("find %d masters through %s; all further steps depend on their list", d.Expect, list(d.Hosts()))
		fmt.Fprintf(r.cfg.Progress, "%s: %s\n", StepDiscover, note)
		return &Result{Cluster: r.cluster.Name, DryRun: true, Steps: []steps.Result{{Name: StepDiscover, Note: note}}}, nil
	}
	if err := cfg.Layout.MkdirAll(); err != nil {
		return nil, unwritten("make the directories", cfg.Layout.State(), err)
	}
	unlock, err := steps.Lock(cfg.Layout.State())
	if err != nil {
		return nil, err
	}
	defer unlock()
	if r.cluster, err = LoadConfig(r.cfg.File, cfg.Layout); err != nil || r.cluster.Discovery == nil {
		return nil, err // another command had the lock, and has stored the list
	}
	_, err = r.Run(ctx, steps.Step{Name: StepDiscover, Do: r.findMasters})
	return nil, err
}

// mayDiscover refuses a configuration that cannot work, and a machine that already has a cluster.
func (r *run) mayDiscover() error {
	if faults := r.cluster.Unusable(); len(faults) > 0 {
		return exitcode.Errorf(exitcode.Usage, "%w", faults[0]).WithHint("hactl config validate %s", r.cfg.File)
	}
	own, err := readLocalState(r.cfg.Layout, r.cluster)
	if err != nil {
		return err
	}
	if own.Phase != rendezvous.Fresh {
		return exitcode.Errorf(exitcode.Refused, "this machine has the keys or data of a cluster, but the configuration lists no masters").
			WithHint("use masters: instead of discovery: in %s, or copy %s from another master", r.cfg.File, config.DiscoveredFile(r.cfg.Layout))
	}
	return r.checkCount()
}

// findMasters waits at the rendezvous for the list of masters, and stores it. A machine that is not
// on it does so, too: it must never help to make another.
func (r *run) findMasters(ctx context.Context) (string, error) {
	key, _, err := r.rendezvousKey()
	if err != nil {
		return "", err
	}
	s, err := r.newSearch(ctx)
	if err != nil {
		return "", err
	}
	cfg := rendezvous.Config{
		Name: r.self.Name, Cluster: r.cluster.Name, Bind: r.cluster.RendezvousAddress(r.self), Key: key, Logger: r.cfg.Logger,
		Card:    func() rendezvous.Card { return s.Self },
		Config:  func() ([]byte, error) { return r.text, nil },
		Secrets: func() (rendezvous.Secrets, error) { return nil, nil },
	}
	for _, seed := range s.Seeds {
		cfg.Seeds = append(cfg.Seeds, r.cluster.RendezvousAddress(config.Master{Address: seed}))
	}
	if err := r.runRendezvous(ctx, cfg); err != nil {
		return "", err
	}
	defer r.closeRendezvous()
	masters, err := r.awaitList(ctx, s)
	if err != nil {
		return "", err
	}
	if err := r.cluster.CheckDiscovered(masters); err != nil {
		return "", exitcode.Errorf(exitcode.Usage, "the masters %s do not fit this configuration: %w", inWords(masters), err).
			WithHint("give all machines the same cluster.yaml")
	}
	err = config.RecordDiscovered(r.cfg.Layout, masters)
	return "the masters are " + inWords(masters), unwritten("store the masters", r.cfg.Layout.ConfigDropIns(), err)
}

// newSearch determines the seeds' addresses, and this machine's name and address.
func (r *run) newSearch(ctx context.Context) (search, error) {
	s := search{Expect: r.cluster.Discovery.Expect, JoinOnly: r.cfg.JoinOnly}
	hostname, err := os.Hostname()
	if err != nil {
		return s, err
	}
	short, _, _ := strings.Cut(hostname, ".")
	r.self.Name = cmp.Or(r.cfg.Name, strings.ToLower(short))
	for { // at a first boot, names and routes may come later
		if s.Seeds, r.self.Address, err = r.locateSeeds(ctx); err == nil {
			break
		}
		r.SayWaiting(err.Error())
		if !sleep.For(ctx, time.Second) {
			return s, timedOut(ctx, err.Error(), "check discovery.seeds; an IP address needs no name server")
		}
	}
	if err := r.cluster.CheckDiscovered([]config.Master{r.self}); err != nil {
		return s, exitcode.Errorf(exitcode.Usage, "this machine cannot be the master %s: %w", inWords([]config.Master{r.self}), err).
			WithHint("--name NAME gives it another name; for anything else, use masters: instead of discovery:")
	}
	if r.text, err = config.Marshal(r.cluster); err != nil {
		return s, err
	}
	s.Self = rendezvous.Card{
		Name: r.self.Name, Address: r.self.Address, Release: version.Release, Kubernetes: r.cluster.Kubernetes.Version,
		Config: rendezvous.HashConfig(r.text), Phase: rendezvous.Fresh, Discovering: true,
	}
	s.Self.Machine, err = rendezvous.MachineID(r.cfg.Layout)
	return s, err
}

// locateSeeds returns the addresses of the seeds and of this machine.
func (r *run) locateSeeds(ctx context.Context) (seeds []string, own string, err error) {
	network := "ip6"
	if r.cluster.Kubernetes.ServiceRanges()[0].Addr().Is4() { // API servers need an address of that family
		network = "ip4"
	}
	seeds, err = seedAddresses(ctx, net.DefaultResolver, network, r.cluster.Discovery.Hosts())
	address := r.cfg.address
	if err == nil && !address.IsValid() {
		address, err = addressAmong(seeds)
	}
	return seeds, address.String(), err
}

// awaitList returns the masters that this machine has chosen, or that another one has named.
func (r *run) awaitList(ctx context.Context, s search) ([]config.Master, error) {
	for began := time.Now(); ; {
		seen, changed, err := r.participants(ctx)
		if err != nil {
			return nil, err
		}
		s.Others, s.Listened = seen, time.Since(began) >= listenTime
		c := choose(s)
		if c.Masters != nil {
			return c.Masters, nil
		}
		if len(c.Ask) > 0 {
			masters, err := r.askForList(ctx, c.Ask)
			if err == nil {
				return masters, nil
			}
			c.Why = err.Error()
		}
		r.showDifferences(ctx, c.Differs)
		missing, hint := r.whyMissing()
		if missing != "" {
			c.Why += "; " + missing
		}
		r.SayWaiting(c.Why)
		select {
		case <-ctx.Done():
			return nil, timedOut(ctx, c.Why, hint)
		case err := <-r.rendezvousEnded:
			r.rendezvousEnded <- err
			if ctx.Err() != nil {
				return nil, timedOut(ctx, c.Why, hint)
			}
			return nil, fmt.Errorf("the rendezvous ended: %w", err)
		case <-changed:
		case <-time.After(time.Second):
		}
	}
}

// askForList returns the masters in the configuration of the first of the machines that answers.
func (r *run) askForList(ctx context.Context, names []string) ([]config.Master, error) {
	var errs []error
	for _, name := range names {
		text, err := r.rendezvous.ConfigOf(ctx, name)
		if err == nil {
			var theirs *config.Cluster
			if theirs, err = config.Parse("the configuration of "+name, text); err == nil {
				return theirs.Masters, nil
			}
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// whyUnlisted explains err, which says that this machine is none of the masters, if they were
// discovered.
func (r *run) whyUnlisted(err error) error {
	file := config.DiscoveredFile(r.cfg.Layout)
	if _, missing := os.Stat(file); missing != nil {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "discovery is over, and this machine is not one of the masters: %s", inWords(r.cluster.Masters)).
		WithHint("hactl join --worker makes it a worker; for a master, list all of them in cluster.yaml on every machine, starting from %s", file)
}

func inWords(masters []config.Master) string {
	words := make([]string, len(masters))
	for i, m := range masters {
		words[i] = m.Name + " (" + m.Address + ")"
	}
	return list(words)
}
