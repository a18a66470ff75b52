package failover

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sort"
	"strconv"
	"testing"
	"time"
)

// rules are what the model's parties go by. A mutant replaces one.
type rules struct {
	terms   func(Ring, string, []Witness) Promise
	vouched func(g *Guard, w Witness, sent, now time.Duration)
	propose func(*Guard, Promise, time.Duration) bool
	confirm func(*Guard, time.Duration)
	feeds   func(*Guard, bool, time.Duration) bool
	due     func(*Guard, time.Duration) []Witness
	quiet   func(Ledger, string, time.Duration) time.Duration
	kept    func(Promise, map[Witness]time.Duration) bool

	// These stand for rules of the shells, whose own tests break them, too.
	anyVersion   bool // the masters' mark does not conflict with a newer promise
	openAtBoot   bool // the kubelet starts without the fencer
	ignoresDelay bool // an answer counts as if it had been given when it was asked for
}

func product() rules {
	return rules{
		terms: Ring.Terms, vouched: (*Guard).Vouched, propose: (*Guard).Propose, confirm: (*Guard).Confirm, feeds: (*Guard).Feeds,
		due: (*Guard).Due, quiet: Ledger.Quiet, kept: Promise.Kept,
	}
}

const (
	second  = time.Second
	subject = "n0"
)

// api is a party that the node and the acting master may or may not reach.
var api = Witness{Address: "api"}

// world has one node with an exclusive pod, its witnesses, its Node object, and masters that try to give it up all
// the time. Other nodes matter only as witnesses, so every shape of a partition is a choice of who reaches whom.
type world struct {
	rules
	rng    *rand.Rand
	now    time.Duration
	events []event
	delay  time.Duration // the longest of a message, at present
	stall  time.Duration // of the acting master, between its questions to peers and to masters

	masters, peers        []Witness
	ledgers               map[Witness]Ledger
	started               map[Witness]time.Duration
	fromNode, toNode, ask map[Witness]bool // the ways that are cut

	version  int // of the Node object
	promise  *Promise
	givenUp  bool
	giveUps  int
	comeBack int

	volumes       bool // most of its promises include a reset
	guard         Guard
	boot          int
	slow          float64 // the speed of the node's clock and watchdog
	fed           time.Duration
	frozen, stuck bool // the fencer does not run; the pod does not die
	tending       bool
	runs          bool
	mounted       bool // this kernel has run the pod
	stops         int
	twice         error
}

type event struct {
	at time.Duration
	do func()
}

func (w *world) after(d time.Duration, do func()) {
	i := sort.Search(len(w.events), func(i int) bool { return w.events[i].at > w.now+d })
	w.events = slices.Insert(w.events, i, event{w.now + d, do})
}

func (w *world) every(d time.Duration, do func()) { w.after(d, func() { do(); w.every(d, do) }) }

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(d) + 1)) }

func (w *world) chance(p float64) bool { return w.rng.Float64() < p }

func (w *world) clock() time.Duration { return time.Duration(float64(w.now) * w.slow) }

func (w *world) send(cut bool, do func()) {
	if !cut {
		w.after(w.upTo(w.delay), do)
	}
}

// reply delivers an answer to the node's fencer, when that runs, unless the machine has rebooted.
func (w *world) reply(from Witness, boot int, do func()) {
	var deliver func()
	deliver = func() {
		if w.frozen {
			w.after(second/4, deliver)
		} else if w.boot == boot {
			do()
		}
	}
	w.send(w.toNode[from], deliver)
}

func newWorld(r rules, seed uint64, nodes int) *world {
	w := &world{
		rules: r, rng: rand.New(rand.NewPCG(seed, 0)), slow: 1, runs: true, mounted: true, delay: 10 * time.Millisecond,
		ledgers: map[Witness]Ledger{}, started: map[Witness]time.Duration{},
		fromNode: map[Witness]bool{}, toNode: map[Witness]bool{}, ask: map[Witness]bool{},
	}
	for i := range 3 {
		w.masters = append(w.masters, Witness{Address: fmt.Sprint("m", i)})
	}
	for i := 1; i < nodes; i++ {
		w.peers = append(w.peers, Witness{fmt.Sprint("n", i), fmt.Sprint("n", i)})
	}
	for _, x := range w.witnesses() {
		w.ledgers[x] = Ledger{}
	}
	w.every(second/4, w.tick)
	w.every(second, w.tend)
	w.every(second/3, w.judge)
	return w
}

func (w *world) witnesses() []Witness { return slices.Concat(w.masters, w.peers) }

func (w *world) run(d time.Duration) {
	for end := w.now + d; w.events[0].at <= end; {
		e := w.events[0]
		w.now, w.events = e.at, w.events[1:]
		if w.clock()-w.fed >= Reset {
			w.reboot()
		}
		if e.do(); w.givenUp && w.runs && w.twice == nil {
			w.twice = fmt.Errorf("at %v the pod runs on a node that is given up", w.now)
		}
		if w.givenUp && w.mounted && w.promise != nil && w.promise.Reset && w.twice == nil {
			w.twice = fmt.Errorf("at %v the volume is mounted on a node that is given up", w.now)
		}
	}
}

func (w *world) reboot() {
	w.guard, w.mounted = Guard{Fenced: !w.openAtBoot}, false
	w.boot, w.fed, w.runs, w.frozen, w.stuck, w.tending = w.boot+1, w.clock(), false, false, false, false
}

func (w *world) heartbeat(to Witness) {
	sent, boot := w.clock(), w.boot
	w.send(w.fromNode[to], func() {
		w.ledgers[to].Vouch(subject, w.now-w.started[to])
		w.reply(to, boot, func() { w.vouched(&w.guard, to, sent, w.clock()) })
	})
}

func (w *world) tick() {
	if w.frozen {
		return
	}
	w.guard.Advance(w.clock())
	for _, to := range w.due(&w.guard, w.clock()) {
		w.heartbeat(to)
	}
	if !w.guard.Fenced {
		w.runs, w.mounted = true, true
	} else if w.runs && !w.stuck {
		w.runs = false
		w.stops++
	}
	if w.feeds(&w.guard, !w.runs, w.clock()) {
		w.fed = w.clock()
	}
}

// tend reads the Node, and writes a promise or withdraws it. A write may arrive after the node has stopped waiting.
func (w *world) tend() {
	if w.frozen || w.tending || !w.guard.Fenced && w.promise != nil && !w.chance(0.1) {
		return
	}
	boot, waiting := w.boot, true
	w.tending = true
	finish := func() {
		if waiting && w.boot == boot {
			w.tending = false
		}
		waiting = false
	}
	w.after(12*second, finish)
	peers := slices.Clone(w.peers)
	if w.delay > second { // the cluster changes, too
		w.rng.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
		peers = peers[:1+w.rng.IntN(len(peers))]
	}
	p := w.terms(NewRing(peers), subject, w.masters)
	p.Seconds = int((Lease + Reset).Seconds())
	p.Reset = w.volumes && w.version%3 != 2
	if w.fromNode[api] || w.toNode[api] || w.givenUp {
		finish()
		return
	}
	version, withdraws := w.version, w.delay > second && w.chance(0.1)
	for _, to := range p.Witnesses() {
		w.heartbeat(to)
	}
	w.after(second/2, func() {
		if w.boot != boot || w.frozen || !withdraws && !w.propose(&w.guard, p, w.clock()) {
			finish()
			return
		}
		w.send(w.fromNode[api], func() {
			if w.version != version {
				finish()
				return
			}
			if w.version, w.promise = version+1, &p; withdraws {
				w.promise = nil
			}
			w.reply(api, boot, func() {
				if waiting && withdraws {
					w.guard.Withdrawn()
				} else if waiting {
					w.confirm(&w.guard, w.clock())
				}
				finish()
			})
		})
	})
}

// judge is a master that reads the Node, asks the witnesses, and gives the node up; or that takes it back.
func (w *world) judge() {
	if w.ask[api] || w.promise == nil {
		return
	}
	if w.givenUp {
		if w.chance(0.03) {
			w.version, w.givenUp, w.comeBack = w.version+1, false, w.comeBack+1
		}
		return
	}
	p, version, asked, quiet := *w.promise, w.version, w.now, map[Witness]time.Duration{}
	for _, x := range p.Witnesses() {
		w.send(w.ask[x], func() {
			if x.Node == "" && w.stall > 0 {
				w.after(w.stall, func() { w.question(x, p, version, asked, quiet) })
				return
			}
			w.question(x, p, version, asked, quiet)
		})
	}
}

func (w *world) question(x Witness, p Promise, version int, asked time.Duration, quiet map[Witness]time.Duration) {
	d := w.quiet(w.ledgers[x], subject, w.now-w.started[x])
	w.send(w.ask[x], func() {
		if quiet[x] = d; !w.ignoresDelay {
			quiet[x] -= w.now - asked
		}
		if w.kept(p, quiet) {
			w.send(false, func() {
				if !w.givenUp && (w.version == version || w.anyVersion) {
					w.version, w.givenUp, w.giveUps = w.version+1, true, w.giveUps+1
				}
			})
		}
	})
}

// disturb causes a failure, or ends some, whatever else is going on.
func (w *world) disturb() {
	all := append(w.witnesses(), api)
	switch w.rng.IntN(10) {
	case 0, 1: // the node is cut off, perhaps with some others
		company := w.rng.Float64() * float64(w.rng.IntN(2))
		for _, x := range all {
			with := w.chance(company)
			w.fromNode[x], w.toNode[x], w.ask[x] = !with, !with, with && x != api && w.chance(0.7)
		}
	case 2: // any shape, also in one direction
		for _, x := range all {
			w.fromNode[x], w.toNode[x], w.ask[x] = w.chance(0.5), w.chance(0.3), w.chance(0.2)
		}
	case 3, 4:
		clear(w.fromNode)
		clear(w.toNode)
		clear(w.ask)
	case 5:
		w.frozen = true
		w.after(w.upTo(2*Reset), func() { w.frozen = false })
	case 6:
		w.stuck = true
	case 7:
		for _, x := range w.witnesses() {
			if w.chance(0.7) {
				w.ledgers[x], w.started[x] = Ledger{}, w.now
			}
		}
	case 8:
		w.delay = []time.Duration{10 * time.Millisecond, 2 * second, 6 * second, 11 * second}[w.rng.IntN(4)]
	case 9:
		w.reboot()
	}
	w.after(w.upTo(12*second), w.disturb)
}

// neverTwice runs the world with random failures.
func neverTwice(r rules, seed uint64) (*world, error) {
	w := newWorld(r, seed, 2+int(seed%6))
	w.slow = 1 - 0.047*float64(seed%2)
	w.volumes = seed%5 == 3
	w.after(3*second, w.disturb)
	w.run(2 * time.Minute)
	return w, w.twice
}

// handsOver lets the node lose some witnesses at a random moment, while its promise changes or a master stalls.
func handsOver(r rules, seed uint64) (*world, error) {
	w := newWorld(r, seed, 3)
	old, next := w.peers[0], w.peers[1]
	w.peers = []Witness{old}
	w.run(3 * second)
	w.peers, w.stall = []Witness{next}, time.Duration(seed%2)*14*second
	w.run(w.upTo(10*second) + 2*w.stall)
	for _, x := range append(slices.Clone(w.masters), old, api) {
		w.fromNode[x] = true
	}
	w.run(20 * second)
	return w, w.twice
}

// neverInVain has a short break, and then an outage of the masters in which the node only just reaches enough others.
func neverInVain(r rules, seed uint64) (*world, error) {
	nodes := 2 + int(seed%12)
	w := newWorld(r, seed, nodes)
	cut := func(all []Witness, is bool) {
		for _, x := range all {
			w.fromNode[x], w.toNode[x] = is, is
		}
	}
	w.run(3*second + w.upTo(2*second))
	cut(append(w.witnesses(), api), true)
	w.run(5 * second)
	cut(append(w.witnesses(), api), false)
	w.run(3 * second)
	w.rng.Shuffle(len(w.peers), func(i, j int) { w.peers[i], w.peers[j] = w.peers[j], w.peers[i] })
	cut(slices.Concat(w.masters, w.peers[Limit(nodes):], []Witness{api}), true)
	if w.run(30 * second); w.promise == nil || w.stops > 0 || w.boot > 0 || w.givenUp {
		return w, fmt.Errorf("of %d nodes: promise %v, %d stops, %d resets, given up: %v", nodes, w.promise, w.stops, w.boot, w.givenUp)
	}
	return w, nil
}

func TestModelIsSafeAndStopsNothingInVain(t *testing.T) {
	runs := uint64(24)
	if n, err := strconv.ParseUint(os.Getenv("HACTL_MODEL_RUNS"), 10, 64); err == nil {
		runs = n
	}
	giveUps, comeBack := 0, 0
	for seed := range runs {
		w, err := neverTwice(product(), seed)
		if giveUps, comeBack = giveUps+w.giveUps, comeBack+w.comeBack; err == nil {
			_, err = neverInVain(product(), seed)
		}
		if err == nil {
			_, err = handsOver(product(), seed)
		}
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	if t.Logf("%d runs: given up %d times, taken back %d times", runs, giveUps, comeBack); giveUps < int(runs)/2 || comeBack == 0 {
		t.Error("the model hardly ever gives a node up")
	}
}

func TestModelOfANodeThatIsAlone(t *testing.T) {
	w := newWorld(product(), 1, 3)
	w.run(5 * second)
	for _, x := range append(w.witnesses(), api) {
		w.fromNode[x] = true
	}
	if w.run(12 * second); w.giveUps != 1 || w.runs || w.boot > 0 {
		t.Fatalf("after 12 s: given up %d times, the pod runs: %v, %d resets", w.giveUps, w.runs, w.boot)
	}
	clear(w.fromNode)
	if w.run(2 * time.Minute); !w.runs || w.boot > 0 || w.twice != nil {
		t.Fatalf("after its return the pod runs: %v, %d resets, %v", w.runs, w.boot, w.twice)
	}
}
