package cert

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/config/networks"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/collect"
)

// Options says whose certificates are meant, and for Renew, which.
type Options struct {
	Layout layout.Layout
	Master string // its name in the configuration; empty: the name in its certificates
	// Names are files in the PKI directory (etcd/peer) or kubeconfigs (admin); none: all.
	Names    []string
	Due      bool // instead of Names: what is missing, expires soon or differs from the configuration
	NewKeys  bool
	DryRun   bool
	Progress io.Writer // gets a line if the configuration cannot be used
}

// List returns the master's certificates, and marks those that differ from the configuration.
func List(o Options) ([]pki.Cert, error) {
	host, hostErr := o.host()
	store, err := o.store(host)
	if err != nil {
		return nil, err
	}
	certs, err := store.Certs(pki.Kubeconfigs(o.Layout.Kubernetes())...)
	if err != nil {
		return nil, pki.WithHint(err)
	}
	if hostErr != nil {
		fmt.Fprintf(o.Progress, "not compared with the configuration: %v\n", hostErr)
	}
	if host == nil {
		return certs, nil
	}
	leaves, err := host.Leaves()
	if err != nil {
		return nil, err
	}
	return certs, pki.WithHint(store.MarkOutdated(certs, leaves))
}

// Renew reissues certificates and kubeconfigs, but never a CA. It returns the changes that it has made
// even if it fails.
func Renew(o Options) (changes []pki.Change, err error) {
	host, err := o.host()
	switch {
	case o.Due && err != nil:
		return nil, err
	case o.Due && host == nil:
		return nil, exitcode.Errorf(exitcode.Failed, "without a configuration nothing says which certificates are due").
			WithHint("hactl cert renew%s reissues all of them as they are", o.Layout.RootFlag())
	case o.Due:
		changes, err = host.EnsureCertificates(o.DryRun)
		return changes, pki.WithHint(err)
	case err != nil:
		fmt.Fprintf(o.Progress, "the names stay as they are: %v\n", err)
	}
	changes, err = o.renewNamed(host)
	return changes, pki.WithHint(err)
}

// RenewCAs renews the CAs that have expired, or will within a year, and then the certificates that end with them.
// files contain CAs' certificates that their owners have issued again. It returns the changes that it has made even if
// it fails.
func RenewCAs(o Options, files []string) ([]pki.Change, error) {
	store, err := o.store(nil)
	if err != nil {
		return nil, err
	}
	changes, err := store.RenewCAs(files...)
	if err != nil || o.DryRun {
		return changes, pki.WithHint(err)
	}
	o.Due = true
	more, err := Renew(o)
	for _, ch := range more { // their reasons describe the old files, and would read as faults of the new ones
		changes = append(changes, pki.Change{File: ch.File, Why: "written again"})
	}
	return changes, err
}

// renewNamed reissues Names, or everything; host may be nil.
func (o Options) renewNamed(host *master.Host) ([]pki.Change, error) {
	store, err := o.store(host)
	if err != nil {
		return nil, err
	}
	r := pki.Renewal{Kubeconfigs: pki.Kubeconfigs(o.Layout.Kubernetes()), NewKeys: o.NewKeys}
	if host != nil {
		leaves, err := host.Leaves()
		if err != nil {
			return nil, err
		}
		r.Leaves = &leaves
	}
	for _, name := range o.Names {
		if k := strings.TrimSuffix(name, ".conf"); slices.Contains(pki.KubeconfigNames(), k) {
			name = o.Layout.Kubeconfig(k)
		}
		r.Names = append(r.Names, strings.TrimSuffix(name, ".crt"))
	}
	return store.Renew(r)
}

// host returns the configured master to which the certificates belong; nil without a configuration.
func (o Options) host() (*master.Host, error) {
	cluster, err := networks.Load(o.Layout)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	name := o.Master
	if name == "" {
		for name = range collect.Locals(cluster, o.Layout) {
		}
	}
	if name == "" {
		return nil, exitcode.Errorf(exitcode.Usage, "this machine is none of the configuration's masters").
			WithHint("hactl cert renew --name m1%s", o.Layout.RootFlag())
	}
	return master.New(cluster, name, o.Layout, master.Binaries{})
}

func (o Options) store(host *master.Host) (*pki.Store, error) {
	return pki.New(pki.Config{Dir: o.Layout.PKI(), DryRun: o.DryRun, Bound: host != nil && host.Bound(), RBAC: host != nil && host.RBAC()})
}
