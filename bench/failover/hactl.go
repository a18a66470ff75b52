package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/status"
)

// hactl is a control plane as hactl makes it.
type hactl struct{ p *plane }

func (hactl) pattern(part string) string {
	return map[string]string{
		etcdPart: "^[^ ]*/hactl etcd run", apiServerPart: "^[^ ]*/kube-apiserver ", balancerPart: "^[^ ]*/hactl lb run",
		schedulerPart: "^[^ ]*/kube-scheduler ", podmasterPart: "^[^ ]*/podmaster .*" + config.KubeScheduler,
	}[part]
}

func (h hactl) scheduler(ctx context.Context) (string, error) {
	r, err := h.p.Report(ctx, h.p.Masters[0])
	for _, s := range r.Singletons {
		if s.Name == schedulerPart && s.Holder != "" {
			return s.Holder, nil
		}
	}
	return "", errors.Join(err, errors.New("nobody holds the scheduler"))
}

func (h hactl) settle(ctx context.Context, f failure) error {
	if f.at == schedulerPart && f.what == silent {
		return h.shortLease(ctx)
	}
	return nil
}

// standbys returns nil if both other masters would notice the loss of the address's holder.
func standbys(r *status.Report) error {
	holder := r.VIP.HeldBy()
	if holder == "" || len(r.VIP.Waiting) < len(r.Masters)-1 {
		return fmt.Errorf("the virtual IP is %+v", r.VIP)
	}
	for _, m := range r.Masters {
		for _, p := range m.Processes {
			if p.Name == config.VIPUnit && m.Name != holder && !strings.HasSuffix(p.Status, "hears "+holder) {
				return fmt.Errorf("%s says %q", m.Name, p.Status)
			}
		}
	}
	return nil
}

// shortLease waits until the scheduler's lease is a short one (docs/podmaster.md), as it is ten seconds
// after it began, but not forever: on a busy machine etcd may be too slow for that. It restarts the
// other podmasters, as a boot would: one that has lost a short lease avoids them for a day.
func (h hactl) shortLease(ctx context.Context) error {
	holder, err := h.scheduler(ctx)
	if err != nil {
		return err
	}
	for _, host := range without(h.p.Masters, holder) {
		if err := h.p.do(ctx, host, "systemctl", "restart", "podmaster@"+schedulerPart); err != nil {
			return err
		}
	}
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); pause(ctx, time.Second/2) {
		text, err := h.p.etcdctl(ctx, "get", "--print-value-only", etcdlock.Root+schedulerPart+"/beat")
		if err != nil || strings.Contains(text, `"standsMillis"`) {
			return err
		}
	}
	fmt.Fprintln(os.Stderr, "the scheduler's lease is not a short one after 20 s")
	return ctx.Err()
}

// works returns nil if the cluster is healthy, each balancer uses all API servers, and the address has its
// standbys. It asks the cheapest question first.
func (h hactl) works(ctx context.Context) error {
	text, err := h.p.Hactl(ctx, worker, "lb", "status", "-o", "json")
	if err != nil {
		return err
	}
	var s lb.Status
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return err
	}
	for _, b := range s.Backends {
		if !b.Usable {
			return fmt.Errorf("the worker's balancer does not use %s", b.Name)
		}
	}
	r, err := h.p.Report(ctx, h.p.Masters[0])
	if err != nil {
		return err
	}
	for _, balancer := range r.Balancers {
		for _, b := range balancer.Backends {
			if b.State != status.BackendReady {
				return fmt.Errorf("%s's balancer finds %s %s", balancer.Name, b.Name, b.State)
			}
		}
	}
	return standbys(&r)
}

func (h hactl) moveAddress(ctx context.Context, host string) error {
	_, err := h.p.Hactl(ctx, host, "singleton", "move", "--yes", "vip")
	return err
}

// standBy has nothing to do: the former holder is a candidate again.
func (hactl) standBy(context.Context, string) error { return nil }
