package membership

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
)

// pauseTime is the pause between two attempts at something that depends on others.
const pauseTime = 300 * time.Millisecond

// Request is what the user says about this machine's place in the cluster.
type Request struct {
	// Without names masters that are not available when the cluster is created.
	Without  []string
	JoinOnly bool // never create a cluster
	// InPlaceOf names a lost master that this machine replaces. Empty: it takes a free slot, or
	// becomes a spare.
	InPlaceOf string
	// LostFor is how long all other masters must not have seen that master. 0: it is enough that
	// its etcd member does not respond to this machine.
	LostFor time.Duration
	// Witnesses asks the other masters when they last saw each master; nil: api.AskWitnesses.
	Witnesses func(context.Context, *config.Cluster) api.Witnesses
	AsSpare   journal.SpareRecord // flags that a spare needs again when it replaces a master
	// Address is this machine's during discovery; zero: the one that reaches the seeds. Tests that
	// share a machine set it.
	Address netip.Addr
}

// Terms say whom a machine meets at the rendezvous.
type Terms struct {
	// Key returns the rendezvous's key, and the function that answers other machines' requests for the secrets.
	Key func() ([]byte, func() (rendezvous.Secrets, error), error)
	// Stranger says what it means if a machine with another key responds.
	Stranger string
	// Restores names the backup from which all machines must want the cluster to start; empty: none.
	Restores string
	// Absent names a member of that cluster which runs, but does not have the key; nil or empty: there is none.
	Absent func(context.Context) string
}

// Candidate is a machine on its way into the cluster.
type Candidate struct {
	*converge.Master
	Request
	Terms Terms // by default it meets those who have the join token

	text            []byte       // the configuration's canonical text
	ca              atomic.Value // the fingerprint of its CAs, which the rendezvous's goroutines read
	rendezvous      Rendezvous   // nil: this machine needs none
	rendezvousEnded chan error
	shown           map[string]string // the differences of other configurations that were shown, by machine
}

// New returns the machine that cfg describes. To replace a lost master is a repair, whatever else is wanted.
func New(cfg converge.Config, req Request, wanted converge.Wanted) *Candidate {
	c := &Candidate{Master: converge.New(cfg), Request: req, shown: map[string]string{}}
	c.Terms = Terms{Key: c.tokenKey, Stranger: "a machine responds that has another token, or another cluster name"}
	c.Wanted, c.Companions = wanted, c.companions
	if req.InPlaceOf != "" {
		c.Wanted = wanted.AsRepair()
	}
	if req.Witnesses == nil {
		c.Witnesses = func(ctx context.Context, cluster *config.Cluster) api.Witnesses {
			return api.AskWitnesses(ctx, cluster, c.Layout, c.Logger)
		}
	}
	return c
}

// Identify determines which master this machine is, and refuses a request that does not fit.
func (c *Candidate) Identify() error {
	err := c.Master.Identify()
	if err == nil {
		c.text, err = config.Marshal(c.Cluster)
	}
	if err != nil {
		return err
	}
	if err := cmp.Or(c.checkInPlaceOf(), c.checkWithout()); err != nil {
		return err
	}
	return c.CheckAddress()
}

// checkWithout refuses --without for a master that does not exist, or is this one.
func (c *Candidate) checkWithout() error {
	for _, w := range c.Without {
		switch _, known := c.Cluster.MasterByName(w); {
		case !known:
			return exitcode.Errorf(exitcode.Usage, "--without %s: the configuration has no such master", w)
		case w == c.Self.Name:
			return exitcode.Errorf(exitcode.Usage, "--without %s: that is this machine", w)
		}
	}
	return nil
}

// Look reads from the disk how far this machine has come, and refuses one that was removed from its cluster.
func (c *Candidate) Look(ctx context.Context) error {
	own, err := c.look()
	if err == nil && own.Phase == rendezvous.Removed {
		_, err = c.Agree(ctx) // returns the reason why it may not come back
	}
	return err
}

func (c *Candidate) look() (local.State, error) {
	own, err := local.ReadState(c.Layout, c.Cluster)
	if err == nil {
		c.SetPhase(own.Phase)
		c.ca.Store(own.CA)
	}
	return own, err
}

// StartOver makes this machine one that has the CAs with that fingerprint and no member, whatever it was before.
func (c *Candidate) StartOver(ca string) {
	c.SetPhase(rendezvous.HasSecrets)
	c.ca.Store(ca)
}

func (c *Candidate) fingerprint() string {
	ca, _ := c.ca.Load().(string)
	return ca
}

// DryRunStep says for a dry run what this machine would do if it met no other.
func (c *Candidate) DryRunStep() (steps.Result, error) {
	own, err := c.look()
	switch {
	case err != nil:
		return steps.Result{}, err
	case c.StandsBy() && c.InPlaceOf != "":
		return steps.Result{Name: journal.StepIntent, Note: "this machine has the cluster's keys; it would replace " + c.InPlaceOf}, nil
	case c.StandsBy():
		return steps.Result{Name: journal.StepIntent, Note: "this machine has the cluster's keys; it is a spare"}, nil
	}
	n := Decide(c.situation(nil))
	if n.Do != Wait && n.Do != Refuse {
		n.Do = "continue"
	}
	return steps.Result{Name: journal.StepMeet, Note: fmt.Sprintf("this machine is %s; alone it would %s: %s", own.Phase, n.Do, n.Why)}, nil
}
