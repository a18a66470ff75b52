package rotate

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

// session is the connection of one command to the cluster.
type session struct {
	Options
	cluster *config.Cluster
	what    string // the rotation's name in etcd
	self    string
	pki     *pki.Store
	key     []byte         // the gossip key
	seen    *status.Report // by the last call of ready
	etcd    *clientv3.Client
	store   *rotation.Store
	report  Report
	began   time.Time
}

// open connects to etcd. The caller closes the session.
func open(o Options, what string) (*session, error) {
	if ondisk.Exists(o.Layout.AdoptionFile()) && !o.committed {
		return nil, exitcode.Errorf(exitcode.Refused, "with a new key, hactl adopt undo could not give this cluster back to kubeadm").
			WithHint("hactl adopt commit, on every master")
	}
	r := &session{Options: o, began: time.Now(), report: Report{Rotation: what}}
	return r, r.reopen(what)
}

// reopen reads the configuration and the keys, and connects for the rotation what.
func (r *session) reopen(what string) (err error) {
	if r.cluster, err = config.Load(r.Layout); err != nil {
		return err
	}
	if r.pki, err = pki.New(pki.Config{Dir: r.Layout.PKI(), Cluster: r.cluster.Name}); err != nil {
		return err
	}
	for r.self = range collect.Locals(r.cluster, r.Layout) {
	}
	r.what, r.report.Cluster, r.report.Masters = what, r.cluster.Name, r.cluster.MasterNames()
	return r.connect(nil)
}

func (r *session) say(text string) {
	steps.SayAt(r.Progress, r.began, text)
}

// connect connects to etcd, whose servers may already have certificates from the CAs in o.
func (r *session) connect(o *rotation.Spec) (err error) {
	if r.key, err = connect.GossipKey(r.Layout); err != nil {
		return err
	}
	tlsConfig, err := master.EtcdTLS(r.Layout)
	if err != nil {
		return err
	}
	if o != nil && r.what == master.EtcdCARotation {
		for _, files := range append([]rotation.Files{o.Files}, o.Next...) {
			for _, text := range files {
				tlsConfig.RootCAs.AppendCertsFromPEM(text)
			}
		}
	}
	r.close()
	if r.etcd, err = etcdclient.New(etcdclient.Config{Endpoints: r.cluster.EtcdClientURLs(), TLS: tlsConfig}); err != nil {
		return err
	}
	r.store, err = rotation.NewStore(r.etcd, r.key, r.cluster.Name, r.what)
	return err
}

func (r *session) close() {
	if r.etcd != nil {
		_ = r.etcd.Close()
	}
}

// participants returns all that must confirm a stage: the masters, and any other members of etcd, such as
// one that joined before this machine's configuration was changed.
func (r *session) participants() ([]string, error) {
	cluster, err := config.Load(r.Layout) // it may change during a rotation
	if err != nil {
		return nil, err
	}
	names := cluster.MasterNames()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	list, err := r.etcd.MemberList(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask etcd for its members: %w", err)
	}
	for _, m := range list.Members {
		if m.Name != "" && !slices.Contains(names, m.Name) {
			names = append(names, m.Name)
		}
	}
	return names, nil
}

// unavailableAfter is how long a master must be unreachable before it counts as unavailable, because a busy one
// responds late.
const unavailableAfter = 15 * time.Second

// ready refuses while a master is unavailable: it would come back without the new key.
func (r *session) ready(ctx context.Context) error {
	refuse := func(_ context.Context, away error) error {
		hint, lost := "hactl status"+r.Layout.RootFlag(), r.seen.Lost()
		for _, name := range lost {
			hint += "; " + r.seen.RemovalHint(name)
		}
		if len(lost) > 0 && r.Layout.Root != "" {
			hint += "; hactl needs" + r.Layout.RootFlag() + " there, too"
		}
		return exitcode.Errorf(exitcode.Refused, "every master must be available: %w", away).WithHint("%s", hint)
	}
	return steps.Wait{Every: time.Second, Patience: unavailableAfter, Ended: refuse}.Until(ctx, func(ctx context.Context) (string, error) {
		report, err := api.ClusterReport(ctx, r.cluster, r.Layout)
		if err != nil {
			return "", err
		}
		r.seen = report
		return strings.Join(absent(report), "; "), nil
	})
}

// absent says which masters cannot take part, and why.
func absent(report *status.Report) []string {
	var away []string
	for _, m := range report.Masters {
		at := slices.IndexFunc(report.APIServers, func(a status.APIServer) bool { return a.Master == m.Name })
		switch {
		case !m.Agent.Reachable:
			away = append(away, m.Name+"'s agent is unreachable")
		case report.IsSpare(m.Name): // a spare has the keys, but no API server yet
		case at < 0 || report.APIServers[at].Ready != status.Yes:
			away = append(away, m.Name+"'s API server is not ready")
		}
	}
	for _, name := range report.Lost() {
		if !slices.ContainsFunc(report.Masters, func(m status.Master) bool { return m.Name == name }) {
			away = append(away, name+" is still a member of etcd, and is unreachable")
		}
	}
	return away
}

// api returns a client for the API with every right, and the API's URL.
func (r *session) api() (*http.Client, string, error) {
	k, err := pki.ReadKubeconfig(r.Layout.Kubeconfig("super-admin"))
	if err != nil {
		return nil, "", pki.WithHint(err)
	}
	client, err := k.HTTPClient()
	return client, k.Server, err
}
