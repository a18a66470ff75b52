package bootstrap

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/preflight"
)

// ownAddresses are the addresses on this machine's interfaces.
func ownAddresses() ([]netip.Addr, error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("this machine's addresses: %w", err)
	}
	var out []netip.Addr
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			out = append(out, p.Addr().Unmap())
		}
	}
	return out, nil
}

// localState is what this machine is, according to its disk.
type localState struct {
	Phase     rendezvous.Phase
	Intent    etcddata.Intent // zero: there is none
	HasIntent bool
	HasData   bool   // there is an etcd member's log
	CA        string // fingerprint of the CAs; empty: some or all are missing
}

// Lost reports whether the machine was a member and has lost its data.
func (o localState) Lost() bool {
	return o.HasIntent && o.Intent.State == etcddata.Used && !o.HasData
}

// readLocalState determines what this machine is. Permission to create or join a cluster already
// makes it a member: a cluster may depend on it.
func readLocalState(l layout.Layout, c *config.Cluster) (localState, error) {
	var o localState
	in, err := etcddata.ReadIntent(l.State())
	switch {
	case err == nil:
		o.Intent, o.HasIntent = in, true
	case !errors.Is(err, fs.ErrNotExist):
		return o, exitcode.Errorf(exitcode.Refused, "read the intent: %w", err).
			WithHint("repair the file, or start over with hactl reset")
	}
	if _, err := os.Stat(filepath.Join(l.EtcdData(), "member", "wal")); err == nil {
		o.HasData = true
	} else if !errors.Is(err, fs.ErrNotExist) {
		return o, err
	}
	secrets, err := master.ReadSecrets(l, c)
	if err != nil && !errors.Is(err, master.ErrHalfSecrets) {
		return o, err
	}
	o.CA = secrets.Fingerprint()
	switch {
	case o.HasIntent && o.Intent.State == etcddata.Removed:
		o.Phase = rendezvous.Removed
	case o.HasIntent || o.HasData:
		o.Phase = rendezvous.Member
	case secrets != nil:
		o.Phase = rendezvous.HasSecrets
	default:
		// If only some of the secrets are here, the interrupted step runs again and completes them.
		o.Phase = rendezvous.Fresh
	}
	return o, nil
}

// WhoAmI returns the configured master that this machine is: the one called name or, if name is
// empty, the one with this machine's address or host name.
func WhoAmI(c *config.Cluster, name string) (config.Master, error) {
	addresses, err := ownAddresses()
	if err != nil {
		return config.Master{}, err
	}
	hostname, err := os.Hostname()
	if err != nil {
		return config.Master{}, err
	}
	m, err := preflight.Self(c, name, hostname, addresses)
	if err != nil {
		return m, exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("--name NAME")
	}
	return m, nil
}

// identify reads the configuration and determines which master this machine is.
func (r *run) identify() error {
	var err error
	if r.cluster, err = LoadConfig(r.cfg.File, r.cfg.Layout); err != nil {
		return err
	}
	if r.cluster.Discovery != nil {
		return exitcode.Errorf(exitcode.Usage, "the configuration names no masters, and a restore needs all of them").WithHint("use masters: instead of discovery: in %s", r.cfg.File)
	}
	if err := r.checkCount(); err != nil {
		return err
	}
	if r.text, err = config.Marshal(r.cluster); err != nil {
		return err
	}
	if r.self, err = WhoAmI(r.cluster, r.cfg.Name); err != nil {
		return r.whyUnlisted(err)
	}
	if err := r.checkInPlaceOf(); err != nil {
		return err
	}
	if err := r.checkWithout(); err != nil {
		return err
	}
	return r.checkAddress()
}

// checkCount refuses an even number of masters, unless the user insists.
func (r *run) checkCount() error {
	if err := r.cluster.CheckMasterCount(); err != nil && !r.cfg.AllowEven {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("use an odd number of masters, or --allow-even")
	}
	return nil
}

// checkWithout refuses --without for a master that does not exist, or is this one.
func (r *run) checkWithout() error {
	for _, w := range r.cfg.Without {
		switch _, known := r.cluster.MasterByName(w); {
		case !known:
			return exitcode.Errorf(exitcode.Usage, "--without %s: the configuration has no such master", w)
		case w == r.self.Name:
			return exitcode.Errorf(exitcode.Usage, "--without %s: that is this machine", w)
		}
	}
	return nil
}

// checkAddress refuses a machine that does not have its master's address.
func (r *run) checkAddress() error {
	if _, whole := r.cfg.Host.(machineHost); !whole || r.cfg.Elsewhere {
		return nil
	}
	self, err := netip.ParseAddr(r.self.Address)
	if err != nil {
		return err
	}
	addresses, err := ownAddresses()
	if err != nil || slices.Contains(addresses, self) {
		return err
	}
	return exitcode.Errorf(exitcode.Usage, "this machine does not have the address %s of master %s", r.self.Address, r.self.Name).
		WithHint("compare ip address with cluster.yaml, and correct the address there or --name; if the disk was copied from %s: give this machine its own name and address there, then hactl reset", r.self.Name)
}
