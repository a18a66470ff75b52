package failover

import (
	"maps"
	"slices"
	"testing"
	"time"
)

// Each mutant breaks one rule. The model must catch it, and pass with the same seed without it.
func TestModelCatchesMutants(t *testing.T) {
	keptIf := func(change func(*Promise, map[Witness]time.Duration)) func(*rules) {
		return func(r *rules) {
			r.kept = func(p Promise, quiet map[Witness]time.Duration) bool {
				quiet = maps.Clone(quiet)
				change(&p, quiet)
				return p.Kept(quiet)
			}
		}
	}
	for _, m := range []struct {
		name   string
		judge  func(rules, uint64) (*world, error)
		first  uint64 // the search begins with this seed, which saves time
		mutate func(*rules)
	}{
		{"a late answer starts the pods again", neverTwice, 0, func(r *rules) {
			r.vouched = func(g *Guard, w Witness, sent, now time.Duration) {
				g.Vouched(w, sent, now)
				g.Fenced = g.Fenced && now-sent > Lease
			}
		}},
		{"the lease counts from the answer", neverTwice, 84, func(r *rules) {
			r.vouched = func(g *Guard, w Witness, _, now time.Duration) { g.Vouched(w, now, now) }
		}},
		{"two nodes that are cut off reassure each other", neverTwice, 0, func(r *rules) {
			r.vouched = func(g *Guard, w Witness, sent, now time.Duration) {
				if g.Vouched(w, sent, now); w.Node != "" {
					g.Until = max(g.Until, sent+Lease)
				}
			}
		}},
		{"a new promise replaces the old one before it is written", handsOver, 90, func(r *rules) {
			r.propose = func(g *Guard, p Promise, now time.Duration) bool {
				ok := g.Propose(p, now)
				if ok {
					g.Promises = []Promise{p}
				}
				return ok
			}
		}},
		{"a write opens the gate although the lease has lapsed since", neverTwice, 150, func(r *rules) {
			r.confirm = func(g *Guard, now time.Duration) { g.Confirm(now); g.Fenced = false }
		}},
		{"the watchdog is fed while a pod survives", neverTwice, 0, func(r *rules) {
			r.feeds = func(*Guard, bool, time.Duration) bool { return true }
		}},
		{"the watchdog is fed while a volume is mounted", neverTwice, 0, func(r *rules) {
			r.feeds = func(g *Guard, stopped bool, now time.Duration) bool { return g.Feeds(stopped, now) || stopped }
		}},
		{"a restarted witness has never vouched", neverTwice, 0, func(r *rules) {
			r.quiet = func(l Ledger, node string, now time.Duration) time.Duration {
				if _, ok := l[node]; !ok {
					return time.Hour
				}
				return l.Quiet(node, now)
			}
		}},
		{"the peers are not asked", neverTwice, 34, keptIf(func(p *Promise, _ map[Witness]time.Duration) { p.Peers.Witnesses = nil })},
		{"the masters are not asked", neverTwice, 0, keptIf(func(p *Promise, _ map[Witness]time.Duration) { p.Masters.Witnesses = nil })},
		{"no answer is a proof", neverTwice, 0, keptIf(func(p *Promise, quiet map[Witness]time.Duration) {
			for _, w := range p.Witnesses() {
				if _, ok := quiet[w]; !ok {
					quiet[w] = time.Hour
				}
			}
		})},
		{"the masters do not wait for the watchdog", neverTwice, 0, keptIf(func(p *Promise, _ map[Witness]time.Duration) { p.Seconds = int(Lease.Seconds()) })},
		{"all clocks are equally fast", neverTwice, 0, keptIf(func(p *Promise, quiet map[Witness]time.Duration) {
			for w := range quiet {
				quiet[w] += p.Wait() - time.Duration(p.Seconds)*time.Second
			}
		})},
		{"an old proof outlasts a new promise", neverTwice, 0, func(r *rules) { r.anyVersion = true }},
		{"pods start after a reboot", neverTwice, 0, func(r *rules) { r.openAtBoot = true }},
		{"answers of different moments add up", handsOver, 0, func(r *rules) { r.ignoresDelay = true }},

		{"only masters renew the lease", neverInVain, 0, func(r *rules) {
			r.due = func(g *Guard, now time.Duration) []Witness {
				return slices.DeleteFunc(g.Due(now), func(w Witness) bool { return w.Node != "" })
			}
		}},
		{"a node needs a majority of nodes", neverInVain, 0, func(r *rules) {
			r.terms = func(ring Ring, node string, masters []Witness) Promise {
				p := ring.Terms(node, masters)
				p.Peers.Need = (len(p.Peers.Witnesses) + 1) / 2
				return p
			}
		}},
		{"a break of 5 s ends the lease", neverInVain, 0, func(r *rules) {
			r.vouched = func(g *Guard, w Witness, sent, now time.Duration) { g.Vouched(w, sent-2*time.Second, now) }
		}},
	} {
		t.Run(m.name, func(t *testing.T) {
			r := product()
			m.mutate(&r)
			for seed := m.first; seed < m.first+300; seed++ {
				if _, caught := m.judge(r, seed); caught != nil {
					if _, err := m.judge(product(), seed); err != nil {
						t.Fatalf("seed %d fails without the mutant, too: %v", seed, err)
					}
					t.Logf("seed %d: %v", seed, caught)
					return
				}
			}
			t.Error("it survives")
		})
	}
}
