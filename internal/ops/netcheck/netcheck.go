package netcheck

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Config describes the node on which Run is called.
type Config struct {
	Node       string
	API        *apiclient.Client     // a kubelet's rights are enough
	Image      string                // an image that sleeps: pause
	StaticPods string                // the kubelet's staticPodPath
	Cloud      bool                  // CoreDNS does not wait for a cloud controller
	Waiting    func(what string)     // is told what Run waits for, when that changes; may be nil
	Explain    func(context.Context) // is called before each attempt, to say why pods do not run; may be nil
}

const (
	// patience is how long traffic may fail although everything runs. It is longer than the 50 s
	// for which a dead node's pods stay behind their Services.
	patience = 75 * time.Second
	// appearWithin is how long after the pod network the DNS Service may be created.
	appearWithin = 30 * time.Second
	pause        = 250 * time.Millisecond
)

// fault is why the check has not passed yet.
type fault struct {
	what, hint string
	traffic    bool // everything runs, but packets do not arrive
	warning    bool // the network works, so the check passes once patience has ended
}

// Run checks the network of a node that is Ready, and says in a line what it proved. It waits for
// images and pods until ctx ends. It needs root.
func Run(ctx context.Context, cfg Config) (note string, err error) {
	p, err := startPod(cfg.StaticPods, cfg.Image)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, p.remove()) }()
	return await(ctx, cfg.Waiting, func(ctx context.Context) (view, error) {
		if cfg.Explain != nil {
			cfg.Explain(ctx)
		}
		v, err := look(ctx, cfg.API, cfg.Node, cfg.Cloud)
		if err == nil {
			v.pod, err = p.enter()
		}
		return v, err
	})
}

// await repeats the check until it passes, or traffic has failed for too long.
func await(ctx context.Context, waiting func(string), look func(context.Context) (view, error)) (string, error) {
	last := fault{what: "no time was left", hint: "kubectl -n kube-system get pods -o wide"}
	began := time.Now()
	var failing time.Time // since when traffic fails
	var note string
	var f *fault
	steps.Wait{Every: pause, Adaptive: true}.For(ctx, func(ctx context.Context) bool {
		switch v, err := look(ctx); {
		case err != nil:
			f = &fault{what: err.Error(), hint: "journalctl -u kubelet -u hactl-lb"}
		case v.noService && time.Since(began) >= appearWithin:
			note, f = "not checked: the cluster has no DNS Service", nil
		default:
			note, f = check(ctx, v)
		}
		if f == nil || ctx.Err() != nil { // the end of ctx, and not the network, may have caused f
			return true
		}
		if f.what != last.what && waiting != nil {
			waiting(plain.Text(f.what))
		}
		timed := f.traffic || f.warning
		otherKind := f.traffic != last.traffic || f.warning != last.warning
		if !timed || otherKind {
			failing = time.Now()
		}
		last = *f
		return time.Since(failing) >= patience
	})
	if f == nil {
		return note, nil
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return "", ctx.Err()
	}
	if last.warning {
		return "warning: " + plain.Text(last.what) + "\n  try: " + last.hint, nil
	}
	return "", exitcode.Errorf(exitcode.Failed, "the node has joined, but its pod network does not work: %s", plain.Text(last.what)).
		WithHint("%s; then run the same command again", last.hint)
}
