package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/cert"
	"github.com/hactl/hactl/internal/pki"
)

func certCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "cert",
		Usage: "show and renew this master's certificates, and change the keys that all masters share",
		Subcommands: []*cli.Command{
			{
				Name:   "ls",
				Usage:  "list the certificates and when they expire",
				Flags:  []cli.Flag{rootFlag(), jsonFlag("table")},
				Before: noArguments,
				Action: func(c *cli.Context) error { return certList(c, e) },
			},
			{
				Name:      "renew",
				Usage:     "reissue certificates and kubeconfigs, with the names in the configuration",
				ArgsUsage: "[NAME…]",
				Description: "NAME is a file in the PKI directory without its extension (etcd/peer), or a kubeconfig (admin). Without NAME:\n" +
					"all of them. CAs are never touched. It needs the CAs' keys on this master but no running cluster, and renews\n" +
					"expired certificates too. Running components pick up the new ones without a restart.",
				Flags: []cli.Flag{
					rootFlag(),
					envString("name", "this master's `NAME` in the configuration; default: the name in its certificates"),
					envBool("due", "only what is missing, expires soon or differs from the configuration; the agent does this regularly"),
					envBool("new-keys", "make new keys too; a leaked one works until you rotate its CA"),
					dryRunFlag(),
				},
				Action: func(c *cli.Context) error { return certRenew(c, e) },
			},
			{
				Name:      "renew-ca",
				Usage:     "give CAs that have expired, or will within a year, new certificates for the same keys",
				ArgsUsage: "[FILE…]",
				Description: "Run it on every master. It needs no running cluster. The agent then restarts the components: on one master at a\n" +
					"time, or at once if the CA had expired. FILE is a new certificate for a CA that hactl cannot sign itself.",
				Flags: []cli.Flag{
					rootFlag(), dryRunFlag(), jsonFlag("text"),
					envString("name", "this master's `NAME` in the configuration; default: the name in its certificates"),
				},
				Action: func(c *cli.Context) error { return certRenewCA(c, e) },
			},
			certRotateAllCommand(e),
			certRotateCACommand(e),
			certRotateTokensCommand(e),
			{
				Name:      "revoke-node",
				Usage:     "revoke the access of a worker whose machine or certificate was stolen",
				ArgsUsage: "NAME",
				Description: "Runs on any master. The API servers deny every write of the node, so it can neither register again nor renew its\n" +
					"certificate. The node and its pods are deleted. It lists them, and asks; without a terminal and without --yes it\n" +
					"changes nothing. If it is interrupted, run it again.",
				Flags: []cli.Flag{
					rootFlag(), yesFlag(), dryRunFlag(),
					envDuration("timeout", 2*time.Minute, resumable),
				},
				Action: func(c *cli.Context) error { return certRevokeNode(c, e) },
			},
		},
	}
}

// certReport is `cert ls -o json`: a contract, see docs/reference/json.md.
type certReport struct {
	Certificates []certRow `json:"certificates"`
}

type certRow struct {
	pki.Cert
	LeftSeconds int64 `json:"leftSeconds"`
}

func certList(c *cli.Context, e *env) error {
	certs, err := cert.List(cert.Options{Layout: layoutOf(c), Progress: e.stderr})
	if err != nil {
		return err
	}
	now := time.Now()
	if asJSON(c) {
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

func certRenew(c *cli.Context, e *env) error {
	o := cert.Options{
		Layout: layoutOf(c), Master: c.String("name"), Names: c.Args().Slice(),
		Due: c.Bool("due"), NewKeys: c.Bool("new-keys"), DryRun: c.Bool("dry-run"), Progress: e.stderr,
	}
	if chosen := len(o.Names) > 0 || o.NewKeys; o.Due && chosen {
		return exitcode.Errorf(exitcode.Usage, "--due picks the certificates itself").WithHint("hactl cert renew --due, or hactl cert renew [--new-keys] [NAME…]")
	}
	changes, err := cert.Renew(o)
	printChanges(e.stderr, changes, o.DryRun)
	return err
}

func printChanges(w io.Writer, changes []pki.Change, dryRun bool) {
	would := ""
	if dryRun {
		would = " (dry run: nothing was changed)"
	}
	for _, ch := range changes {
		fmt.Fprintf(w, "%s: %s%s\n", ch.File, ch.Why, would)
	}
}

// renewCAReport is `cert renew-ca -o json`: a contract, see docs/reference/json.md.
type renewCAReport struct {
	DryRun bool     `json:"dryRun"`
	Files  []string `json:"files"`
}

const afterRenewingCAs = `Run the same command on the other masters. The agents restart the components. Then:
  nodes         if the Kubernetes CA had expired: hactl join --worker TOKEN on workers; hactl bootstrap on masters
  kubeconfigs   get new ones: hactl kubeconfig
  pods          restart those that use the API: kubectl rollout restart`

func certRenewCA(c *cli.Context, e *env) error {
	o := cert.Options{Layout: layoutOf(c), Master: c.String("name"), DryRun: c.Bool("dry-run"), Progress: e.stderr}
	changes, err := cert.RenewCAs(o, c.Args().Slice())
	printChanges(e.stderr, changes, o.DryRun)
	switch {
	case err != nil:
		return err
	case len(changes) == 0:
		fmt.Fprintln(e.stderr, "Nothing was changed: no CA needs a new certificate.")
	case !o.DryRun:
		fmt.Fprintln(e.stderr, afterRenewingCAs)
	}
	if !asJSON(c) {
		return nil
	}
	report := renewCAReport{DryRun: o.DryRun, Files: []string{}}
	for _, ch := range changes {
		report.Files = append(report.Files, ch.File)
	}
	return writeJSON(e.stdout, report)
}

func certRevokeNode(c *cli.Context, e *env) error {
	if c.NArg() != 1 {
		return exitcode.Errorf(exitcode.Usage, "want the name of one node").WithHint("kubectl get nodes")
	}
	return cert.RevokeNode(c.Context, cert.RevokeOptions{
		Layout: layoutOf(c), Node: c.Args().First(), Timeout: c.Duration("timeout"),
		DryRun: c.Bool("dry-run"), Confirm: confirmer(c, e, previewUnattended), Progress: e.stderr,
	})
}
