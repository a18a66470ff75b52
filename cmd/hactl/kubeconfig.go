package main

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/kubeconfig"
	"github.com/hactl/hactl/internal/desk/relay"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/master/access"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/event"
)

// builtInUsers are those whom --user names without --group and --ttl.
func builtInUsers() []string { return append(pki.KubeconfigNames(), access.DashboardUser) }

func kubeconfigCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "kubeconfig",
		Usage: "print a kubeconfig for this cluster",
		Description: "Prints a master's kubeconfig for the user. It contains a client key: keep it secret.\n" +
			"    (umask 077 && hactl kubeconfig --server https://k8s.example.com:6443 > ~/.kube/config)\n" +
			"With --group or --ttl, it makes a new one for a person, which cannot be revoked before it expires.\n" +
			"    (umask 077 && hactl kubeconfig --user ada --group developers --ttl 8h > ada.conf)\n" +
			"For the user dashboard, the file is new, valid for a year, and only for `hactl dashboard --kubeconfig FILE` on another machine.",
		Flags: slices.Concat([]cli.Flag{
			rootFlag(),
			envString("server", "`URL` of the API; default: frontDoor.host, frontDoor.vip, or else this master's balancer"),
			envStringOr("user", "admin", strings.Join(builtInUsers(), ", ")+"; or a person's name"),
			&cli.StringSliceFlag{Name: "group", Usage: "a `GROUP` of the person; repeat it, or separate groups by commas"},
			&cli.DurationFlag{Name: "ttl", Value: 8 * time.Hour, Usage: "how long the person's certificate lasts, at most a year"},
			&cli.StringFlag{Name: "write", TakesFile: true,
				Usage: "with a context: create or update `FILE`, which survives the loss of any master, but works only on this machine"},
		}, deskFlags(), sshFlags()),
		Action: func(c *cli.Context) error { return runKubeconfig(c, e) },
	}
}

// kubeconfigPluginCommand is what kubectl runs, for a kubeconfig that hactl has written on the desk.
func kubeconfigPluginCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: kubeconfig.Command, Hidden: true, SkipFlagParsing: true,
		Action: func(c *cli.Context) error { return kubeconfig.Run(c.Context, c.Args().Slice(), e.getenv, e.stdout) },
	}
}

func runKubeconfig(c *cli.Context, e *env) error {
	person, err := personOf(c)
	if err = cmp.Or(noArguments(c), err, checkKubeconfigServer(c)); err != nil {
		return err
	}
	switch desk, err := onDesk(c, e); {
	case err != nil:
		return err
	case desk:
		return onMaster(c, e, "", func(target relay.Target, _ *remote.Session, h *remote.Host) error {
			return kubeconfigFromMaster(c, e, target.Cluster, h, person)
		})
	case c.IsSet("write"):
		return exitcode.Errorf(exitcode.Usage, "--write needs a context").WithHint("--context NAME; or (umask 077 && hactl kubeconfig > FILE)")
	}
	var data []byte
	switch l, user, server := layoutOf(c), c.String("user"), c.String("server"); {
	case person != nil:
		if data, err = access.PersonKubeconfig(l, *person, server, e.stderr); err == nil {
			recordPerson(c, e, *person)
		}
	case user == access.DashboardUser:
		data, err = access.DashboardKubeconfig(l)
	default:
		data, err = access.Kubeconfig(l, user, server, e.stderr)
	}
	if err == nil {
		_, err = e.stdout.Write(data)
	}
	return err
}

// personOf returns nil if the flags name a built-in user.
func personOf(c *cli.Context) (*pki.Person, error) {
	p := &pki.Person{Name: c.String("user"), Groups: c.StringSlice("group"), TTL: c.Duration("ttl")}
	switch builtIn, wanted := slices.Contains(builtInUsers(), p.Name), c.IsSet("group") || c.IsSet("ttl"); {
	case builtIn && wanted:
		return nil, exitcode.Errorf(exitcode.Usage, "--group and --ttl are for people, not for the user %s", p.Name).
			WithHint("--user NAME; for an administrator, with --group %s", pki.OrgAdmins)
	case builtIn:
		return nil, nil
	case !wanted:
		return nil, exitcode.Errorf(exitcode.Usage, "there is no kubeconfig for user %q", p.Name).
			WithHint("--user %s; for a person, add --group GROUP or --ttl 8h", strings.Join(builtInUsers(), ", --user "))
	}
	return p, p.Check()
}

func checkKubeconfigServer(c *cli.Context) error {
	server, dashboard := c.String("server"), c.String("user") == access.DashboardUser
	writable := c.String("write") != "" && !dashboard && server == ""
	switch u, err := url.Parse(server); {
	case c.IsSet("write") && !writable:
		return exitcode.Errorf(exitcode.Usage, "--write wants a file, and neither --server nor the user %s", access.DashboardUser)
	case server == "":
	case dashboard:
		return exitcode.Errorf(exitcode.Usage, "--server is not for the user %s, whose file names all masters", access.DashboardUser)
	case err != nil || u.Scheme != "https" || u.Host == "":
		return exitcode.Errorf(exitcode.Usage, "--server %q is not an https:// URL", server).WithHint("--server https://k8s.example.com:6443")
	}
	return nil
}

// recordPerson writes an event: the master keeps no other trace of the certificate.
func recordPerson(c *cli.Context, e *env, p pki.Person) {
	appendEvent(e, layoutOf(c), event.Event{Action: "kubeconfig", Result: "ok", Detail: plain.Text(strings.Join(personFlags(p), " "))})
}

func personFlags(p pki.Person) []string {
	words := []string{"--user=" + p.Name, "--ttl=" + p.TTL.String()}
	for _, g := range p.Groups {
		words = append(words, "--group="+g)
	}
	return words
}

// kubeconfigFromMaster runs the command on h, and prints or writes the result with the addresses of all masters.
func kubeconfigFromMaster(c *cli.Context, e *env, cluster *config.Cluster, h *remote.Host, person *pki.Person) error {
	o := kubeconfig.Options{Cluster: cluster, Path: c.String("write"), Renew: person != nil, Getenv: e.getenv, Warnings: e.stderr}
	if o.Path != "" { // before a certificate is issued
		if err := kubeconfig.Check(o.Path, cluster.Name); err != nil {
			return err
		}
	}
	flags := []string{"--user=" + c.String("user")}
	if person != nil {
		flags = personFlags(*person)
	}
	data, err := remote.Hactl(c.Context, h, remote.Command{Args: append([]string{"kubeconfig", "--server=" + c.String("server")}, flags...)})
	o.Admin = data
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", h.Name(), err)
	case o.Path != "":
		if _, err = kubeconfig.Write(o); err == nil {
			fmt.Fprintf(e.stderr, "to use it: export KUBECONFIG=%s\n", plain.Word(o.Path))
		}
		return err
	case c.String("server") == "" && c.String("user") != access.DashboardUser:
		if data, err = kubeconfig.Render(o); err != nil {
			return err
		}
		if cluster.FrontDoor.Endpoint() == "" && len(cluster.Masters) > 1 {
			fmt.Fprintln(e.stderr, "each context of this kubeconfig depends on one master\n"+
				"try: --write FILE, for this machine; or frontDoor.vip or frontDoor.host in cluster.yaml")
		}
	}
	_, err = e.stdout.Write(data)
	return err
}
