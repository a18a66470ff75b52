package whole

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/config"
	kubeimages "github.com/hactl/hactl/internal/kube/images"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/programs"
)

// Options describe a cluster. The zero value is three masters that are also its nodes.
type Options struct {
	Masters int // m1, m2, …; default 3
	Workers int // w1, w2, …
	Spares  int // s1, s2, …: equipped like the others, but not in cluster.yaml
	// MastersAsNodes is that field of cluster.yaml; empty: hactl's default.
	MastersAsNodes string
	// DualStack gives machines, pods and Services IPv6 addresses, too.
	DualStack bool
	// Kubernetes has more fields for that section of cluster.yaml: "clusterDomain: example.test".
	Kubernetes []string
	// Kubelet is the set with the nodes' kubelet; nil: programs.Node.
	Kubelet func(root string) (programs.Set, error)
	// Config has more top-level sections, such as addons.
	Config string
	// NoMirror leaves images.mirror out, so that nodes only have what is imported.
	NoMirror bool
	// Images are pushed besides podwork, busybox and those of the enabled add-ons.
	Images []images.Image
	// Lab is the basis of the lab's configuration; its Names are replaced.
	Lab hosts.Config
}

// Cluster is a lab whose hosts have the programs of all hactl's packages, and a registry.
type Cluster struct {
	*hostcluster.Cluster
	Masters, Workers []string
	Registry         *images.Registry
}

// Up returns a cluster whose nodes and add-ons are ready. The caller must call Down.
func Up(ctx context.Context, o Options) (*Cluster, error) {
	c, err := Prepare(ctx, o)
	if err != nil {
		return nil, err
	}
	if err := c.Start(ctx); err != nil {
		ctx := context.WithoutCancel(ctx)
		return nil, errors.Join(fmt.Errorf("%w\n%s", err, c.Diagnosis(ctx)), c.Down(ctx))
	}
	return c, nil
}

// Prepare boots the hosts, fills the registry, and gives the masters cluster.yaml and a token. It takes
// hactl from bin/ of this clone. Hosts that boot from Lab.Disks stay as they are. The caller must call Down.
func Prepare(ctx context.Context, o Options) (*Cluster, error) {
	root, err := programs.FindRoot(".")
	if err != nil {
		return nil, err
	}
	cfg := o.Lab
	cfg.Names = slices.Concat(numbered("m", cmp.Or(o.Masters, 3)), numbered("w", o.Workers), numbered("s", o.Spares))
	node.EquipMachines(&cfg)
	if o.Kubelet == nil {
		o.Kubelet = programs.Node
	}
	if err := node.EquipPackage(ctx, &cfg, o.Kubelet); err != nil {
		return nil, err
	}
	lab, err := hostcluster.Up(ctx, filepath.Join(root, "bin"), cfg)
	if err != nil {
		return nil, err
	}
	c := of(lab.Lab)
	if err := c.prepare(ctx, o); err != nil {
		return nil, errors.Join(err, c.Down(context.WithoutCancel(ctx)))
	}
	return c, nil
}

// Open returns the cluster in a lab that Prepare has brought up with Lab.Detach.
func Open(name string) (*Cluster, error) {
	lab, err := hosts.Open("", name)
	if err != nil {
		return nil, err
	}
	return of(lab), nil
}

func of(lab *hosts.Lab) *Cluster {
	c := &Cluster{Cluster: &hostcluster.Cluster{Lab: lab}, Registry: images.OpenRegistry(lab)}
	for _, name := range c.Names() {
		switch name[0] {
		case 'm':
			c.Masters = append(c.Masters, name)
		case 'w':
			c.Workers = append(c.Workers, name)
		}
	}
	return c
}

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i+1))
	}
	return names
}

func (c *Cluster) prepare(ctx context.Context, o Options) error {
	text := c.file(o)
	all, err := Images(text, o.Images...)
	if err != nil {
		return err
	}
	if _, err := images.StartRegistry(ctx, c.Lab); err != nil {
		return err
	}
	if err := c.Registry.Push(ctx, all...); err != nil || o.Lab.Disks != "" {
		return err
	}
	return errors.Join(
		c.Each(c.Names(), func(h *hosts.Host) error { return node.Adapt(ctx, h) }),
		c.Each(c.Masters, func(h *hosts.Host) error { return h.WriteFile(ctx, ConfigFile, []byte(text), 0o644) }),
		c.GiveToken(ctx, 24*time.Hour, c.Masters...),
	)
}

// ConfigFile is where the masters have cluster.yaml.
const ConfigFile = "/etc/hactl/cluster.yaml"

// file returns cluster.yaml.
func (c *Cluster) file(o Options) string {
	machines := func(names []string) (list string) {
		for _, h := range c.Hosts() {
			if !slices.Contains(names, h.Name()) {
				continue
			}
			list += fmt.Sprintf("  - {name: %s, address: %s", h.Name(), h.Address())
			if o.DualStack {
				list += fmt.Sprintf(", secondAddress: %q", h.IPv6())
			}
			list += "}\n"
		}
		return list
	}
	text := "apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters:\n" + machines(c.Masters)
	if len(c.Workers) > 0 {
		text += "workers:\n" + machines(c.Workers)
	}
	if o.MastersAsNodes != "" {
		text += "mastersAsNodes: " + o.MastersAsNodes + "\n"
	}
	if o.DualStack {
		o.Kubernetes = append(slices.Clone(o.Kubernetes), `clusterCIDR: "10.244.0.0/16,fd00:244::/56"`, `serviceCIDR: "10.96.0.0/16,fd00:96::/112"`)
	}
	if len(o.Kubernetes) > 0 {
		text += "kubernetes:\n  " + strings.Join(o.Kubernetes, "\n  ") + "\n"
	}
	if !o.NoMirror {
		text += fmt.Sprintf("images: {mirror: %q}\n", images.Mirror)
	}
	return text + o.Config
}

// Images returns own, podwork, busybox, and the other images that a cluster with this cluster.yaml runs.
func Images(clusterYAML string, own ...images.Image) ([]images.Image, error) {
	c, err := config.Parse(ConfigFile, []byte(clusterYAML))
	if err != nil {
		return nil, err
	}
	names, err := builtin.Images(c, c.Addons.Enabled()...)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(append(names, kubeimages.Pause), func(name string) bool {
		return slices.ContainsFunc(own, func(i images.Image) bool { return i.Name == name })
	})
	upstream, err := images.Upstream(names...)
	return slices.Concat(upstream, []images.Image{images.Podwork(), images.Busybox()}, own), err
}

// Start bootstraps the masters, joins the workers, and waits until all is Ready.
func (c *Cluster) Start(ctx context.Context) error {
	if err := c.Bootstrap(ctx, c.Masters...); err != nil {
		return err
	}
	if err := c.Join(ctx, c.Workers...); err != nil {
		return err
	}
	return c.Await(ctx)
}

// Bootstrap runs hactl bootstrap on the named hosts, concurrently.
func (c *Cluster) Bootstrap(ctx context.Context, names ...string) error {
	return c.Each(names, func(h *hosts.Host) error {
		_, err := c.Hactl(ctx, h.Name(), "bootstrap")
		return err
	})
}

// Join runs hactl join --worker on the named hosts, concurrently.
func (c *Cluster) Join(ctx context.Context, names ...string) error {
	if len(names) == 0 {
		return nil
	}
	master, err := c.Master(ctx)
	if err != nil {
		return err
	}
	token, err := c.Hactl(ctx, master, "token", "create", "--worker")
	if err != nil {
		return err
	}
	return c.Each(names, func(h *hosts.Host) error {
		_, err := c.Hactl(ctx, h.Name(), "join", "--worker", strings.TrimSpace(token))
		return err
	})
}
