package addon

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/addons/settings"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/collect"
)

// Options is what the functions of this package need.
type Options struct {
	Layout layout.Layout
	Name   string // of the add-on

	Stdin     io.Reader
	Paths     []string // of manifests; "-" is Stdin
	Namespace string   // for objects that name none; empty: default
	// CreateNamespace adds Namespace to the objects. One that exists is used as it is.
	CreateNamespace bool

	Policy          addons.Policy // empty: as before
	Prune           addons.Prune
	Adopt, Recreate bool // see addons.Spec

	DryRun   bool
	NoWait   bool
	Timeout  time.Duration // for the review, and again for the wait
	Confirm  steps.Confirm // called before a change that deletes something
	Caution  steps.Confirm // called instead if it only removes fields; a script need not answer
	Progress io.Writer

	fromFile bool // the objects are those of an entry in cluster.yaml
}

// etcdTimeout is how long etcd may take to respond.
const etcdTimeout = 10 * time.Second

// store is the part of addons.Store that commands use.
type store interface {
	List(context.Context) ([]addons.Addon, error)
	Objects(context.Context, addons.Record) ([]*unstructured.Unstructured, error)
	Update(context.Context, string, []*unstructured.Unstructured, func(*addons.Spec) error) (addons.Record, error)
}

// session is one command's connection to the cluster.
type session struct {
	Options
	store store
	// builtIn says that the add-on which change acts on is not a user's of the same name.
	builtIn bool
	// regenerated lists the fields in which the change may replace a value that a chart has generated.
	regenerated []string
	// prepared says that cluster.yaml enables the network, so that nodes get what it needs.
	prepared bool
	onNode   bool               // the masters are nodes
	hasCloud bool               // a cloud controller initializes the nodes
	builtIns *settings.Settings // nil: this machine is no master
	dryRun   func(context.Context, addons.Spec, []*unstructured.Unstructured) ([]applier.Change, error)
	live     func(context.Context, []*unstructured.Unstructured) ([]*unstructured.Unstructured, error)

	kubeadmsProxy func(context.Context, layout.Layout) (kubeconfig string, err error)
}

// connected calls f with a session.
func connected[T any](o Options, f func(*session) (*T, error)) (*T, error) {
	cluster, err := config.Load(o.Layout)
	if err != nil {
		return nil, err
	}
	key, err := connect.GossipKey(o.Layout)
	if err != nil {
		return nil, pki.WithHint(err)
	}
	client, err := connect.Etcd(o.Layout, cluster.EtcdClientURLs()...)
	if err != nil {
		return nil, pki.WithHint(err)
	}
	defer client.Close()
	store, err := addons.NewStore(client, key)
	if err != nil {
		return nil, err
	}
	s := &session{Options: o, store: store, prepared: cluster.Addons.Network.Enabled, onNode: cluster.MastersAreNodes(), kubeadmsProxy: kubeadmsProxy}
	s.hasCloud = cluster.HasCloud()
	for name := range collect.Locals(cluster, o.Layout) {
		s.builtIns = settings.New(settings.Config{Client: client, Store: store, Master: name, Cluster: cluster})
	}
	s.dryRun = func(ctx context.Context, spec addons.Spec, objects []*unstructured.Unstructured) ([]applier.Change, error) {
		api, err := applier.Connect(o.Layout.Kubeconfig("super-admin"))
		if err != nil {
			return nil, pki.WithHint(err)
		}
		defer api.Close()
		return api.Diff(ctx, store, o.Name, spec, objects)
	}
	s.live = func(ctx context.Context, objects []*unstructured.Unstructured) ([]*unstructured.Unstructured, error) {
		api, err := applier.Connect(o.Layout.Kubeconfig("super-admin"))
		if err != nil {
			return nil, pki.WithHint(err)
		}
		defer api.Close()
		return api.Live(ctx, objects)
	}
	return f(s)
}

func isBuiltIn(name string) bool { return slices.Contains(config.AddonNames(), name) }

// all returns the stored add-ons.
func (s *session) all(ctx context.Context) ([]addons.Addon, error) {
	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	return s.store.List(ctx)
}

// get returns the session's add-on. Its Generation is 0 if it is not stored.
func (s *session) get(ctx context.Context) (addons.Addon, error) {
	all, err := s.all(ctx)
	if i := slices.IndexFunc(all, func(a addons.Addon) bool { return a.Name == s.Name }); i >= 0 {
		return all[i], nil
	}
	return absent(s.Name), err
}

func absent(name string) addons.Addon {
	return addons.Addon{
		Record: addons.Record{Name: name, Spec: addons.Spec{BuiltIn: isBuiltIn(name), Policy: addons.Managed}},
		Status: addons.Status{State: addons.Disabled},
	}
}

// known reports whether an add-on from get can be named without giving its files.
func known(a addons.Addon) bool { return a.Generation > 0 || a.BuiltIn || a.Err != nil }

func (s *session) unknown() error {
	return exitcode.Errorf(exitcode.Usage, "there is no add-on %s", s.Name).WithHint("hactl addon ls%s", s.Layout.RootFlag())
}

// explain gives an error of etcd or Kubernetes its exit code.
func (s *session) explain(err error) error {
	_, network := errors.AsType[net.Error](err) // which a deadline is, too
	switch {
	case !steps.Uncoded(err), errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, addons.ErrInvalid), errors.Is(err, addons.ErrNotFound):
		return exitcode.Errorf(exitcode.Usage, "%w", err)
	case errors.Is(err, addons.ErrNewer):
		return exitcode.Errorf(exitcode.Refused, "%w", err)
	case network:
		return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status%s; then the same command again", s.Layout.RootFlag())
	}
	return err
}
