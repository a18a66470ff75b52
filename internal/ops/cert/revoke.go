package cert

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
)

// RevokeOptions is what RevokeNode needs.
type RevokeOptions struct {
	Layout   layout.Layout
	Node     string
	Timeout  time.Duration // before the question, and again after it
	DryRun   bool
	Confirm  steps.Confirm // no: as DryRun
	Progress io.Writer
}

const afterRevoking = `Node %s is shut out. What is left to you:
  Secrets   change those above, and those of pods that ran there earlier
  tokens    a worker's token gets certificates under other names: hactl token ls; hactl token revoke ID
  the CA    the node's certificates stay valid, without these rights, until: hactl cert rotate-ca kubernetes
  the name  give the new machine another one; or, after the CA was replaced:
            kubectl delete validatingadmissionpolicybinding,validatingadmissionpolicy %s
`

// RevokeNode shuts out a worker whose machine or certificate was stolen; package kube/revoke says how.
// It first lists the pods and Secrets that the node has access to.
func RevokeNode(ctx context.Context, o RevokeOptions) error {
	cluster, err := config.Load(o.Layout)
	if err != nil {
		return err
	}
	client, err := connect.API(o.Layout)
	if err != nil {
		return err
	}
	defer client.Close()
	if yes, err := o.propose(ctx, client); err != nil || !yes {
		return err
	}
	servers := map[string]*apiclient.Client{}
	for _, m := range cluster.Masters {
		servers[m.Name] = client.At("https://" + cluster.APIServerAddress(m))
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	if err := revoke.Node(ctx, client, servers, o.Node); err != nil {
		return err
	}
	fmt.Fprintf(o.Progress, afterRevoking, o.Node, revoke.PolicyName(o.Node))
	return nil
}

// propose shows what the node has access to, and reports whether it is to be revoked.
func (o RevokeOptions) propose(ctx context.Context, client *apiclient.Client) (yes bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	exposed, err := revoke.Inspect(ctx, client, o.Node)
	if err != nil {
		return false, err
	}
	if !exposed.Registered {
		fmt.Fprintf(o.Progress, "There is no node %s now; check the name. Its certificate can be shut out all the same.\n", o.Node)
	}
	fmt.Fprintf(o.Progress, "Pods to delete: %s\nSecrets that they use: %s\n",
		cmp.Or(strings.Join(exposed.Pods, ", "), "none"), cmp.Or(strings.Join(exposed.Secrets, ", "), "none"))
	if !o.DryRun {
		yes, err = o.Confirm("Deny the writes of node " + o.Node + ", and delete it with its pods?")
	}
	if err == nil && !yes {
		fmt.Fprintf(o.Progress, "\nNothing was changed. To deny the node's writes, and delete it with its pods: hactl cert revoke-node %s%s --yes\n",
			o.Node, o.Layout.RootFlag())
	}
	return yes, err
}
