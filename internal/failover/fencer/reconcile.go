package fencer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// reconcileEvery is how often the Node is checked while all is well.
const reconcileEvery = 15 * time.Second

const unvouched = "its witnesses do not answer"

var (
	errGivenUp     = errors.New("the masters have given this node up, and not taken it back yet")
	errNoProcesses = errors.New("none of its running pods has a process in a control group of its own")
)

// reconcileLoop reconciles until ctx ends: every second while the node is fenced, or is about to be. After a signal on retire, it
// also returns as soon as it has withdrawn the promise.
func (f *fencer) reconcileLoop(ctx context.Context, retire <-chan os.Signal) {
	var next time.Duration
	last := ""
	for ok := true; ok; ok = sleep.For(ctx, time.Second) {
		if len(retire) > 0 {
			if f.reconcile(ctx, failover.Stopped) == nil || !f.bound() {
				return
			}
			continue
		}
		f.mu.Lock()
		fenced := f.state.Fenced
		f.mu.Unlock()
		if !fenced && !f.renewalOverdue() && f.now() < next {
			continue
		}
		text, pause := "", reconcileEvery
		if err := f.reconcile(ctx, ""); err != nil && ctx.Err() == nil {
			text, pause = err.Error(), reconcileEvery/5
			if text != last {
				f.log.Warn("the Node's promise cannot be updated", "err", err)
			}
		}
		last, next = text, f.now()+pause
	}
}

// renewalOverdue reports whether half of the lease has passed without a renewal.
func (f *fencer) renewalOverdue() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.state.Promises) > 0 && f.state.Until-f.now() < failover.Lease/2
}

// reconcile gives the Node the promise that this machine can keep, or withdraws it. It withdraws it in any case if a
// problem is given.
func (f *fencer) reconcile(ctx context.Context, problem string) (err error) {
	if f.api == nil {
		if f.api, err = f.connect(); err != nil {
			return err
		}
	}
	defer func() {
		if err != nil { // its certificate may have been renewed
			f.api.Close()
			f.api = nil
		}
	}()
	var n corev1.Node // from the API server's cache, since a write to an older version conflicts
	short, cancel := context.WithTimeout(ctx, failover.Lease/2)
	defer cancel()
	if err = f.api.Do(short, http.MethodGet, apiclient.Nodes.Named(f.node)+"?resourceVersion=0", nil, &n); apiclient.Is(err, http.StatusNotFound) {
		err = f.api.Get(short, apiclient.Nodes, f.node, &n)
	}
	switch {
	case apiclient.Is(err, http.StatusNotFound):
		return errors.Join(err, f.withdrawn())
	case err != nil:
		return err
	case failover.StageOf(n.Spec.Taints) == config.FailoverFence:
		return errGivenUp
	case problem != "":
		return f.withdraw(ctx, &n, problem)
	case f.renewalOverdue(): // this spares the pods if only the witnesses' ports are closed
		return f.withdraw(ctx, &n, unvouched)
	}
	p, problem := f.negotiate(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if problem != "" {
		return f.withdraw(ctx, &n, problem)
	}
	if err := f.learnPods(ctx); errors.Is(err, errNoProcesses) {
		return f.withdraw(ctx, &n, err.Error())
	} else if err != nil {
		return err
	}
	p.Reset = len(f.sharing) > 0
	return f.promise(ctx, &n, p)
}

var noPodCgroups = regexp.MustCompile(`(?m)^cgroupsPerQOS: false`)

// negotiate returns the promise that this machine can make, or else the reason why it can make none.
func (f *fencer) negotiate(ctx context.Context) (p failover.Promise, problem string) {
	f.mu.Lock()
	reset := f.reset
	f.mu.Unlock()
	if reset == 0 {
		return p, "it has no free watchdog device that surely resets it in time, and the kernel module softdog has added none"
	}
	if text, _ := os.ReadFile(f.layout.Under("/var/lib/kubelet/config.yaml")); noPodCgroups.Match(text) {
		return p, "its kubelet has cgroupsPerQOS: false, so pods' processes cannot be found"
	}
	c, err := config.Load(f.layout)
	if err != nil {
		return p, "its configuration cannot be read: " + err.Error()
	}
	for _, m := range c.Masters {
		if p, err = f.witnesses.Terms(ctx, failover.Witness{Address: m.WitnessAddress()}); err == nil {
			break
		}
	}
	if err == nil && len(p.Peers.Witnesses) == 0 {
		return p, "no other node runs " + Unit
	}
	masters := make(chan bool)
	go func() { masters <- f.reaches(ctx, p.Masters) }()
	peers := f.reaches(ctx, p.Peers)
	switch {
	case !<-masters || err != nil:
		return p, fmt.Sprintf("too few masters answer at TCP port %d", config.MasterWitnessPort)
	case !peers: // so it would not survive an outage of the masters
		return p, fmt.Sprintf("too few other nodes answer at TCP port %d", config.NodeWitnessPort)
	}
	p.Seconds = int((failover.Lease + reset).Seconds())
	return p, ""
}

func (f *fencer) reaches(ctx context.Context, q failover.Quorum) bool {
	var all sync.WaitGroup
	var answers atomic.Int32
	for _, w := range q.Witnesses {
		all.Go(func() {
			if f.heartbeat(ctx, w) {
				answers.Add(1)
			}
		})
	}
	all.Wait()
	return int(answers.Load()) >= q.Need
}

// promise writes p unless it is in force. The machine is bound by it first, on its disk and in memory.
func (f *fencer) promise(ctx context.Context, n *corev1.Node, p failover.Promise) error {
	f.mu.Lock()
	held := f.state.Promises
	inForce := !f.state.Fenced && len(held) == 1 && held[0].String() == p.String() && n.Annotations[failover.PromiseAnnotation] == p.String()
	f.mu.Unlock()
	if inForce {
		return nil
	}
	if err := atomicfile.Write(promisedFile(f.layout), nil, 0o600); err != nil {
		return err
	}
	var ok bool
	if err := f.change(func(s *state, now time.Duration) { ok = s.Propose(p, now) }); err != nil {
		return err
	}
	if !ok {
		return errors.New(unvouched)
	}
	if err := f.annotate(ctx, n, p.String(), nil); err != nil {
		return err
	}
	f.log.Info("this node fences itself if it is cut off", "peers", len(p.Peers.Witnesses), "need", p.Peers.Need, "resets", p.Reset)
	return f.change(func(s *state, now time.Duration) { s.Confirm(now) })
}

func (f *fencer) withdraw(ctx context.Context, n *corev1.Node, problem string) error {
	if _, promised := n.Annotations[failover.PromiseAnnotation]; !promised && !f.bound() && n.Annotations[failover.ProblemAnnotation] == problem {
		return nil
	}
	if err := f.annotate(ctx, n, nil, problem); err != nil {
		return err
	}
	f.log.Warn("this node does not fence itself", "why", problem)
	return f.withdrawn()
}

func (f *fencer) withdrawn() error {
	return errors.Join(f.change(func(s *state, _ time.Duration) { s.Withdrawn() }), ondisk.Remove(promisedFile(f.layout)))
}

// annotate only succeeds if the Node is still n, so the masters have not given it up.
func (f *fencer) annotate(ctx context.Context, n *corev1.Node, promise, problem any) error {
	type object = map[string]any
	return f.api.Do(ctx, http.MethodPatch, apiclient.Nodes.Named(f.node), object{"metadata": object{
		"resourceVersion": n.ResourceVersion,
		"annotations":     object{failover.PromiseAnnotation: promise, failover.ProblemAnnotation: problem, failover.NonceAnnotation: rand.Text()},
	}}, nil)
}
