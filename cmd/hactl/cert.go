package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/collect"
)

// kubeconfigNames are the kubeconfigs that every master has, by file name without extension.
var kubeconfigNames = []string{"admin", "super-admin", "scheduler", "controller-manager"}

func certCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "cert",
		Usage: "show and renew this master's certificates, and change the keys that all masters share",
		Subcommands: []*cli.Command{
			{
				Name:   "ls",
				Usage:  "list the certificates and when they expire",
				Flags:  []cli.Flag{rootFlag(), jsonFlag("table")},
				Action: func(c *cli.Context) error { return certList(c, e) },
			},
			{
				Name:      "renew",
				Usage:     "reissue certificates and kubeconfigs, with the names in the configuration",
				ArgsUsage: "[NAME…]",
				Description: "NAME is a file in the folder of keys without its extension (etcd/peer), or a kubeconfig (admin). Without NAME:\n" +
					"all of them. CAs are never touched. It needs the CAs' keys on this master but no running cluster, and renews\n" +
					"expired certificates too. Running programs pick up the new ones without a restart.",
				Flags: []cli.Flag{
					rootFlag(),
					&cli.StringFlag{Name: "name", EnvVars: []string{"HACTL_NAME"}, Usage: "this master's `NAME` in the configuration; default: the name in its certificates"},
					&cli.BoolFlag{Name: "due", EnvVars: []string{"HACTL_DUE"}, Usage: "only what is missing, expires soon or differs from the configuration; the agent does this regularly"},
					&cli.BoolFlag{Name: "new-keys", EnvVars: []string{"HACTL_NEW_KEYS"}, Usage: "make new keys too, in case one has leaked"},
					&cli.BoolFlag{Name: "dry-run", EnvVars: []string{"HACTL_DRY_RUN"}, Usage: "only say what would be issued"},
				},
				Action: func(c *cli.Context) error { return certRenew(c, e) },
			},
			certRotateCACommand(e),
			certRotateTokensCommand(e),
			certRevokeNodeCommand(e),
		},
	}
}

func kubeconfigPaths(l layout.Layout) []string {
	paths := make([]string, len(kubeconfigNames))
	for i, n := range kubeconfigNames {
		paths[i] = l.Kubeconfig(n)
	}
	return paths
}

// certReport is `cert ls -o json`: a contract, see docs/pki.md.
type certReport struct {
	Certificates []certRow `json:"certificates"`
}

type certRow struct {
	pki.Cert
	LeftSeconds int64 `json:"leftSeconds"`
}

func certList(c *cli.Context, e *env) error {
	if err := noArguments(c); err != nil {
		return err
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	l := layoutOf(c)
	host, hostErr := certHost(c)
	store, err := pki.New(pki.Config{Dir: l.PKI(), Bound: host != nil && host.Bound()})
	if err != nil {
		return err
	}
	certs, err := store.Certs(kubeconfigPaths(l)...)
	if err != nil {
		return pki.WithHint(err)
	}
	if hostErr != nil {
		fmt.Fprintf(e.stderr, "not compared with the configuration: %v\n", hostErr)
	} else if host != nil {
		leaves, err := host.Leaves()
		if err != nil {
			return err
		}
		if err := store.MarkOutdated(certs, leaves); err != nil {
			return pki.WithHint(err)
		}
	}
	now := time.Now()
	if asJSON {
		report := certReport{Certificates: []certRow{}}
		for _, ct := range certs {
			left := int64(0)
			if ct.Status != pki.StatusBroken {
				left = int64(ct.Left(now).Seconds())
			}
			report.Certificates = append(report.Certificates, certRow{ct, left})
		}
		return writeJSON(e.stdout, report)
	}
	return printCerts(e.stdout, certs, now)
}

func printCerts(w io.Writer, certs []pki.Cert, now time.Time) error {
	rows := plain.Rows{{"FILE", "SUBJECT", "USAGES", "EXPIRES", "LEFT", "STATUS"}}
	for _, ct := range certs {
		if ct.Status == pki.StatusBroken {
			rows.Add(ct.File, "-", "-", "-", "-", ct.Status+": "+ct.Problem)
			continue
		}
		usages := strings.Join(ct.Usages, ",")
		if ct.CA {
			usages = "CA"
		}
		status := ct.Status
		if ct.Problem != "" {
			status += ": " + ct.Problem
		}
		rows.Add(ct.File, ct.Subject, usages, ct.NotAfter.UTC().Format("2006-01-02 15:04Z"), inWords(ct.Left(now)), status)
	}
	return plain.Table(w, rows)
}

// inWords formats a remaining time in one unit, rounded down: days or hours if there are at least
// three of them, else minutes.
func inWords(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < 0:
		return "-"
	case d >= 3*day:
		return fmt.Sprintf("%dd", d/day)
	case d >= 3*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	default:
		return fmt.Sprintf("%dm", d/time.Minute)
	}
}

// certHost is the configured master to which these certificates belong; nil without a
// configuration.
func certHost(c *cli.Context) (*master.Host, error) {
	l := layoutOf(c)
	cluster, err := config.Load(l)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	name := c.String("name")
	if name == "" {
		for name = range collect.Locals(cluster, l) {
		}
	}
	if name == "" {
		return nil, exitcode.Errorf(exitcode.Usage, "this machine is none of the configuration's masters").WithHint("hactl cert renew --name m1")
	}
	return master.New(cluster, name, l, master.Programs{})
}

func certRenew(c *cli.Context, e *env) error {
	host, err := certHost(c)
	switch {
	case c.Bool("due") && (c.Args().Present() || c.Bool("new-keys")):
		return exitcode.Errorf(exitcode.Usage, "--due picks the certificates itself").WithHint("hactl cert renew --due, or hactl cert renew [--new-keys] [NAME…]")
	case c.Bool("due") && err != nil:
		return err
	case c.Bool("due") && host == nil:
		return exitcode.Errorf(exitcode.Failed, "without a configuration nothing says which certificates are due").WithHint("hactl cert renew reissues all of them as they are")
	case err != nil:
		fmt.Fprintf(e.stderr, "the names stay as they are: %v\n", err)
	}
	var changes []pki.Change
	if c.Bool("due") {
		changes, err = host.EnsureCertificates(c.Bool("dry-run"))
	} else {
		changes, err = renewPicked(c, host)
	}
	would := ""
	if c.Bool("dry-run") {
		would = " (dry run: nothing was changed)"
	}
	for _, ch := range changes {
		fmt.Fprintf(e.stderr, "%s: %s%s\n", ch.File, ch.Why, would)
	}
	return pki.WithHint(err)
}

// renewPicked reissues what the arguments name, or everything; host may be nil.
func renewPicked(c *cli.Context, host *master.Host) ([]pki.Change, error) {
	l := layoutOf(c)
	store, err := pki.New(pki.Config{Dir: l.PKI(), DryRun: c.Bool("dry-run"), Bound: host != nil && host.Bound()})
	if err != nil {
		return nil, err
	}
	r := pki.Renewal{Kubeconfigs: kubeconfigPaths(l), NewKeys: c.Bool("new-keys")}
	if host != nil {
		leaves, err := host.Leaves()
		if err != nil {
			return nil, err
		}
		r.Leaves = &leaves
	}
	for _, name := range c.Args().Slice() {
		for _, k := range kubeconfigNames {
			if name == k || name == k+".conf" {
				name = l.Kubeconfig(k)
			}
		}
		r.Names = append(r.Names, strings.TrimSuffix(name, ".crt"))
	}
	return store.Renew(r)
}
