package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/internal/pki"
)

func certRevokeNodeCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "revoke-node",
		Usage:     "shut out a worker whose machine or certificate was stolen",
		ArgsUsage: "NAME",
		Description: "Runs on any master; without --yes it only says what it would do. The API servers deny every write of the node, so it\n" +
			"can neither register again nor renew its certificate. The node and its pods are deleted. If it is interrupted, run it again.",
		Flags: []cli.Flag{
			rootFlag(),
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, EnvVars: []string{"HACTL_YES"}, Usage: "do it; without this flag nothing is changed"},
			&cli.DurationFlag{Name: "timeout", Value: 2 * time.Minute, EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "give up after this long; run the command again to continue"},
		},
		Action: func(c *cli.Context) error { return certRevokeNode(c, e) },
	}
}

const afterRevoking = `Node %s is shut out. What is left to you:
  Secrets   change those above, and those of pods that ran there earlier
  tokens    a worker's token gets certificates under other names: hactl token ls; hactl token revoke ID
  the CA    the node's certificates stay valid, without these rights, until: hactl cert rotate-ca kubernetes
  the name  give the new machine another one; or, after the CA was replaced:
            kubectl delete validatingadmissionpolicybinding,validatingadmissionpolicy %s
`

func certRevokeNode(c *cli.Context, e *env) error {
	if c.NArg() != 1 {
		return exitcode.Errorf(exitcode.Usage, "want the name of one node").WithHint("kubectl get nodes")
	}
	node, l := c.Args().First(), layoutOf(c)
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	admin := l.Kubeconfig("super-admin")
	api, err := kube.API(admin)
	if err != nil {
		return pki.WithHint(err)
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	exposed, err := revoke.Inspect(ctx, api, node)
	if err != nil {
		return err
	}
	if !exposed.Registered {
		fmt.Fprintf(e.stderr, "There is no node %s now; check the name. Its certificate can be shut out all the same.\n", node)
	}
	fmt.Fprintf(e.stderr, "Pods to delete: %s\nSecrets that they use: %s\n",
		cmp.Or(strings.Join(exposed.Pods, ", "), "none"), cmp.Or(strings.Join(exposed.Secrets, ", "), "none"))
	if !c.Bool("yes") {
		fmt.Fprintf(e.stderr, "\nNothing was changed. To deny the node's writes, and delete it with its pods: %s %s%s --yes\n", c.Command.HelpName, node, l.RootFlag())
		return nil
	}
	servers := map[string]*apiclient.Client{}
	for _, m := range cluster.Masters {
		servers[m.Name] = api.At("https://" + cluster.APIServerAddress(m))
	}
	if err := revoke.Node(ctx, api, servers, node); err != nil {
		return err
	}
	fmt.Fprintf(e.stderr, afterRevoking, node, revoke.PolicyName(node))
	return nil
}
