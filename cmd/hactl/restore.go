package main

import (
	"fmt"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/restore"
	"github.com/hactl/hactl/internal/ops/worker"
)

func restoreCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "restore",
		Usage:     "restore the cluster from a backup: run the same command on every master",
		ArgsUsage: "[FILE|-|NAME|dir:///directory[/NAME]|s3://bucket/prefix[/NAME]]",
		Description: "Run it on all masters, in any order. They can be empty machines, with other addresses or in another number, or\n" +
			"running masters that are to return to an earlier state. The first configured master restores the data, the others\n" +
			"join it. Everything is checked before anything is changed, and old data is kept. If it is interrupted, run it again\n" +
			"to continue. Old members that come back later are kept out. See docs/backup.md and docs/disaster.md\n\n" +
			"    hactl restore --identity recovery.key s3://backups/prod\n" +
			"    hactl restore --to '2026-12-29 14:02:11'                                          # with etcd.backup.continuous\n" +
			"    hactl restore --identity recovery.key --config cluster.yaml backup.tar.zst.age    # at other addresses\n" +
			"    hactl restore --pki /mnt/old/etc/kubernetes/pki --config cluster.yaml snapshot.db # an etcd snapshot\n" +
			"    hactl restore --undo                                                              # on every master",
		Flags: append(bootstrapFlags(),
			identityFlag("the key `FILE` that opens the backup; default: this master's recovery key"),
			envList("without", "start without master `NAME`, which is not available now and may join later (repeatable)"),
			envFile("pki", "the cluster's keys for an etcd snapshot: a `DIR` like kubeadm's /etc/kubernetes/pki; default: this master's"),
			encryptionFlag(),
			envBool("force-foreign", "restore another cluster's backup here; this machine's keys are moved aside"),
			envBool("again", "restore the same backup again; everything written since is lost"),
			envBool("allow-even", "accept an even number of masters"),
			envBool("undo", "undo an unfinished restore, or one of the last 24 hours: stop the services, and put back etcd's data, the keys and the configuration"),
			envFile("put-back", "on a stopped master: put back the old data in `DIR`, with the keys and the configuration that belong to it"),
			toFlag("restore"), skipTestFlag(), yesFlag()),
		Before: oneOptionalArgument,
		Action: func(c *cli.Context) error { return runRestore(c, e) },
	}
}

// encryptionFlag names the file with the key that encrypts Secrets.
func encryptionFlag() cli.Flag {
	return envFile("encryption-config", "for an etcd snapshot with encrypted Secrets: the `FILE` with their key, as API servers read it; "+
		"default: encryption.yaml in or next to --pki")
}

// toFlag has no variable in the environment, because HACTL_TO names a master.
func toFlag(verb string) cli.Flag {
	return &cli.StringFlag{Name: "to",
		Usage: verb + " the changes after the backup, too, up to a `MOMENT`: latest, '10m ago', '2026-12-29 14:02:11' in local time, or a revision"}
}

// momentOf checks --to or --at; nil: it was not given. An empty one is an error, since a script may have lost the moment.
func momentOf(c *cli.Context, flag string) (*chain.Moment, error) {
	if !c.IsSet(flag) {
		return nil, nil
	}
	m, err := chain.ParseMoment(c.String(flag), time.Now())
	return &m, err
}

func skipTestFlag() cli.Flag {
	return envBool("skip-test-restore", "do not try the data with a temporary API server first; the restored cluster may not serve")
}

// restoreFrom reads the flags that go with the backup or snapshot that arg names.
func restoreFrom(c *cli.Context, e *env, arg string) restore.From {
	return restore.From{
		Backup: arg, To: c.String("to"), Stdin: e.stdin, Identity: c.String("identity"), PKI: c.String("pki"), EncryptionConfig: c.String("encryption-config"),
		SkipTest: c.Bool("skip-test-restore"), KubeDir: fallbackKubeDir(e),
	}
}

// fallbackKubeDir is where a test restore finds a kube-apiserver if the configured one is not installed.
func fallbackKubeDir(e *env) string {
	self, _ := os.Executable() // without it there is one directory fewer to search
	return local.DevKubeDir(self, e.getenv)
}

func runRestore(c *cli.Context, e *env) error {
	l, aside := layoutOf(c), c.String("put-back")
	if hasSource := aside != "" || c.Args().Present(); c.Bool("undo") && hasSource {
		return exitcode.Errorf(exitcode.Usage, "--undo finds the old data itself, and takes no backup or directory").
			WithHint("hactl restore --undo, or hactl restore --put-back DIR")
	}
	if to, err := momentOf(c, "to"); err != nil {
		return err
	} else if goesBack := c.Bool("undo") || aside != ""; to != nil && goesBack {
		return exitcode.Errorf(exitcode.Usage, "--undo and --put-back return to old data as it is, and take no --to").WithHint("hactl restore --to MOMENT")
	}
	machine, closeHost, err := bootstrapConfig(c, e, l, preflight.CheckToken)
	if err != nil {
		return err
	}
	defer closeHost()
	machine.Name = nameOf(c, e)
	o := restore.Options{
		Machine: machine, Without: c.StringSlice("without"), From: restoreFrom(c, e, c.Args().First()), Timeout: c.Duration("timeout"),
		Confirm: confirmer(c, e, refuseUnattended), StartHint: startCommand(l, e),
	}
	switch {
	case c.Bool("undo"):
		return restore.Undo(c.Context, o)
	case aside != "":
		return restore.PutBack(c.Context, o, aside)
	}
	if err := worker.RefuseAsMaster(l); err != nil {
		return err
	}
	o.Again, o.Foreign, o.AcceptAmbiguous = overrides(c, e, "again"), overrides(c, e, "force-foreign"), overrides(c, e, "yes")
	if name, dir := devMaster(l, e); name != "" {
		o.StopHint = "hactl dev down" + dir + ", or with the --dir of another cluster that runs there; then the same command again"
	}
	result, err := restore.Run(c.Context, o)
	if result == nil {
		return err
	}
	result.AddWorkloads(c.Context, l)
	return printRestored(e, result, asJSON(c))
}

// printRestored prints the result. Its last lines say whether anything was restored, and what is left
// to do.
func printRestored(e *env, r *restore.Result, asJSON bool) (err error) {
	switch {
	case asJSON:
		err = writeJSON(e.stdout, r)
	case r.Start != nil && !r.Unchanged:
		printBootstrap(e, r.Start)
		if len(r.Start.Starting) > 0 && r.Start.Report != nil { // then the status is not printed
			for _, w := range r.Start.Report.Workloads.Waiting {
				fmt.Fprintf(e.stdout, "so far, %s\n  try: %s\n", w.Text, w.Hint)
			}
		}
		fmt.Fprintln(e.stderr, "Next, once all masters are back, on one of them: hactl token rotate")
	}
	if len(r.Rotated) > 0 && !r.DryRun {
		fmt.Fprintln(e.stderr, "The backup's keys are in use again. Once the cluster runs, rotate those that had been retired:")
		for _, k := range r.Rotated {
			fmt.Fprintf(e.stderr, "  %s: %s\n", k.What, k.Command)
		}
	}
	if r.Unchanged {
		fmt.Fprintf(e.stderr, "\nNothing was restored: %s has already been restored from this backup, and keeps what was written since.\n"+
			"To go back to the backup once more: the same command with --again, on every master\n", r.Start.Cluster)
	}
	return err
}
