package main

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// recovery is the time from the repair of etcd or an API server to the next failure of one. API servers
	// use their own etcd member again by then, and it has told quiet watches the current revision, as it
	// does every 5 s. Without that, these would read longer histories after each failure.
	recovery = 6 * time.Second
	// acquaintance is the time in which a new balancer learns how fast the API servers usually answer.
	acquaintance = 5 * time.Second
	// betweenLosses is how long hactl remembers a loss; within it, it hesitates to move etcd's leadership.
	betweenLosses = 30 * time.Second
	// schedulerPatience is how long a new pod is waited for: twice the scheduler's own lease.
	schedulerPatience = 30 * time.Second
)

// incident starts the clients, causes the failure once all are served, and returns what they notice until
// they are served again.
func (p *plane) incident(ctx context.Context, f failure) (samples, error) {
	host, err := p.approach(ctx, f)
	if err != nil {
		return nil, err
	}
	running, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	logs, err := startClients(running, &wg, p.clients, p.Rate)
	if err != nil {
		return nil, fmt.Errorf("before the failure: %w", err)
	}
	s := sample{Failure: f.name, Host: host, Time: time.Now()}
	address := addressLog{old: host, began: s.Time}
	if f.movesAddress() {
		wg.Go(func() { p.watchAddress(running, f, &address) })
	}
	p.harmed = host
	if err := p.hit(ctx, f, host); err != nil {
		return nil, err
	}
	if f.at == schedulerPart || f.name == control {
		wg.Go(func() { s.NewPod = p.admin.bindPod(ctx) })
	}
	to, err := p.outlast(ctx, f, s.Time, logs)
	stop()
	wg.Wait()
	if s.Clients = noticedBy(logs, s.Time, to); f.movesAddress() {
		s.Address = address.noticed(to)
	}
	if f.what == slowed {
		for _, l := range logs {
			n := s.Clients[l.kind]
			n.Writing = l.writing(s.Time, f.lasts)
			s.Clients[l.kind] = n
		}
	}
	got := samples{s}
	if f.name == packetLoss {
		got = append(got, sample{Failure: lateLoss, Host: host, Time: s.Time, Clients: noticedBy(logs, s.Time.Add(late), to)})
	}
	return got, cmp.Or(err, context.Cause(ctx)) // if ctx has ended, the clients were stopped, and not by the failure
}

// outlast returns when the clients are served again after a failure, or their patience is over.
func (p *plane) outlast(ctx context.Context, f failure, began time.Time, logs []*clientLog) (time.Time, error) {
	pause(ctx, time.Until(began.Add(cmp.Or(f.lasts, 2*time.Second))))
	if f.passes() {
		if err := p.undo(ctx, f, p.harmed); err != nil {
			return time.Now(), err
		}
		p.harmed, began = "", time.Now()
	}
	patience := p.Patience
	if f.what == moved { // whoever is not served by then waits for client-go's ping
		patience /= 2
	}
	_ = untilServed(ctx, logs, began.Add(patience)) // the figures say who is not
	return time.Now(), nil
}

// approach waits until the cluster has settled, and returns the master on which the failure is to happen.
func (p *plane) approach(ctx context.Context, f failure) (host string, err error) {
	if f.hitsData() {
		pause(ctx, time.Until(p.rested))
	}
	if f.what == lossy {
		pause(ctx, time.Until(p.lossy.Add(betweenLosses)))
	}
	if err := p.settle(ctx, f); err != nil {
		return "", err
	}
	err = waitFor(ctx, "a master for the failure", func() (err error) {
		switch f.at {
		case "":
			host = "m2"
		case etcdPart:
			host, _, err = p.leader(ctx)
		case schedulerPart:
			host, err = p.scheduler(ctx)
		case addressPart:
			if host, err = p.addressHolder(ctx); err == nil && f.part == "" {
				err = p.makeLeader(ctx, host)
			}
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return host, calm(ctx)
}

func (p *plane) repair(ctx context.Context, f failure) error {
	began := time.Now()
	if host := p.harmed; host != "" {
		p.harmed = ""
		if err := p.undo(ctx, f, host); err != nil {
			return err
		}
	}
	if err := waitFor(ctx, "everything to work again", func() error { return p.ready(ctx) }); err != nil {
		return err
	}
	switch {
	case f.restartsData():
		p.rested = time.Now().Add(recovery)
	case f.part == balancerPart:
		p.rested = began.Add(acquaintance - 2*time.Second) // the clients have run for these
	case f.what == lossy:
		p.lossy = began
	}
	return p.admin.deleteNewPods(ctx)
}

// watchAddress notes which masters have the virtual IP, until ctx ends. One without power has none.
func (p *plane) watchAddress(ctx context.Context, f failure, l *addressLog) {
	for ; ctx.Err() == nil; pause(ctx, again) {
		have, err := p.holders(ctx)
		if f.what == silent {
			have = without(have, l.old)
		}
		if err == nil {
			l.saw(have, time.Now())
		}
	}
}

// holders returns the masters that have the virtual IP.
func (p *plane) holders(ctx context.Context) (have []string, err error) {
	for _, h := range p.Hosts() {
		if !slices.Contains(p.Masters, h.Name()) {
			continue
		}
		has, err := h.Has(ctx, netip.MustParseAddr(virtual))
		if err != nil {
			return nil, err
		}
		if has {
			have = append(have, h.Name())
		}
	}
	return have, nil
}

// addressHolder returns the master that has the virtual IP, if exactly one does.
func (p *plane) addressHolder(ctx context.Context) (string, error) {
	have, err := p.holders(ctx)
	if err != nil || len(have) != 1 {
		return "", cmp.Or(err, fmt.Errorf("the virtual IP is on %q", have))
	}
	return have[0], nil
}
