package main

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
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
			&cli.StringFlag{Name: "server", EnvVars: []string{"HACTL_SERVER"}, Usage: "`URL` of the API; default: frontDoor.host, or else this master's balancer"},
			&cli.StringFlag{Name: "user", Value: "admin", EnvVars: []string{"HACTL_USER"}, Usage: strings.Join(append(kubeconfigNames, dashboardUser), ", ")},
		},
		Action: func(c *cli.Context) error { return kubeconfigPrint(c, e) },
	}
}

func kubeconfigPrint(c *cli.Context, e *env) error {
	if err := noArguments(c); err != nil {
		return err
	}
	l, user, server := layoutOf(c), c.String("user"), c.String("server")
	if user == dashboardUser {
		if server != "" {
			return exitcode.Errorf(exitcode.Usage, "--server is not for the user %s, whose file names all masters", user)
		}
		return dashboardFile(l, e)
	}
	if !slices.Contains(kubeconfigNames, user) {
		return exitcode.Errorf(exitcode.Usage, "there is no kubeconfig for user %q", user).WithHint("--user %s", strings.Join(append(kubeconfigNames, dashboardUser), ", --user "))
	}
	if server != "" {
		if u, err := url.Parse(server); err != nil || u.Scheme != "https" || u.Host == "" {
			return exitcode.Errorf(exitcode.Usage, "--server %q is not an https:// URL", server).WithHint("--server https://k8s.example.com:6443")
		}
	} else {
		switch cluster, err := config.Load(l); {
		case err == nil && cluster.FrontDoor.Host != "":
			server = "https://" + cluster.FrontDoorAddress(config.Master{})
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		}
	}
	k, err := pki.ReadKubeconfig(l.Kubeconfig(user))
	if err != nil {
		return pki.WithHint(fmt.Errorf("read the kubeconfig: %w", err))
	}
	if server != "" {
		k.Server = server
	}
	unnamed(l, e, k)
	data, err := k.Marshal()
	if err != nil {
		return err
	}
	_, err = e.stdout.Write(data)
	return err
}

// unnamed warns if the API servers' certificates do not name the host of k's server: clients
// would refuse to connect. This master has one of these certificates.
func unnamed(l layout.Layout, e *env, k pki.Kubeconfig) {
	u, err := url.Parse(k.Server)
	if err != nil {
		return
	}
	file := filepath.Join(l.PKI(), "apiserver.crt")
	err = pki.CheckName(file, u.Hostname())
	var other x509.HostnameError
	switch {
	case err == nil:
	case errors.As(err, &other):
		fmt.Fprintf(e.stderr, "clients will refuse %s: the API servers' certificates do not name %s\n"+
			"try: add it to frontDoor.sans in cluster.yaml on every master; the agents issue the certificates again\n", k.Server, u.Hostname())
	default:
		fmt.Fprintf(e.stderr, "whether clients will accept %s is not known: %v\n", k.Server, err)
	}
}

// dashboardUser may only read the page that the masters' agents serve.
const dashboardUser = "dashboard"

// dashboardFile prints a file that names each master's agent, with a new certificate.
func dashboardFile(l layout.Layout, e *env) error {
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	cert, key, ca, err := newReader(l, cluster, dashboardUser)
	if err != nil {
		return pki.WithHint(err)
	}
	var all []pki.Kubeconfig
	for _, m := range cluster.Masters {
		all = append(all, pki.Kubeconfig{Cluster: m.Name, User: dashboardUser, Server: "https://" + cluster.AgentAddress(m), CA: ca, Cert: cert, Key: key})
	}
	data, err := pki.MarshalKubeconfigs(all...)
	if err != nil {
		return err
	}
	_, err = e.stdout.Write(data)
	return err
}
