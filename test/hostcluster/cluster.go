// Package hostcluster controls masters on the systemd hosts of package hosts, for tests and
// benchmarks. The hosts are prepared as a user would prepare them.
package hostcluster

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/hosts"
)

// The binaries, as the hosts see them.
const (
	Hactl   = binDir + "/hactl"
	Kubectl = kubeDir + "/kubectl"

	binDir  = "/opt/hactl/bin"
	kubeDir = "/opt/hactl/kube"
)

// Cluster is a lab whose hosts have the binaries of hactl and Kubernetes.
type Cluster struct{ *hosts.Lab }

// Up boots the hosts, which have neither a token nor a configuration. bin is the directory with hactl,
// podmaster and kube/. The caller must call Down.
func Up(ctx context.Context, bin string, cfg hosts.Config) (*Cluster, error) {
	bin, err := filepath.Abs(bin)
	if err != nil {
		return nil, err
	}
	kube := filepath.Join(bin, "kube")
	if _, err := os.Stat(kube); err != nil {
		return nil, fmt.Errorf("%w: run `make build kube` first", err)
	}
	cfg.Binds = append(slices.Clone(cfg.Binds), hosts.Bind{Source: bin, Target: binDir}, hosts.Bind{Source: kube, Target: kubeDir})
	if testing.Testing() { // the commands in bench/ measure what users get
		Inject(&cfg)
	}
	if err := endShared(); err != nil {
		return nil, err
	}
	lab, err := hosts.Up(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return &Cluster{lab}, nil
}

// Names returns the names of all hosts.
func (c *Cluster) Names() (names []string) {
	for _, h := range c.Hosts() {
		names = append(names, h.Name())
	}
	return names
}

// Each calls f for the named hosts, concurrently.
func (c *Cluster) Each(names []string, f func(*hosts.Host) error) error {
	var wg sync.WaitGroup
	errs := make([]error, len(names))
	for i, name := range names {
		wg.Go(func() {
			h, err := c.Named(name)
			if err == nil {
				err = f(h)
			}
			errs[i] = err
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// PowerOn boots the named hosts, concurrently.
func (c *Cluster) PowerOn(ctx context.Context, names ...string) error {
	return c.Each(names, func(h *hosts.Host) error { return h.PowerOn(ctx) })
}

// PowerOff cuts the power of the named hosts, concurrently.
func (c *Cluster) PowerOff(ctx context.Context, names ...string) error {
	return c.Each(names, func(h *hosts.Host) error { return h.PowerOff(ctx) })
}

// Command prepares a command on a host.
func (c *Cluster) Command(ctx context.Context, host string, argv ...string) (*exec.Cmd, error) {
	h, err := c.Named(host)
	if err != nil {
		return nil, err
	}
	return h.Command(ctx, argv...)
}

// Exec runs a command on a host, and returns its standard output.
func (c *Cluster) Exec(ctx context.Context, host string, argv ...string) (string, error) {
	h, err := c.Named(host)
	if err != nil {
		return "", err
	}
	return h.Exec(ctx, argv...)
}

// Write writes a file on a host.
func (c *Cluster) Write(ctx context.Context, host, path, text string, perm fs.FileMode) error {
	h, err := c.Named(host)
	if err != nil {
		return err
	}
	return h.WriteFile(ctx, path, []byte(text), perm)
}

// GiveToken gives the named hosts the same new join token.
func (c *Cluster) GiveToken(ctx context.Context, valid time.Duration, names ...string) error {
	token := []byte(pki.NewToken(time.Now().Add(valid)) + "\n")
	return c.Each(names, func(h *hosts.Host) error { return h.WriteFile(ctx, "/etc/hactl/token", token, 0o600) })
}

// Config returns a cluster.yaml with nothing but the named masters.
func (c *Cluster) Config(masters ...string) (string, error) {
	text := "apiVersion: hactl/v1alpha1\nkind: Cluster\nname: prod\nmasters:\n"
	for _, name := range masters {
		h, err := c.Named(name)
		if err != nil {
			return "", err
		}
		text += fmt.Sprintf("  - {name: %s, address: %s}\n", name, h.Address())
	}
	return text, nil
}

// Configure writes Config(masters...) to every host that is on.
func (c *Cluster) Configure(ctx context.Context, masters ...string) error {
	text, err := c.Config(masters...)
	if err != nil {
		return err
	}
	return c.Each(c.Names(), func(h *hosts.Host) error {
		if s, err := h.Status(ctx); err != nil || s.State != hosts.On {
			return err
		}
		return h.WriteFile(ctx, "/etc/hactl/cluster.yaml", []byte(text), 0o644)
	})
}

// Report returns what `hactl status` says on a host. It also returns an error unless the cluster is
// healthy.
func (c *Cluster) Report(ctx context.Context, host string) (r status.Report, err error) {
	out, exit := c.Exec(ctx, host, Hactl, "status", "-o", "json")
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		return r, errors.Join(err, exit)
	}
	if r.Verdict != status.Healthy {
		return r, fmt.Errorf("%s: %v", r.Verdict, r.Reasons)
	}
	return r, exit
}

// TLS returns the credentials in a kubeconfig of the first host, such as admin.conf, for a client that
// may connect to any address of the API.
func (c *Cluster) TLS(ctx context.Context, kubeconfig string) (*tls.Config, error) {
	text, err := c.Host(1).ReadFile(ctx, "/etc/kubernetes/"+kubeconfig)
	if err != nil {
		return nil, err
	}
	k, err := pki.ParseKubeconfig(text)
	if err != nil {
		return nil, err
	}
	conf, err := k.TLS()
	if err != nil {
		return nil, err
	}
	conf.ServerName = pki.APIServerName
	return conf, nil
}
