package fencer

import (
	"context"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/failover/witness"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	tickEvery = 250 * time.Millisecond
	// openEvery is the pause between two attempts to get a watchdog device.
	openEvery = 10 * time.Second
	// withdrawWithin is how long a fencer that is told to stop tries to withdraw its promise. Then it keeps it.
	withdrawWithin = 10 * time.Second
)

// Retire is the signal after which a fencer ends as soon as that stops no pod, however long it takes. systemd then
// starts the program that is installed.
const Retire = syscall.SIGUSR1

// state is what a fencer leaves to its successor in the same boot.
type state struct {
	failover.Guard
	// Spared says for each known pod, by UID, whether it may go on while the node is fenced. An unknown one may not.
	Spared map[string]bool `json:"spared"`
}

// witnesses is the part of witness.Client that a node uses.
type witnesses interface {
	Vouch(ctx context.Context, w failover.Witness) error
	Terms(ctx context.Context, master failover.Witness) (failover.Promise, error)
}

type fencer struct {
	layout    layout.Layout
	node      string
	log       *slog.Logger
	witnesses witnesses
	processes processes
	now       func() time.Duration
	connect   func() (*apiclient.Client, error)

	// These belong to reconcileLoop.
	api     *apiclient.Client
	settled bool     // the pods have been classified, and none may change its kind
	sharing []string // the UIDs of those that can only move after a reset

	mu    sync.Mutex
	state state
	reset time.Duration // the watchdog's timeout; 0: there is none

	// These belong to the goroutine that ticks.
	dog        *watchdog
	nextOpen   time.Duration
	savedUntil time.Duration
	fenced     bool
	heartbeats sync.WaitGroup
}

// Run is the fencer of a node until ctx ends, or it retires. It returns when it has withdrawn its promise, or else stopped the pods.
func Run(ctx context.Context, l layout.Layout, node string, log *slog.Logger) error {
	if err := lockMemory(); err != nil {
		log.Warn("under memory pressure the fencer may stall, and the watchdog reset this machine", "err", err)
	}
	trust, err := witness.OfNode(l)
	if err != nil {
		return err
	}
	client := &witness.Client{Trust: trust}
	defer client.Close()
	f := &fencer{
		layout: l, node: node, log: log, witnesses: client, now: sinceBoot,
		processes: processes{l.Under("/proc"), func(pid int) { _ = syscall.Kill(pid, syscall.SIGKILL) }}, // the next scan shows a failure
		connect:   func() (*apiclient.Client, error) { return kube.API(l.Kubeconfig("kubelet")) },
	}
	f.load()
	retire := make(chan os.Signal, 1)
	signal.Notify(retire, Retire)
	defer signal.Stop(retire)
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	var all sync.WaitGroup
	defer all.Wait()
	defer f.heartbeats.Wait()
	all.Go(func() { serve(running, trust, log) })
	all.Go(func() {
		defer stop()
		f.reconcileLoop(ctx, retire)
		last, cancel := context.WithTimeout(running, withdrawWithin)
		defer cancel()
		for f.reconcile(last, failover.Stopped) != nil && f.bound() && sleep.For(last, tickEvery) {
		}
	})
	for ok := true; ok; ok = sleep.For(running, tickEvery) {
		f.tick(running)
	}
	f.mu.Lock()
	f.state.Until = 0 // a promise that still stands is kept now
	f.mu.Unlock()
	for !f.tick(running) {
		time.Sleep(tickEvery)
	}
	return f.dog.close()
}

// serve is this node's part as a witness. A port that is taken must not end the fencer.
func serve(ctx context.Context, trust *witness.Trust, log *slog.Logger) {
	for ok := true; ok; ok = sleep.For(ctx, time.Minute) {
		ln, err := net.Listen("tcp", ":"+strconv.Itoa(config.NodeWitnessPort))
		if err == nil {
			err = witness.Serve(ctx, ln, trust, nil)
		}
		if err != nil {
			log.Warn("this node is no witness for others", "err", err)
		}
	}
}

func sinceBoot() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(linux.CLOCK_BOOTTIME, &now) // it only fails for an unknown clock
	return time.Duration(now.Nano())
}

// load continues where a predecessor has ended. After a boot, a node that had promised is fenced.
func (f *fencer) load() {
	var err error
	if f.state, err = jsonfile.Read[state](stateFile(f.layout)); err != nil {
		f.state = state{Guard: failover.Guard{Fenced: Promised(f.layout)}}
	}
}

// change changes the state, and saves it.
func (f *fencer) change(do func(s *state, now time.Duration)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	do(&f.state, f.now())
	return jsonfile.Compact.Write(stateFile(f.layout), f.state)
}

// bound reports whether the Node may have a promise.
func (f *fencer) bound() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.Fenced || len(f.state.Promises) > 0
}

// tick does what is due, and reports whether the promise is kept.
func (f *fencer) tick(ctx context.Context) bool {
	f.mu.Lock()
	now := f.now()
	f.state.Advance(now)
	s, due := f.state, f.state.Due(now)
	f.mu.Unlock()
	for _, w := range due {
		f.heartbeats.Go(func() { f.heartbeat(ctx, w) })
	}
	if s.Until != f.savedUntil || s.Fenced != f.fenced {
		f.savedUntil = s.Until
		_ = f.change(func(*state, time.Duration) {}) // with an older lease, a successor only fences sooner
	}
	if s.Fenced != f.fenced {
		f.fenced = s.Fenced
		f.log.Warn("the node's state has changed", "fenced", s.Fenced, "resets", s.Resets)
	}
	stopped := false
	if gate := gateFile(f.layout); s.Fenced {
		closed := ondisk.Remove(gate) == nil
		stopped = f.processes.sweep(s.Spared) && closed
	} else if !ondisk.Exists(gate) {
		_ = os.WriteFile(gate, nil, 0o600) // the next tick tries again
	}
	f.mu.Lock()
	feeds := f.state.Feeds(stopped, f.now())
	f.mu.Unlock()
	if feeds {
		f.feed(now)
	}
	return feeds
}

func (f *fencer) heartbeat(ctx context.Context, w failover.Witness) bool {
	sent := f.now()
	if f.witnesses.Vouch(ctx, w) != nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state.Vouched(w, sent, f.now())
	return true
}

// feed feeds the watchdog, or looks for one, since opening a device feeds it, too.
func (f *fencer) feed(now time.Duration) {
	if f.dog != nil {
		f.dog.feed()
		return
	}
	if now < f.nextOpen {
		return
	}
	f.nextOpen = now + openEvery
	f.dog = openWatchdog(f.layout, failover.Reset)
	if f.dog != nil {
		f.log.Info("a watchdog device resets this machine if the fencer fails", "device", f.dog.file.Name(), "timeout", f.dog.timeout)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.reset = f.dog.timeout
	}
}
