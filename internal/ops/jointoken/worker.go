package jointoken

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/pki"
)

// NewTicket creates a worker join token on a master, and publishes what a worker needs to join.
func NewTicket(ctx context.Context, l layout.Layout, cluster *config.Cluster, until time.Time, note string) (joining.Ticket, error) {
	return newTicket(ctx, l, cluster, joining.Token{Until: until, Note: note})
}

func newTicket(ctx context.Context, l layout.Layout, cluster *config.Cluster, token joining.Token) (t joining.Ticket, err error) {
	ca, err := joining.ReadCA(l.PKI())
	if err != nil {
		return t, pki.WithHint(err)
	}
	api, err := connect.API(l)
	if err != nil {
		return t, err
	}
	defer api.Close()
	// An agent publishes this too, but the machine may join before it has done so.
	err = joining.Publish(ctx, api, cluster, ca)
	if err == nil {
		t.Token, err = joining.CreateToken(ctx, api, token)
	}
	if err != nil {
		return t, unreachable(l, err)
	}
	t.Cluster, t.CA, t.Prepares = cluster.Name, ca.Trusted, joining.SettingsOf(cluster) != nil
	if !token.Until.IsZero() {
		t.Until = token.Until.UTC().Truncate(time.Second)
	}
	if cluster.FrontDoor.Endpoint() != "" {
		t.Servers = append(t.Servers, cluster.EndpointAddress(config.Master{}))
	}
	for _, m := range cluster.Masters {
		t.Servers = append(t.Servers, cluster.BalancerAddress(m))
	}
	return t, nil
}

// CreateWorker is NewTicket for a user. After a dry run it returns nil.
func CreateWorker(ctx context.Context, o Options) (*joining.Ticket, error) {
	cluster, err := config.Load(o.Layout)
	if err != nil {
		return nil, err
	}
	if o.Node != "" {
		if err := checkNode(ctx, o, cluster); err != nil {
			return nil, err
		}
	}
	if o.DryRun {
		fmt.Fprintf(o.Progress, "would create a worker token for %s, valid %s\n", cluster.Name, untilWords(o.Until))
		return nil, nil
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	t, err := newTicket(ctx, o.Layout, cluster, joining.Token{Until: o.Until, Note: "hactl token create --worker, on " + host, Node: o.Node})
	return &t, err
}

// checkNode refuses a token for a revoked node. A token that could not be held to the node's name is a usage error,
// as in releases without such tokens; hactl apply then asks for an ordinary one.
func checkNode(ctx context.Context, o Options, cluster *config.Cluster) error {
	if len(validation.IsDNS1123Subdomain(o.Node)) > 0 {
		return exitcode.Errorf(exitcode.Usage, "--node %q: want lower-case letters, digits, - and .", o.Node).WithHint("--node w1")
	}
	api, err := connect.API(o.Layout)
	if err != nil {
		return err
	}
	defer api.Close()
	revoked, err := joining.Revoked(ctx, api, o.Node)
	anyName := false
	if err == nil {
		anyName, err = joining.ApprovesAnyName(ctx, api)
	}
	switch {
	case err != nil:
		return unreachable(o.Layout, err)
	case revoked:
		return exitcode.Errorf(exitcode.Refused, "node %s was revoked", o.Node).WithHint("give the new machine another name (docs/workers.md#a-stolen-worker)")
	case !kube.RBAC(cluster):
		return exitcode.Errorf(exitcode.Usage, "--node needs RBAC among the cluster's authorizers").WithHint("the same command without --node")
	case anyName:
		return exitcode.Errorf(exitcode.Usage, "--node would have no effect: this cluster approves any node's certificate for every bootstrap token").
			WithHint("kubectl get clusterrolebindings -o wide | grep nodeclient; remove the group system:bootstrappers there, or leave out --node")
	}
	return nil
}

// listWorkers lists the workers' tokens. There are none on a machine that is not a master; if no
// API server responds, it says so.
func listWorkers(ctx context.Context, o Options) []joining.Token {
	api, err := connect.API(o.Layout)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var tokens []joining.Token
	if err == nil {
		defer api.Close()
		tokens, err = joining.Tokens(ctx, api)
	}
	if err != nil {
		fmt.Fprintln(o.Progress, plain.Text("cannot list the workers' tokens: "+err.Error()))
	}
	return tokens
}

// RevokeWorkers revokes the worker join tokens with the given IDs. Nodes that joined with them stay.
func RevokeWorkers(ctx context.Context, o Options, ids []string) error {
	api, err := connect.API(o.Layout)
	if err != nil {
		return err
	}
	defer api.Close()
	if o.DryRun {
		for _, id := range ids {
			fmt.Fprintf(o.Progress, "would revoke the worker token %s\n", id)
		}
		return nil
	}
	if yes, err := o.Confirm("Revoke " + strings.Join(ids, ", ") + ", so that no worker can join that way?"); err != nil || !yes {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	for _, id := range ids {
		if err := joining.RevokeToken(ctx, api, id); err != nil {
			return revokeFailed(o.Layout, err)
		}
		fmt.Fprintf(o.Progress, "the worker token %s is revoked; nodes that joined with it stay\n", id)
	}
	return nil
}

func revokeFailed(l layout.Layout, err error) error {
	var answer *apiclient.Error
	switch {
	case errors.Is(err, joining.ErrNoToken):
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("hactl token ls%s", l.RootFlag())
	case errors.As(err, &answer) || apiclient.ObstacleOf(err) != nil:
		return err
	}
	return unreachable(l, err)
}
