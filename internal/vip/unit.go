package vip

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/hactl/hactl/internal/base/secret"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/internal/vip/link"
)

// RunUnit is the unit hactl-vip. It takes part in moving c's virtual IP until ctx ends, with cluster.yaml's
// settings, the master's balancer, and its supervisor's watchdog.
func RunUnit(ctx context.Context, c *config.Cluster, self config.Master, l layout.Layout, log *slog.Logger) error {
	// The unit of an older release names no files.
	dir := filepath.Join(l.PKI(), "etcd")
	files := pki.Files{
		Cert: cmp.Or(os.Getenv("HACTL_VIP_CERTFILE"), filepath.Join(dir, "healthcheck-client.crt")),
		Key:  cmp.Or(secret.FileName(os.Getenv("HACTL_VIP_KEYFILE")), filepath.Join(dir, "healthcheck-client.key")),
		CA:   filepath.Join(dir, "ca.crt"),
	}
	if files.Key == etcdlock.KeyOnStdin { // hooks do not inherit it
		if err := process.SetUndumpable(); err != nil {
			return err
		}
		var stop func()
		ctx, stop = etcdlock.UntilDeleted(ctx, files.Key, log)
		defer stop()
	}
	conf, err := pki.ClientTLS(files)
	if err != nil {
		return err
	}
	own := self.EtcdClientURL()
	others := slices.DeleteFunc(c.EtcdClientURLs(), func(url string) bool { return url == own })
	client, err := etcdlock.Dial(etcdlock.Config{Endpoints: append([]string{own}, others...), TLS: conf, Logger: log, Pin: new(etcddata.Pin(l.State()))})
	if err != nil {
		return err
	}
	defer client.Close()
	lock, err := client.Lock(config.VIPSingleton)
	if err != nil {
		return err
	}
	me, err := process.Self()
	if err != nil {
		return err
	}
	hooks := c.FrontDoor.VIPHooks
	keeper, err := New(Config{
		Places: link.Places(c.FrontDoor, self), Lock: lock, SingleMaster: len(c.Masters) == 1,
		Candidate: etcdlock.Candidate{Name: self.Name, Address: self.Address, ID: rand.Text(), Since: time.Now().UTC(), Host: me.Host, PID: me.PID, Start: me.Start},
		Alive: func(c etcdlock.Candidate) bool {
			return process.Identity{Host: c.Host, PID: c.PID, Start: c.Start}.Alive()
		},
		Balancer: balancer{lb.NewClient(l.LBAdminSocket()), c.VirtualAddresses()},
		Hooks:    Hooks{Take: hooks.Take, Release: hooks.Release, Timeout: hooks.Limit(), Repeat: hooks.Repeat, PendingFile: l.VIPTokenFile()},
		Report:   notifier(sdNotify), Logger: log,
	})
	if err != nil {
		return err
	}
	return keeper.Run(ctx)
}

// notifier tells the supervisor the state when it changes, and otherwise only that the process is alive, about
// once a second. systemd announces each READY=1 on the bus, whereupon the agent reads the whole unit again.
func notifier(send func(string) error) func(string) {
	last, at := "", time.Time{}
	return func(state string) {
		switch {
		case state != last:
			at = time.Now()
			if send("READY=1\nWATCHDOG=1\nSTATUS="+strings.ReplaceAll(state, "\n", "; ")) == nil {
				last = state
			}
		case time.Since(at) > time.Second:
			at = time.Now()
			_ = send("WATCHDOG=1") // the next one follows soon
		}
	}
}

func sdNotify(message string) error {
	_, err := sd.SdNotify(false, message)
	return err
}

// balancer is the master's own, through its admin socket.
type balancer struct {
	*lb.Client
	addresses []string
}

func (b balancer) Check(ctx context.Context) (usable int, err error) {
	s, err := b.Status(ctx)
	if err != nil {
		return 0, err
	}
	for _, backend := range s.Backends {
		if backend.Usable {
			usable++
		}
	}
	return usable, serves(s, b.addresses)
}

// serves is Check's verdict. A balancer without a ready API server tries all that listen, so it counts as
// serving: in an overloaded cluster, slow answers are better than no address.
func serves(s lb.Status, addresses []string) error {
	for _, address := range addresses {
		if !slices.Contains(s.Listen, address) {
			return fmt.Errorf("the balancer does not listen on %s", address)
		}
	}
	tried := func(b lb.BackendStatus) bool {
		return !b.Drained && !b.Removed && !b.Foreign && b.Probe.Answer != pool.Gone.String()
	}
	switch {
	case s.Why == lb.WhyStopping:
		return errors.New("the balancer is stopping")
	case !slices.ContainsFunc(s.Backends, tried):
		return ErrNoBackend
	case s.LosesPackets():
		return ErrLossy
	}
	return nil
}
