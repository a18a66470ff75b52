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
	"github.com/hactl/hactl/test/hostcluster"
)

// worker is a machine beside the masters with a balancer of its own, as every worker has it. The
// clients connect to it.
const worker = "w1"

// hactl is a control plane as hactl makes it.
type hactl struct{ *masters }

// asHactl gives the worker its balancer.
func (p *plane) asHactl(ctx context.Context) error {
	p.stack = hactl{p.masters}
	p.parts = map[string]string{
		etcdPart: "^[^ ]*/hactl etcd run", apiServerPart: "^[^ ]*/kube-apiserver ", balancerPart: "^[^ ]*/hactl lb run",
		schedulerPart: "^[^ ]*/kube-scheduler ", podmasterPart: "^[^ ]*/podmaster .*" + config.KubeScheduler,
	}
	w, err := p.Named(worker)
	if err != nil {
		return err
	}
	ca, err := p.Host(1).ReadFile(ctx, "/etc/kubernetes/pki/ca.crt")
	if err != nil {
		return err
	}
	if err := w.WriteFile(ctx, "/etc/kubernetes/pki/ca.crt", ca, 0o644); err != nil {
		return err
	}
	// As in docs/load-balancer.md.
	const script = `install -d -m 0700 /var/lib/hactl
` + hostcluster.Hactl + ` config render-units --worker --dir /etc/systemd/system
systemctl daemon-reload && systemctl enable --now hactl-lb.socket hactl-lb.service`
	if err := p.do(ctx, worker, "sh", "-ec", script); err != nil {
		return err
	}
	p.client, err = newClient(ctx, p.masters, w.Address().String())
	return err
}

func (h hactl) where(ctx context.Context, part string) (string, error) {
	if part == balancerPart {
		return worker, nil
	}
	r, err := h.Report(ctx, names[0])
	for _, s := range r.Singletons {
		if s.Name == part && s.Holder != "" {
			return s.Holder, nil
		}
	}
	return "", errors.Join(err, fmt.Errorf("nobody holds %s", part))
}

// settle waits until the scheduler's lease is a short one (docs/podmaster.md), as it is ten seconds
// after it began, but not forever: on a busy machine etcd may be too slow for that.
func (h hactl) settle(ctx context.Context) error {
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); pause(ctx, time.Second/2) {
		text, err := h.etcdctl(ctx, "get", "--print-value-only", etcdlock.Root+schedulerPart+"/beat")
		if err != nil || strings.Contains(text, `"standsMillis"`) {
			return err
		}
	}
	return ctx.Err()
}

func (h hactl) ready(ctx context.Context) error {
	if _, err := h.Report(ctx, names[0]); err != nil {
		return err
	}
	text, err := h.Exec(ctx, worker, hostcluster.Hactl, "lb", "status", "-o", "json")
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
	return nil
}

// resumed restarts the podmasters: one that has lost a short lease avoids them for a day.
func (h hactl) resumed(ctx context.Context, host string) error {
	return h.do(ctx, host, "systemctl", "restart", "podmaster@*")
}

// tellWhy prints what hactl's programs have logged since a failure began, on each host that is on.
func (m *masters) tellWhy(ctx context.Context, since time.Time) {
	for _, h := range m.Hosts() {
		text, err := h.Exec(ctx, "journalctl", "--no-pager", "-o", "short-precise", "-u", "hactl*", fmt.Sprintf("--since=@%d", since.Unix()))
		fmt.Fprintf(os.Stderr, "=== %s, %v (%v)\n%s", h.Name(), since.Format(time.StampMilli), err, text)
	}
}
