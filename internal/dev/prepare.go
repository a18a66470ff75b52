package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/child"
)

// dropInFile is the name of the user's drop-in on each host.
const dropInFile = "50-dev.yaml"

// prepare does what an administrator would do before starting the hosts: it copies the
// configuration and the token to each and, in an existing cluster, updates their files. It returns
// the masters that have to join the others. stopped are the hosts that do not run. If it is
// interrupted, it can be run again.
func (f *Directory) prepare(ctx context.Context, stopped []string, cfg Config) (joining, error) {
	names := f.MasterNames()
	first := f.Layout(names[0])
	if cfg.Restore == nil {
		// Nothing may be written before this: hactl dev recover looks at which masters have their files.
		if err := f.checkQuorum(stopped); err != nil {
			return joining{}, err
		}
	}
	if err := f.writeCommon(cfg); err != nil {
		return joining{}, err
	}
	loaded, err := config.Load(first)
	if err != nil {
		return joining{}, err
	}
	if err := f.prepareEndpoint(ctx, cfg.Programs); err != nil {
		return joining{}, fmt.Errorf("prepare %s: %w", EndpointHost, err)
	}
	if restores, err := f.mustRestore(cfg); err != nil {
		return joining{}, err
	} else if restores {
		for _, name := range names[1:] {
			err = errors.Join(err, master.WriteSecrets(f.Layout(name), loaded, cfg.Restore.secrets))
		}
		return joining{restores: true, joins: names[1:]}, err
	}
	if err := f.removePartialIntents(); err != nil || !f.hasCluster() {
		return joining{}, err
	}
	who, err := f.joining(stopped)
	if err != nil {
		return joining{}, err
	}
	secrets, err := f.secrets(loaded, who)
	if err != nil {
		return joining{}, err
	}
	if who.to.Cause == etcddata.Founding {
		for _, name := range who.joins {
			fmt.Fprintf(cfg.Progress, "%s: has lost its files, and joins the others as a new member\n", name)
		}
	}
	for _, name := range who.lost {
		fmt.Fprintf(cfg.Progress, "%s: has lost its files, and too few masters are left that it could join\n", name)
		if err := f.lost(loaded, name, who.to); err != nil {
			return joining{}, fmt.Errorf("prepare %s: %w", name, err)
		}
	}
	for _, name := range names {
		if err := f.prepareMaster(ctx, loaded, name, secrets, slices.Contains(who.joins, name), cfg); err != nil {
			return joining{}, fmt.Errorf("prepare %s: %w", name, err)
		}
	}
	return who, nil
}

// writeCommon creates each host's directories, configuration and token.
func (f *Directory) writeCommon(cfg Config) error {
	token, err := f.token()
	if err != nil {
		return err
	}
	text, err := config.Marshal(f.clusterConfig(cfg.Programs.KubeBin))
	if err != nil {
		return err
	}
	dropIn, err := f.dropIn(cfg.DropIn)
	if err != nil {
		return err
	}
	if cfg.DropIn != "" {
		if err := f.checkDropIn(text, cfg.DropIn); err != nil {
			return err
		}
	}
	for _, h := range f.Hosts() {
		l := f.Layout(h)
		if err := l.MkdirAll(); err != nil {
			return err
		}
		// A host that has its files keeps its drop-in as the user left it, even if that is deleted.
		keepsOwn := cfg.DropIn == "" && ondisk.Exists(l.ConfigFile())
		if dropIn != nil && !keepsOwn {
			if err := keep(filepath.Join(l.ConfigDropIns(), dropInFile), dropIn, 0o644); err != nil {
				return err
			}
		}
		if err := keep(l.ConfigFile(), text, 0o644); err != nil {
			return err
		}
		if h == EndpointHost {
			continue // a worker has none of the masters' secrets
		}
		if err := keep(l.TokenFile(), []byte(token+"\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// checkDropIn refuses the user's file before it replaces a drop-in that works.
func (f *Directory) checkDropIn(generated []byte, file string) error {
	scratch, err := os.MkdirTemp("", "hactl-dev-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	base := filepath.Join(scratch, "cluster.yaml")
	if err := os.WriteFile(base, generated, 0o600); err != nil {
		return err
	}
	dir := f.Layout(f.MasterNames()[0]).ConfigDropIns()
	dropIns, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
	if err != nil {
		return err
	}
	if at, found := slices.BinarySearch(dropIns, filepath.Join(dir, dropInFile)); found {
		dropIns[at] = file
	} else {
		dropIns = slices.Insert(dropIns, at, file)
	}
	const hint = "correct %s, and run the same command again"
	loaded, err := config.LoadFiles(base, dropIns...)
	if err != nil {
		return exitcode.Errorf(exitcode.Of(err), "--drop-in: %w", err).WithHint(hint, file)
	}
	if faults := loaded.Unusable(); len(faults) > 0 {
		return exitcode.Errorf(exitcode.Usage, "--drop-in: %w", faults[0]).WithHint(hint, file)
	}
	return nil
}

// dropIn returns the content of file or, if that is empty, of the drop-in that the directory has; nil:
// none.
func (f *Directory) dropIn(file string) ([]byte, error) {
	if file != "" {
		text, err := os.ReadFile(file)
		if err != nil {
			err = fmt.Errorf("--drop-in: %w", err)
		}
		return text, err
	}
	for _, h := range f.Hosts() { // one may have lost its files
		text, err := os.ReadFile(filepath.Join(f.Layout(h).ConfigDropIns(), dropInFile))
		if !errors.Is(err, fs.ErrNotExist) {
			return text, err
		}
	}
	return nil, nil
}

// token returns the directory's token, which it creates if there is none.
func (f *Directory) token() (string, error) {
	for _, name := range f.MasterNames() {
		token, err := pki.ReadToken(f.Layout(name).TokenFile())
		if !errors.Is(err, fs.ErrNotExist) {
			return token, err
		}
	}
	return pki.NewToken(time.Time{}), nil
}

// clusterConfig returns the cluster's configuration without drop-ins. kubeBin is the directory with
// Kubernetes' binaries.
func (f *Directory) clusterConfig(kubeBin string) *config.Cluster {
	c := config.Default()
	c.Name = "dev"
	c.Masters = nil
	for i, name := range f.MasterNames() {
		c.Masters = append(c.Masters, config.Master{Name: name, Address: f.Address(i)})
	}
	c.FrontDoor.Host, _, _ = net.SplitHostPort(f.Info.FrontDoor)
	c.FrontDoor.Port = f.endpointPort()
	c.Kubernetes.Version = f.Info.Kube
	c.Kubernetes.BinDir = kubeBin
	if r := f.Info.Restored; r != nil {
		c.Name, c.Kubernetes.ServiceCIDR, c.Kubernetes.ClusterCIDR = r.Cluster, r.ServiceCIDR, r.ClusterCIDR
		c.Kubernetes.ClusterDomain = cmp.Or(r.ClusterDomain, config.DefaultClusterDomain)
	}
	return c
}

// secrets returns the masters' shared secrets: from any master that has all of them, first from
// those that the others join; otherwise they are created or completed on the first one. That also
// upgrades directories of older versions, which had fewer secrets.
func (f *Directory) secrets(c *config.Cluster, who joining) (rendezvous.Secrets, error) {
	names := f.MasterNames()
	for _, name := range slices.Concat(who.in, names) {
		s, err := master.ReadSecrets(f.Layout(name), c)
		if err != nil && !errors.Is(err, master.ErrIncompleteSecrets) {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if s != nil {
			return s, nil
		}
	}
	return master.EnsureSecrets(f.Layout(names[0]), c)
}

// prepareMaster updates the files of a master in an existing cluster. joins: it will become a new
// member.
func (f *Directory) prepareMaster(ctx context.Context, c *config.Cluster, name string, secrets rendezvous.Secrets, joins bool, cfg Config) error {
	l := f.Layout(name)
	if err := keepForUndo(l, joins); err != nil {
		return err
	}
	if joins && errors.Is(master.CheckSecrets(l, secrets), master.ErrEarlierSecrets) {
		aside, err := master.MoveSecretsAside(l)
		if err != nil {
			return err
		}
		fmt.Fprintf(cfg.Progress, "%s: gets the restored keys; its own, which were rotated since, are kept in %s\n", name, aside)
	}
	// A master with a complete set keeps it: during a key rotation its agent updates it.
	if own, err := master.ReadSecrets(l, c); err != nil || !master.SameCluster(own, secrets) {
		if err := master.WriteSecrets(l, c, secrets); err != nil {
			return err
		}
	}
	host, err := master.New(c, name, l, cfg.Programs)
	if err != nil {
		return err
	}
	if err := host.WriteFiles(); err != nil {
		return err
	}
	plan, err := converge.Plan(c, name, l, cfg.Programs)
	if err != nil {
		return err
	}
	return install(ctx, plan)
}

// keepForUndo copies the files of a master that is about to give up its data, for restore --undo.
func keepForUndo(l layout.Layout, joins bool) error {
	if old, err := etcddata.ReadGeneration(l.State()); joins && err == nil {
		return checkpoint.Begin(l, old.ClusterID, "")
	}
	if change, _ := checkpoint.Pending(l); !joins && change.Stage == checkpoint.Restoring && change.Backup == "" {
		return checkpoint.Finish(l) // it has joined, and dev up was interrupted right after that
	}
	return nil
}

// removePartialIntents removes the intents of an older release's dev up that was interrupted while it
// wrote them. Those name all masters as peers, so nobody could join.
func (f *Directory) removePartialIntents() error {
	var files []string
	for _, name := range f.MasterNames() {
		l := f.Layout(name)
		in, err := etcddata.ReadIntent(l.State())
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil || in.Action != etcddata.Create || in.State != etcddata.Pending || len(in.Peers) == 1 || ondisk.Exists(l.EtcdData()) {
			return err
		}
		files = append(files, etcddata.IntentFile(l.State()))
	}
	if len(files) == f.Info.Masters {
		return nil
	}
	var errs []error
	for _, file := range files {
		errs = append(errs, os.Remove(file))
	}
	return errors.Join(errs...)
}

// lost records that a master was a member of g, and has lost its files.
func (f *Directory) lost(c *config.Cluster, name string, g etcddata.Generation) error {
	return etcddata.WriteLost(f.Layout(name).State(), etcddata.NewIntent(c.Name, name, etcdconf.Peers(c)), g.ClusterID)
}

// prepareEndpoint prepares a balancer as on a worker: it has the Kubernetes CA, to verify the
// API servers, but no secrets. While that CA is being replaced, it copies the first master's.
func (f *Directory) prepareEndpoint(ctx context.Context, p master.Binaries) error {
	l := f.Layout(EndpointHost)
	link := filepath.Join(l.PKI(), "ca.crt")
	ca, err := filepath.Rel(l.PKI(), filepath.Join(f.Layout(f.MasterNames()[0]).PKI(), "ca.crt"))
	if err != nil {
		return err
	}
	if to, err := os.Readlink(link); err != nil || to != ca {
		if err := ondisk.Remove(link); err != nil {
			return err
		}
		if err := os.Symlink(ca, link); err != nil {
			return err
		}
	}
	return install(ctx, units.Plan{Layout: l, Services: []units.Service{{Unit: master.FrontDoor(l, p, f.Info.FrontDoor, f.EndpointMetrics())}}})
}

func (f *Directory) writeKubeconfig(c *config.Cluster) error {
	text, err := os.ReadFile(f.Layout(f.MasterNames()[0]).Kubeconfig("admin"))
	if err != nil {
		return err
	}
	k, err := pki.ParseKubeconfig(text)
	if err != nil {
		return err
	}
	k.Cluster, k.Server = c.Name, "https://"+f.Info.FrontDoor
	if text, err = k.Marshal(); err != nil {
		return err
	}
	return keep(f.Kubeconfig(), text, 0o600)
}

// install writes the units that a host runs from its next start on.
func install(ctx context.Context, plan units.Plan) error {
	host := child.NewHost(plan.Layout, nil)
	files, err := host.Render(ctx, plan)
	if err != nil {
		return err
	}
	return host.Install(ctx, units.ByName(files))
}

// keep writes a file unless it already has that content.
func keep(path string, content []byte, perm fs.FileMode) error {
	if old, err := os.ReadFile(path); err == nil && slices.Equal(old, content) {
		return nil
	}
	return atomicfile.Write(path, content, perm)
}
