package bootstrap

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
)

// differGrace is how long to wait for a different configuration to be corrected: the file may
// still be being copied, or an agent may be about to read it.
const differGrace = 10 * time.Second

// agree waits at the rendezvous until Decide gives this machine something to do, and returns
// that.
func (r *run) agree(ctx context.Context) (Next, error) {
	var differs time.Time
	for {
		seen, changed, err := r.participants(ctx)
		if err != nil {
			return Next{}, err
		}
		seen = slices.DeleteFunc(seen, func(s rendezvous.Seen) bool { return s.Discovering }) // they come back with the list of masters
		s := r.situation(seen)
		s.Others = append(s.Others, r.restoredOthers(ctx)...)
		n := Decide(s)
		switch {
		case n.Do == Refuse:
			return n, exitcode.Errorf(exitcode.Refused, "%s", n.Why).WithHint("%s", n.Hint)
		case n.Do != Wait:
			if err := r.checkExcluded(ctx, n); err != nil {
				return n, err
			}
			if err := r.check(ctx, seen); err != nil {
				return n, err
			}
			return n, r.adoptEmulation(ctx, n, seen)
		}
		// Problems that only show in comparison, such as different clocks, are reported on every
		// machine immediately, not only on the one that would create the cluster.
		if err := r.check(ctx, seen); err != nil {
			return n, err
		}
		switch {
		case len(n.Differs) == 0:
			differs = time.Time{}
		case differs.IsZero():
			differs = time.Now()
			r.showDifferences(ctx, n.Differs) // ask now: the other machine may leave soon
		case time.Since(differs) > differGrace:
			return n, r.configsDiffer(ctx, n)
		}
		why, hint := n.Why, n.Hint
		if u, more := r.whyMissing(); u != "" && len(n.Differs) == 0 {
			why += "; " + u
			hint = cmp.Or(more, hint)
		}
		r.SayWaiting(why)
		select {
		case <-ctx.Done():
			return n, timedOut(ctx, why, hint)
		case err := <-r.rendezvousEnded:
			r.rendezvousEnded <- err
			return n, fmt.Errorf("the rendezvous ended: %w", err)
		case <-changed:
		case <-time.After(time.Second):
		}
	}
}

// checkExcluded refuses to create a cluster without masters that do run: they may be a cluster, and
// missing at the rendezvous because their token is another one.
func (r *run) checkExcluded(ctx context.Context, n Next) error {
	if n.Do != MakeSecrets && n.Do != Create {
		return nil
	}
	for _, name := range r.cfg.Without {
		m, ok := r.cluster.MasterByName(name)
		if !ok {
			continue
		}
		if port, answers := answeringPort(ctx, r.cluster, m); answers {
			return exitcode.Errorf(exitcode.Refused, "--without %s, but %s responds at %s: it may belong to a running cluster", name, port.User, port).
				WithHint("run hactl token rotate on it, copy its token here, then hactl bootstrap joins that cluster; if that master no longer belongs to one: hactl reset there")
		}
	}
	return nil
}

// answeringPort tries all ports of a master at the same time, and returns the first of them that
// answers.
func answeringPort(ctx context.Context, c *config.Cluster, m config.Master) (config.Port, bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	ports := slices.DeleteFunc(c.Ports(m), func(p config.Port) bool { return p.Address != m.Address }) // others are local to the machine
	answers := make([]bool, len(ports))
	var wg sync.WaitGroup
	for i, p := range ports {
		wg.Go(func() {
			if conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", p.String()); err == nil {
				answers[i] = true
				_ = conn.Close()
			}
		})
	}
	wg.Wait()
	i := slices.Index(answers, true)
	if i < 0 {
		return config.Port{}, false
	}
	return ports[i], true
}

// replacedGrace is how long to wait for a replaced machine to be forgotten.
const replacedGrace = 45 * time.Second

// participants returns the other machines at the rendezvous. It refuses while two machines have the
// same name or address. If one may just have replaced the other, it first waits for that to pass.
func (r *run) participants(ctx context.Context) ([]rendezvous.Seen, <-chan struct{}, error) {
	if r.rendezvous == nil {
		return nil, nil, nil
	}
	for began := time.Now(); ; {
		err := r.rendezvous.Conflicts()
		if err == nil {
			seen, changed := r.rendezvous.Cards()
			return seen, changed, nil
		}
		if rendezvous.MayPass(err) && time.Since(began) < replacedGrace {
			r.SayWaiting(err.Error() + "; one of them may be gone")
			if sleep.For(ctx, pauseTime) {
				continue
			}
			return nil, nil, timedOut(ctx, err.Error(), "")
		}
		return nil, nil, exitcode.Errorf(exitcode.Refused, "%w", err).
			WithHint("each machine is one master, with its own name and address: --name, and the addresses in cluster.yaml")
	}
}

// whyMissing says why masters were not found: they have another token, or cannot be reached. The
// hint is for the latter.
func (r *run) whyMissing() (why, hint string) {
	if r.rendezvous == nil {
		return "", ""
	}
	var strangers, blocked, whys []string
	for _, u := range r.rendezvous.Unmet() {
		switch {
		case u.Stranger:
			strangers = append(strangers, u.Address)
		case u.Blocked:
			blocked = append(blocked, u.Address+"/tcp")
		}
	}
	switch {
	case len(strangers) == 0:
	case r.cfg.Restore != nil:
		whys = append(whys, "at "+list(strangers)+" a master is running")
	default:
		whys = append(whys, "at "+list(strangers)+" a machine responds that has another token, or another cluster name")
	}
	if len(blocked) > 0 {
		whys = append(whys, r.self.Name+" cannot reach "+list(blocked)+": is the machine off, or is there a firewall?")
		hint = "if it is on: hactl preflight --firewall prints the rules that open its ports"
	}
	return strings.Join(whys, "; "), hint
}

func (r *run) situation(seen []rendezvous.Seen) Situation {
	s := Situation{
		Self: r.self.Name, Config: rendezvous.HashConfig(r.text), CA: r.card.fingerprint(), Own: r.card.phase(),
		Without: r.cfg.Without, JoinOnly: r.cfg.JoinOnly,
	}
	if r.cfg.Restore != nil {
		s.Restores = r.cfg.Restore.Backup
	}
	for _, m := range r.cluster.Masters {
		if !m.Spare {
			s.Masters = append(s.Masters, m.Name)
		}
	}
	cas := map[string]string{} // by etcd cluster: while a CA is being replaced, its masters have different ones
	for _, c := range seen {
		if c.Cluster != "" && c.CA != "" {
			cas[c.Cluster] = cmp.Or(cas[c.Cluster], c.CA)
			c.CA = cas[c.Cluster]
		}
		o := Other{Name: c.Name, Phase: c.Phase, Config: c.Config, CA: c.CA, Alive: c.Alive, Restores: c.Restores}
		if c.Without != "" {
			o.Without = strings.Split(c.Without, ",")
		}
		s.Others = append(s.Others, o)
	}
	return s
}

// configsDiffer returns an error that shows how the configurations differ.
func (r *run) configsDiffer(ctx context.Context, n Next) error {
	r.showDifferences(ctx, n.Differs)
	var b strings.Builder
	for _, name := range n.Differs {
		fmt.Fprintf(&b, "\n--- %s\n+++ %s\n%s", r.self.Name, name, r.shown[name])
	}
	return exitcode.Errorf(exitcode.Refused, "%s%s", n.Why, b.String()).WithHint("%s", n.Hint)
}

// showDifferences prints how other machines' configurations differ, once for each machine.
func (r *run) showDifferences(ctx context.Context, names []string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, name := range names {
		if r.shown[name] != "" {
			continue
		}
		theirs, err := r.rendezvous.ConfigOf(ctx, name)
		if err != nil {
			r.cfg.Logger.Debug("another configuration is not shown", "master", name, "err", err)
			continue
		}
		r.shown[name] = diff(string(r.text), string(theirs))
		r.Say("%s has a different configuration:\n%s", name, r.shown[name])
	}
}
