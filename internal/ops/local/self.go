package local

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Addresses are the addresses on this machine's interfaces.
func Addresses() ([]netip.Addr, error) {
	all, err := localnet.Addresses()
	if err != nil {
		return nil, fmt.Errorf("this machine's addresses: %w", err)
	}
	return all, nil
}

// State is what this machine is, according to its disk.
type State struct {
	Phase     rendezvous.Phase
	Intent    etcddata.Intent // zero: there is none
	HasIntent bool
	HasData   bool   // there is an etcd member's log
	CA        string // fingerprint of the CAs; empty: some or all are missing
}

// Lost reports whether the machine was a member and has lost its data.
func (o State) Lost() bool {
	return o.HasIntent && o.Intent.State == etcddata.Used && !o.HasData
}

// ReadState determines what this machine is. Permission to create or join a cluster already
// makes it a member: a cluster may depend on it.
func ReadState(l layout.Layout, c *config.Cluster) (State, error) {
	var o State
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
	if err != nil && !errors.Is(err, master.ErrIncompleteSecrets) {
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
	addresses, err := Addresses()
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

// Generation returns the generation that this machine is in; the zero value: none.
func Generation(l layout.Layout) (etcddata.Generation, error) {
	g, err := etcddata.ReadGeneration(l.State())
	if errors.Is(err, fs.ErrNotExist) {
		return g, nil
	}
	return g, err
}

// InWords lists masters with their addresses.
func InWords(masters []config.Master) string {
	words := make([]string, len(masters))
	for i, m := range masters {
		words[i] = m.Name + " (" + m.Address + ")"
	}
	return steps.List(words)
}
