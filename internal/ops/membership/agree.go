package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	unified "github.com/rogpeppe/go-internal/diff"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/steps"
)

// differGrace is how long to wait for a different configuration to be corrected: the file may
// still be being copied, or an agent may be about to read it.
const differGrace = 10 * time.Second

// Agree waits at the rendezvous until Decide gives this machine something to do, and returns
// that.
func (c *Candidate) Agree(ctx context.Context) (Next, error) {
	var differs time.Time
	for {
		seen, changed, err := c.participants(ctx)
		if err != nil {
			return Next{}, err
		}
		seen = slices.DeleteFunc(seen, func(s rendezvous.Seen) bool { return s.Discovering }) // they come back with the list of masters
		s := c.situation(seen)
		s.Others = append(s.Others, c.absentMembers(ctx)...)
		n := Decide(s)
		if n.Do == Refuse {
			return n, exitcode.Errorf(exitcode.Refused, "%s", n.Why).WithHint("%s", n.Hint)
		}
		if err := c.checkExcluded(ctx, n); err != nil {
			return n, err
		}
		// Problems that only show in comparison, such as different clocks, are reported on every
		// machine immediately, not only on the one that would create the cluster.
		if err := c.Check(ctx, seen); err != nil {
			return n, err
		}
		if n.Do != Wait {
			return n, c.adoptEmulation(ctx, n, seen)
		}
		switch {
		case len(n.Differs) == 0:
			differs = time.Time{}
		case differs.IsZero():
			differs = time.Now()
			c.showDifferences(ctx, n.Differs) // ask now: the other machine may leave soon
		case time.Since(differs) > differGrace:
			return n, c.configsDiffer(ctx, n)
		}
		why, hint := n.Why, n.Hint
		if u, more := c.whyMissing(); u != "" && len(n.Differs) == 0 {
			why += "; " + u
			hint = cmp.Or(more, hint)
		}
		if err := c.awaitChange(ctx, changed, why, hint); err != nil {
			return n, err
		}
	}
}

// awaitChange says why this machine waits, and returns when the rendezvous has changed, or after a second.
func (c *Candidate) awaitChange(ctx context.Context, changed <-chan struct{}, why, hint string) error {
	c.SayWaiting(why)
	select {
	case <-changed:
		return nil
	case <-time.After(time.Second):
		return nil
	case err := <-c.rendezvousEnded:
		c.rendezvousEnded <- err
		if ctx.Err() == nil { // otherwise that has ended it
			return fmt.Errorf("the rendezvous ended: %w", err)
		}
	case <-ctx.Done():
	}
	return converge.TimedOut(ctx, why, hint)
}

// absentMembers returns what the member that Terms.Absent names would say at the rendezvous.
func (c *Candidate) absentMembers(ctx context.Context) []Other {
	if c.Terms.Absent == nil {
		return nil
	}
	name := c.Terms.Absent(ctx)
	if name == "" {
		return nil
	}
	return []Other{{
		Name: name, Phase: rendezvous.Member, Alive: true,
		Config: rendezvous.HashConfig(c.text), CA: c.fingerprint(), Restores: c.Terms.Restores,
	}}
}

// checkExcluded refuses to create a cluster without masters that do run: they may be a cluster, and
// missing at the rendezvous because their token is another one.
func (c *Candidate) checkExcluded(ctx context.Context, n Next) error {
	if n.Do != MakeSecrets && n.Do != Create {
		return nil
	}
	for _, name := range c.Without {
		m, ok := c.Cluster.MasterByName(name)
		if !ok {
			continue
		}
		ports, errs := preflight.DialPorts(ctx, c.Cluster, m, time.Second)
		if i := slices.Index(errs, nil); i >= 0 {
			return exitcode.Errorf(exitcode.Refused, "--without %s, but %s responds at %s: it may belong to a running cluster", name, ports[i].User, ports[i]).
				WithHint("run hactl token rotate on it, copy its token here, then hactl bootstrap joins that cluster; " +
					"if that master no longer belongs to one: hactl reset there")
		}
	}
	return nil
}

// replacedGrace is how long to wait for a replaced machine to be forgotten.
const replacedGrace = 45 * time.Second

// participants returns the other machines at the rendezvous. It refuses while two machines have the
// same name or address. If one may just have replaced the other, it first waits for that to pass.
func (c *Candidate) participants(ctx context.Context) ([]rendezvous.Seen, <-chan struct{}, error) {
	if c.rendezvous == nil {
		return nil, nil, nil
	}
	say := func(why string) { c.SayWaiting(why + "; one of them may be gone") }
	err := steps.Wait{Every: pauseTime, Patience: replacedGrace, Passing: rendezvous.Transient, Say: say}.
		Retry(ctx, func(context.Context) error { return c.rendezvous.Conflicts() })
	switch {
	case err == nil:
		seen, changed := c.rendezvous.Cards()
		return seen, changed, nil
	case ctx.Err() != nil && rendezvous.Transient(err):
		return nil, nil, converge.TimedOut(ctx, err.Error(), "")
	}
	return nil, nil, exitcode.Errorf(exitcode.Refused, "%w", err).
		WithHint("each machine is one master, with its own name and address: --name, and the addresses in cluster.yaml")
}

// whyMissing says why masters were not found: they have another token, or cannot be reached. The
// hint is for the latter.
func (c *Candidate) whyMissing() (why, hint string) {
	if c.rendezvous == nil {
		return "", ""
	}
	var strangers, blocked, whys []string
	for _, u := range c.rendezvous.Unmet() {
		switch {
		case u.Stranger:
			strangers = append(strangers, u.Address)
		case u.Blocked:
			blocked = append(blocked, u.Address+"/tcp")
		}
	}
	if len(strangers) > 0 {
		whys = append(whys, "at "+steps.List(strangers)+" "+c.Terms.Stranger)
	}
	if len(blocked) > 0 {
		whys = append(whys, c.Self.Name+" cannot reach "+steps.List(blocked)+": is the machine off, or is there a firewall?")
		hint = "if it is on: hactl preflight --firewall prints the rules that open its ports"
	}
	return strings.Join(whys, "; "), hint
}

func (c *Candidate) situation(seen []rendezvous.Seen) Situation {
	s := Situation{
		Self: c.Self.Name, Config: rendezvous.HashConfig(c.text), CA: c.fingerprint(), Own: c.Phase(),
		Without: c.Without, JoinOnly: c.JoinOnly, Restores: c.Terms.Restores,
	}
	for _, m := range c.Cluster.Masters {
		if !m.Spare {
			s.Masters = append(s.Masters, m.Name)
		}
	}
	cas := map[string]string{} // by etcd cluster: while a CA is being replaced, its masters have different ones
	for _, card := range seen {
		if card.Cluster != "" && card.CA != "" {
			cas[card.Cluster] = cmp.Or(cas[card.Cluster], card.CA)
			card.CA = cas[card.Cluster]
		}
		o := Other{Name: card.Name, Phase: card.Phase, Config: card.Config, CA: card.CA, Alive: card.Alive, Restores: card.Restores}
		if card.Without != "" {
			o.Without = strings.Split(card.Without, ",")
		}
		s.Others = append(s.Others, o)
	}
	return s
}

// configsDiffer returns an error that shows how the configurations differ.
func (c *Candidate) configsDiffer(ctx context.Context, n Next) error {
	c.showDifferences(ctx, n.Differs)
	var b strings.Builder
	for _, name := range n.Differs {
		fmt.Fprintf(&b, "\n--- %s\n+++ %s\n%s", c.Self.Name, name, c.shown[name])
	}
	return exitcode.Errorf(exitcode.Refused, "%s%s", n.Why, b.String()).WithHint("%s", n.Hint)
}

// showDifferences prints how other machines' configurations differ, once for each machine.
func (c *Candidate) showDifferences(ctx context.Context, names []string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, name := range names {
		if c.shown[name] != "" {
			continue
		}
		theirs, err := c.rendezvous.ConfigOf(ctx, name)
		if err != nil {
			c.Logger.Debug("another configuration is not shown", "master", name, "err", err)
			continue
		}
		c.shown[name] = diff(string(c.text), string(theirs))
		c.Say("%s has a different configuration:\n%s", name, c.shown[name])
	}
}

// adoptEmulation makes a new master emulate what the members do, if they await the second step of an
// upgrade. Otherwise it would write what a rollback cannot read.
func (c *Candidate) adoptEmulation(ctx context.Context, n Next, seen []rendezvous.Seen) error {
	known, version := n.Do == MakeSecrets, "" // a new cluster emulates nothing
	for _, card := range seen {
		if card.Phase == rendezvous.Member && card.Alive {
			known = true
			if config.Supported(card.Emulates) {
				version = card.Emulates
			}
		}
	}
	want := config.Emulating(version)
	if !known || want == c.Cluster.Kubernetes.Emulation {
		return nil
	}
	return c.Emulate(ctx, want)
}

// diff shows the lines that differ, "-" for ours and "+" for theirs, each group after the nearest
// common line. Lines with unprintable characters are quoted.
func diff(ours, theirs string) string {
	text := func(s string) []byte { return []byte(strings.TrimRight(s, "\n") + "\n") }
	patch := string(unified.Diff("", text(ours), "", text(theirs)))
	var out strings.Builder
	common := ""
	for line := range strings.Lines(patch[strings.Index(patch, "\n@@")+1:]) {
		shown := line[:1] + " " + visible(line[1:len(line)-1]) + "\n"
		switch line[0] {
		case ' ':
			common = shown
		case '-', '+':
			out.WriteString(common + shown)
			common = ""
		}
	}
	return out.String()
}

func visible(line string) string {
	if plain.Line(line) != line {
		return strconv.Quote(line)
	}
	return line
}
