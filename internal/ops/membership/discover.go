package membership

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/mesh"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
)

// StepDiscover precedes the other steps, once, if the configuration has discovery. It is in no journal:
// its only effect is one file.
const StepDiscover = "discover"

// listenTime is how long the first seed waits for the agents of a running cluster. They call a lost
// master every second, after an attempt that may have hung.
const listenTime = mesh.StreamTimeout + 2*time.Second

// Discover stores the list of masters if the configuration leaves it to discovery. It returns a Result
// only for a dry run, which cannot go on without the list.
func Discover(ctx context.Context, cfg converge.Config, req Request) (planned *converge.Result, err error) {
	c := New(cfg, req, converge.Wanted{})
	if c.Cluster, err = local.LoadConfig(c.File, cfg.Layout); err != nil || c.Cluster.Discovery == nil {
		return nil, err
	}
	if err := c.mayDiscover(); err != nil {
		return nil, err
	}
	if cfg.DryRun {
		d := c.Cluster.Discovery
		c.Result = converge.Result{Cluster: c.Cluster.Name, DryRun: true}
		c.Note(StepDiscover, "find %d masters through %s; all further steps depend on their list", d.Expect, steps.List(d.Hosts()))
		return &c.Result, nil
	}
	if err := cfg.Layout.MkdirAll(); err != nil {
		return nil, steps.Unwritten("make the directories", cfg.Layout.State(), err)
	}
	unlock, err := steps.Lock(cfg.Layout.State())
	if err != nil {
		return nil, err
	}
	defer unlock()
	if c.Cluster, err = local.LoadConfig(c.File, cfg.Layout); err != nil || c.Cluster.Discovery == nil {
		return nil, err // another command had the lock, and has stored the list
	}
	_, err = c.Run(ctx, steps.Step{Name: StepDiscover, Do: c.findMasters})
	return nil, err
}

// mayDiscover refuses a configuration that cannot work, and a machine that already has a cluster.
func (c *Candidate) mayDiscover() error {
	if faults := c.Cluster.Unusable(); len(faults) > 0 {
		return exitcode.Errorf(exitcode.Usage, "%w", faults[0]).WithHint("hactl config validate %s", c.File)
	}
	own, err := local.ReadState(c.Layout, c.Cluster)
	if err != nil {
		return err
	}
	if own.Phase != rendezvous.Fresh {
		return exitcode.Errorf(exitcode.Refused, "this machine has the keys or data of a cluster, but the configuration lists no masters").
			WithHint("use masters: instead of discovery: in %s, or copy %s from another master", c.File, config.DiscoveredFile(c.Layout))
	}
	return c.CheckCount()
}

// findMasters waits at the rendezvous for the list of masters, and stores it. A machine that is not
// on it does so, too: it must never help to make another.
func (c *Candidate) findMasters(ctx context.Context) (string, error) {
	key, _, err := c.Terms.Key()
	if err != nil {
		return "", err
	}
	s, err := c.newSearch(ctx)
	if err != nil {
		return "", err
	}
	cfg := rendezvous.Config{
		Name: c.Self.Name, Cluster: c.Cluster.Name, Bind: c.Cluster.RendezvousAddress(c.Self), Key: key, Logger: c.Logger,
		Card:    func() rendezvous.Card { return s.Self },
		Config:  func() ([]byte, error) { return c.text, nil },
		Secrets: func() (rendezvous.Secrets, error) { return nil, nil },
	}
	for _, seed := range s.Seeds {
		cfg.Seeds = append(cfg.Seeds, c.Cluster.RendezvousAddress(config.Master{Address: seed}))
	}
	if err := c.runRendezvous(ctx, cfg); err != nil {
		return "", err
	}
	defer c.CloseRendezvous()
	masters, err := c.awaitList(ctx, s)
	if err != nil {
		return "", err
	}
	if err := c.Cluster.CheckDiscovered(masters); err != nil {
		return "", exitcode.Errorf(exitcode.Usage, "the masters %s do not fit this configuration: %w", local.InWords(masters), err).
			WithHint("give all machines the same cluster.yaml")
	}
	err = config.RecordDiscovered(c.Layout, masters)
	return "the masters are " + local.InWords(masters), steps.Unwritten("store the masters", c.Layout.ConfigDropIns(), err)
}

// newSearch determines the seeds' addresses, and this machine's name and address.
func (c *Candidate) newSearch(ctx context.Context) (search, error) {
	s := search{Expect: c.Cluster.Discovery.Expect, JoinOnly: c.JoinOnly}
	hostname, err := os.Hostname()
	if err != nil {
		return s, err
	}
	short, _, _ := strings.Cut(hostname, ".")
	c.Self.Name = cmp.Or(c.Name, strings.ToLower(short))
	// At a first boot, names and routes may come later.
	ended := steps.TimedOut("timed out", "check discovery.seeds; an IP address needs no name server")
	err = steps.Wait{Every: time.Second, Say: c.SayWaiting, Ended: ended}.Retry(ctx, func(ctx context.Context) (err error) {
		s.Seeds, c.Self.Address, err = c.locateSeeds(ctx)
		return err
	})
	if err != nil {
		return s, err
	}
	if err := c.Cluster.CheckDiscovered([]config.Master{c.Self}); err != nil {
		return s, exitcode.Errorf(exitcode.Usage, "this machine cannot be the master %s: %w", local.InWords([]config.Master{c.Self}), err).
			WithHint("--name NAME gives it another name; for anything else, use masters: instead of discovery:")
	}
	if c.text, err = config.Marshal(c.Cluster); err != nil {
		return s, err
	}
	s.Self = rendezvous.Card{
		Name: c.Self.Name, Address: c.Self.Address, Release: version.Release, Kubernetes: c.Cluster.Kubernetes.Version,
		Config: rendezvous.HashConfig(c.text), Phase: rendezvous.Fresh, Discovering: true,
	}
	s.Self.Machine, err = rendezvous.MachineID(c.Layout)
	return s, err
}

// locateSeeds returns the addresses of the seeds and of this machine.
func (c *Candidate) locateSeeds(ctx context.Context) (seeds []string, own string, err error) {
	network := "ip6"
	if c.Cluster.Kubernetes.ServiceRanges()[0].Addr().Is4() { // API servers need an address of that family
		network = "ip4"
	}
	seeds, err = seedAddresses(ctx, net.DefaultResolver, network, c.Cluster.Discovery.Hosts())
	address := c.Address
	if err == nil && !address.IsValid() {
		address, err = addressAmong(seeds)
	}
	return seeds, address.String(), err
}

// awaitList returns the masters that this machine has chosen, or that another one has named.
func (c *Candidate) awaitList(ctx context.Context, s search) ([]config.Master, error) {
	for began := time.Now(); ; {
		seen, changed, err := c.participants(ctx)
		if err != nil {
			return nil, err
		}
		s.Others, s.Listened = seen, time.Since(began) >= listenTime
		chosen := choose(s)
		if chosen.Masters != nil {
			return chosen.Masters, nil
		}
		if len(chosen.Ask) > 0 {
			masters, err := c.askForList(ctx, chosen.Ask)
			if err == nil {
				return masters, nil
			}
			chosen.Why = err.Error()
		}
		c.showDifferences(ctx, chosen.Differs)
		missing, hint := c.whyMissing()
		if missing != "" {
			chosen.Why += "; " + missing
		}
		if err := c.awaitChange(ctx, changed, chosen.Why, hint); err != nil {
			return nil, err
		}
	}
}

// askForList returns the masters in the configuration of the first of the machines that answers.
func (c *Candidate) askForList(ctx context.Context, names []string) ([]config.Master, error) {
	var errs []error
	for _, name := range names {
		text, err := c.rendezvous.ConfigOf(ctx, name)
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
