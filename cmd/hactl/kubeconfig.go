package main

import (
	"net/url"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/kubeconfig"
	"github.com/hactl/hactl/internal/master/access"
	"github.com/hactl/hactl/internal/pki"
)

func kubeconfigCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "kubeconfig",
		Usage: "print a kubeconfig for this cluster",
		Description: "Prints this master's kubeconfig for the user. It contains a client key: keep it secret.\n" +
			"    (umask 077 && hactl kubeconfig --server https://k8s.example.com:6443 > ~/.kube/config)\n" +
			"For the user dashboard, the file is new, valid for a year, and only for `hactl dashboard --kubeconfig FILE` on another machine.",
		Flags: []cli.Flag{
			rootFlag(),
			&cli.StringFlag{Name: "server", EnvVars: []string{"HACTL_SERVER"}, Usage: "`URL` of the API; default: frontDoor.host, frontDoor.vip, or else this master's balancer"},
			&cli.StringFlag{Name: "user", Value: "admin", EnvVars: []string{"HACTL_USER"}, Usage: strings.Join(append(pki.KubeconfigNames(), access.DashboardUser), ", ")},
		},
		Action: func(c *cli.Context) error { return kubeconfigPrint(c, e) },
	}
}

// kubeconfigPluginCommand is what kubectl runs, for a kubeconfig that hactl has written on the desk.
func kubeconfigPluginCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: kubeconfig.Command, Hidden: true, SkipFlagParsing: true,
		Action: func(c *cli.Context) error { return kubeconfig.Run(c.Context, c.Args().Slice(), e.getenv, e.stdout) },
	}
}

func kubeconfigPrint(c *cli.Context, e *env) error {
	if err := noArguments(c); err != nil {
		return err
	}
	printKubeconfig := func(data []byte, err error) error {
		if err == nil {
			_, err = e.stdout.Write(data)
		}
		return err
	}
	l, user, server := layoutOf(c), c.String("user"), c.String("server")
	if user == access.DashboardUser {
		if server != "" {
			return exitcode.Errorf(exitcode.Usage, "--server is not for the user %s, whose file names all masters", user)
		}
		return printKubeconfig(access.DashboardKubeconfig(l))
	}
	if !slices.Contains(pki.KubeconfigNames(), user) {
		return exitcode.Errorf(exitcode.Usage, "there is no kubeconfig for user %q", user).WithHint("--user %s", strings.Join(append(pki.KubeconfigNames(), access.DashboardUser), ", --user "))
	}
	if server != "" {
		if u, err := url.Parse(server); err != nil || u.Scheme != "https" || u.Host == "" {
			return exitcode.Errorf(exitcode.Usage, "--server %q is not an https:// URL", server).WithHint("--server https://k8s.example.com:6443")
		}
	}
	return printKubeconfig(access.Kubeconfig(l, user, server, e.stderr))
}
