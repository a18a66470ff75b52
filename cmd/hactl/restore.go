package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/steps"
)

func restoreCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "restore",
		Usage:     "restore the cluster from a backup: run the same command on every master",
		ArgsUsage: "[FILE|-|NAME|dir:///folder[/NAME]|s3://bucket/prefix[/NAME]]",
		Description: "Run it on all masters, in any order. They can be empty machines, with other addresses or in another number, or\n" +
			"running masters that are to return to an earlier state. The first configured master restores the data, the others\n" +
			"join it. Everything is checked before anything is changed, and old data are kept. If it is interrupted, run it again\n" +
			"to continue. Old members that come back later are kept out. See docs/backup.md and docs/disaster.md\n\n" +
			"    hactl restore --identity recovery.key s3://backups/prod\n" +
			"    hactl restore --identity recovery.key --config cluster.yaml backup.tar.zst.age    # at other addresses\n" +
			"    hactl restore --pki /mnt/old/etc/kubernetes/pki --config cluster.yaml snapshot.db # an etcd snapshot\n" +
			"    hactl restore --undo                                                              # on every master",
		Flags: append(bootstrapFlags(),
			&cli.StringFlag{Name: "identity", Aliases: []string{"i"}, TakesFile: true, EnvVars: []string{"HACTL_IDENTITY"}, Usage: "the key `FILE` that opens the backup; default: this master's recovery key"},
			&cli.StringSliceFlag{Name: "without", EnvVars: []string{"HACTL_WITHOUT"}, Usage: "start without master `NAME`, which is not available now and may join later (repeatable)"},
			&cli.StringFlag{Name: "pki", TakesFile: true, EnvVars: []string{"HACTL_PKI"}, Usage: "the cluster's keys for an etcd snapshot: a `FOLDER` like kubeadm's /etc/kubernetes/pki; default: this master's"},
			&cli.StringFlag{Name: encryptionFlag, TakesFile: true, EnvVars: []string{"HACTL_ENCRYPTION_CONFIG"}, Usage: "for an etcd snapshot with encrypted Secrets: the `FILE` with their key, as API servers read it; default: encryption.yaml in or beside --pki"},
			&cli.BoolFlag{Name: "force-foreign", EnvVars: []string{"HACTL_FORCE_FOREIGN"}, Usage: "restore another cluster's backup here; this machine's keys are moved aside"},
			&cli.BoolFlag{Name: "again", EnvVars: []string{"HACTL_AGAIN"}, Usage: "restore the same backup again; everything written since is lost"},
			&cli.BoolFlag{Name: "allow-even", EnvVars: []string{"HACTL_ALLOW_EVEN"}, Usage: "accept an even number of masters"},
			&cli.BoolFlag{Name: "undo", EnvVars: []string{"HACTL_UNDO"}, Usage: "undo the last restore, finished or not: stop the services, and put back etcd's data, the keys and the configuration"},
			&cli.StringFlag{Name: "put-back", TakesFile: true, EnvVars: []string{"HACTL_PUT_BACK"}, Usage: "on a stopped master: put back the old data in `FOLDER`, with the keys and the configuration that belong to it"},
			skipTestFlag(), yesFlag()),
		Action: func(c *cli.Context) error { return runRestore(c, e) },
	}
}

// restored is what `restore -o json` prints: a contract, see docs/backup.md.
type restored struct {
	Backup   string               `json:"backup"`
	Manifest backup.Manifest      `json:"manifest"`
	Master   string               `json:"master"`
	DryRun   bool                 `json:"dryRun,omitempty"`
	Etcd     etcdrestore.Restored `json:"etcd,omitzero"`
	Start    *bootstrap.Result    `json:"start,omitempty"`
	// Unchanged: this backup had been restored before, and the data are not those in it any more.
	Unchanged   bool     `json:"unchanged,omitempty"`
	Files       []string `json:"files,omitempty"`       // written besides the keys and the configuration
	RotatedKeys []string `json:"rotatedKeys,omitempty"` // the backup's differ from those that this machine had
}

func runRestore(c *cli.Context, e *env) error {
	if c.NArg() > 1 {
		return exitcode.Errorf(exitcode.Usage, "unexpected argument %q", c.Args().Get(1)).WithHint("%s --help", c.Command.HelpName)
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	aside := c.String("put-back")
	if c.Bool("undo") && (aside != "" || c.Args().Present()) {
		return exitcode.Errorf(exitcode.Usage, "--undo finds the old data itself, and takes no backup or directory").WithHint("hactl restore --undo, or hactl restore --put-back FOLDER")
	}
	if c.Bool("undo") || aside != "" {
		return putBack(c, e, aside)
	}
	if err := noWorker(layoutOf(c)); err != nil {
		return err
	}
	err = restoreBackup(c, e, asJSON)
	if c.Bool("dry-run") {
		return err
	}
	return bootstrap.WithWayOut(layoutOf(c), c.Err() != nil, err)
}

func restoreBackup(c *cli.Context, e *env, asJSON bool) error {
	ctx := c.Context // downloading a large backup takes time; --timeout is for what follows
	src, err := openSource(ctx, c, e, c.Args().First())
	if err != nil {
		return err
	}
	defer src.close()
	t := restoring{env: e, layout: layoutOf(c), src: src, foreign: c.Bool("force-foreign")}
	defer t.clean()
	if err := t.identify(c.String("config"), nameOf(c, e)); err != nil {
		return err
	}
	if !c.Bool("allow-even") {
		if err := t.cluster.CheckMasterCount(); err != nil {
			return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("use an odd number of masters, or --allow-even")
		}
	}
	if err := t.checkKeys(); err != nil {
		return err
	}
	if !c.Bool("again") && !c.Bool("dry-run") && !c.Bool("yes") {
		if err := t.isMeant(c.Args().First()); err != nil {
			return err
		}
	}
	if err := t.planChanges(); err != nil {
		return err
	}
	out := restored{Backup: src.name, Manifest: src.manifest, Master: t.self.Name, DryRun: c.Bool("dry-run")}
	switch {
	case out.DryRun:
		out.Etcd, err = t.try(ctx)
	case t.layout.Root != "":
		out.Etcd, err = t.restoreBelow(ctx, c)
	default:
		out.Etcd, out.Start, err = t.restoreHere(ctx, c)
	}
	if err != nil {
		return err
	}
	return t.report(out, asJSON)
}

// restoring is one restore in progress.
type restoring struct {
	env     *env
	layout  layout.Layout
	src     *restoreSource
	foreign bool   // the machine may hold another cluster's keys
	file    string // the configuration to use
	scratch string // holds the backup's configuration meanwhile; empty: not needed
	// replaces: the backup's configuration replaces that of another cluster.
	replaces bool
	cluster  *config.Cluster
	self     config.Master

	files    master.FilePlan
	rotated  []master.RotatedKey
	repeated bool // an earlier command had completed this restore
}

func (t *restoring) clean() {
	if t.scratch != "" {
		_ = os.RemoveAll(t.scratch)
	}
}

// mayRestore says what will be lost, and asks for confirmation.
func (t *restoring) mayRestore(c *cli.Context, what string) (bool, error) {
	t.announce()
	if c.Bool("yes") {
		return true, nil
	}
	return confirm(t.env, what)
}

// try checks everything and changes nothing.
func (t *restoring) try(ctx context.Context) (etcdrestore.Restored, error) {
	cfg, err := etcdconf.FromConfig(t.cluster, t.layout, t.self.Name)
	if err != nil {
		return etcdrestore.Restored{}, err
	}
	t.src.trial = true
	p, err := t.prepare(ctx, cfg)
	if err != nil {
		return etcdrestore.Restored{}, err
	}
	t.announce()
	fmt.Fprintln(t.env.stderr, "the backup is whole and fits; dry run: nothing was changed")
	return p.Restored, p.Discard()
}

// restoreBelow restores into the folder of a machine that does not run here. That machine is then
// the only member.
func (t *restoring) restoreBelow(ctx context.Context, c *cli.Context) (done etcdrestore.Restored, err error) {
	if err := t.alone(ctx); err != nil {
		return done, err
	}
	if there, err := bootstrap.Restored(t.layout, t.src.id, c.Bool("again")); err == nil && there {
		fmt.Fprintf(t.env.stderr, "%s has already been restored from this backup: everything written since will be lost\n", t.self.Name)
		listAside(t.env, t.layout)
	}
	if on, err := t.mayRestore(c, fmt.Sprintf("Make %s the first master of %s in that state?", t.self.Name, t.cluster.Name)); !on || err != nil {
		return done, err
	}
	cfg, err := etcdconf.FromConfig(t.cluster, t.layout, t.self.Name)
	if err == nil {
		err = os.MkdirAll(cfg.StateDir, 0o700)
	}
	if err != nil {
		return done, err
	}
	unlock, err := steps.Lock(cfg.StateDir)
	if err != nil {
		return done, err
	}
	defer unlock()
	p, err := t.prepare(ctx, cfg)
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, p.Discard()) }()
	if err := t.alone(ctx); err != nil { // reading may have taken a long time
		return done, err
	}
	if err := etcdrestore.CheckStopped(cfg, "restore"); err != nil {
		return done, err
	}
	own, _ := etcddata.ReadGeneration(cfg.StateDir) // an empty machine has none
	if err := checkpoint.Begin(t.layout, own.ClusterID, t.src.id); err != nil {
		return done, err
	}
	if err := t.installKeys(); err != nil {
		return done, err
	}
	if err := t.writeMissing(); err != nil {
		return done, err
	}
	if done, err = p.Begin(); err != nil {
		return done, err
	}
	if err := checkpoint.Finish(t.layout); err != nil {
		return done, err
	}
	old := ""
	if done.Aside != "" {
		old = "; its old data are in " + done.Aside
	}
	fmt.Fprintf(t.env.stderr, "%s is restored%s. Next: %s\n", t.self.Name, old, startCommand(t.layout, t.env))
	return done, nil
}

// restoreHere restores on this machine, together with the other masters.
func (t *restoring) restoreHere(ctx context.Context, c *cli.Context) (done etcdrestore.Restored, start *bootstrap.Result, err error) {
	generations := func(ctx context.Context) []etcddata.Generation {
		return etcddata.GenerationsIn(api.Generations(ctx, t.cluster, t.layout, t.self.Name))
	}
	again := c.Bool("again")
	if own, err := etcddata.ReadGeneration(t.layout.State()); err == nil && !again {
		_, again = etcddata.Overtaken(own, generations(ctx)) // this machine was restored, but the others have been restored again since
	}
	there, err := bootstrap.Restored(t.layout, t.src.id, again)
	if err != nil {
		return done, nil, err
	}
	if !there && t.src.manifest.ID != "" {
		_ = keepWhileRestored(ctx, t.layout, t.src.manifest.Name()) // on a machine without a cluster there is nobody to ask
	}
	if there {
		fmt.Fprintf(t.env.stderr, "%s has already been restored from this backup: its data stay as they are, and its services are started\n", t.self.Name)
		listAside(t.env, t.layout)
	} else if on, err := t.mayRestore(c, fmt.Sprintf("Make this machine (%s) a master of %s in that state? The cluster's services on this machine will be stopped.", t.self.Name, t.cluster.Name)); !on || err != nil {
		return done, nil, err
	}
	cfg, closeSystemd, err := bootstrapConfig(c, t.env, t.layout, preflight.CheckToken)
	if err != nil {
		return done, nil, err
	}
	defer closeSystemd()
	if cfg.File = t.file; t.scratch == "" && c.String("config") == "" {
		cfg.File = "" // use the installed one
	}
	cfg.Restore = &bootstrap.Restore{
		Backup: t.src.id, MadeBy: t.src.manifest.EtcdID, Secrets: t.src.secrets, Again: again, Members: t.members(), Timeout: c.Duration("timeout"),
		Prepare:     t.prepare,
		Brings:      t.files.Missing,
		Install:     func() error { return errors.Join(t.installKeys(), t.writeMissing()) },
		Generations: generations,
	}
	start, err = bootstrap.Run(ctx, cfg)
	t.repeated = cfg.Restore.Repeated
	if there { // nothing was replaced
		t.files, t.rotated = master.FilePlan{}, nil
	}
	return cfg.Restore.Etcd, start, etcdError(err)
}

// identify reads the configuration and finds out which master this is. The configuration given
// takes precedence over the installed one, and that over the backup's.
func (t *restoring) identify(file, name string) error {
	installed := t.layout.ConfigFile()
	have, err := there(installed)
	if err == nil && have && file == "" && t.foreign {
		have, err = t.isOfBackup(installed)
		t.replaces = !have
	}
	switch {
	case err != nil:
		return err
	case file != "":
		t.file, err = filepath.Abs(file)
	case have:
		t.file = installed
	default:
		t.file, err = t.unpackConfig()
	}
	if err != nil {
		return err
	}
	if t.cluster, err = bootstrap.LoadConfig(t.file, t.layout); err != nil {
		return err
	}
	if of := t.src.manifest.Cluster; of != "" && t.cluster.Name != of {
		return exitcode.Errorf(exitcode.Refused, "the backup is of cluster %q, but %s is for %q", of, t.file, t.cluster.Name).
			WithHint("use --config with the right cluster.yaml, or another backup; to replace this machine's cluster with the backup's: --force-foreign")
	}
	t.self, err = bootstrap.WhoAmI(t.cluster, name)
	if err != nil {
		hint := "new machines at other addresses need a cluster.yaml that names them: --config FILE"
		if t.scratch != "" {
			hint += "; hactl backup config prints the one in the backup"
		}
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("%s", hint)
	}
	return nil
}

// isOfBackup reports whether the installed configuration is for the backup's cluster. If it is
// not, the backup's own replaces it, and the installed drop-ins must not apply to that.
func (t *restoring) isOfBackup(installed string) (bool, error) {
	c, err := bootstrap.LoadConfig(installed, t.layout)
	if err != nil || t.src.manifest.Cluster == "" || c.Name == t.src.manifest.Cluster {
		return true, err
	}
	dir := t.layout.ConfigDropIns()
	if more, _ := filepath.Glob(filepath.Join(dir, "*.yaml")); len(more) > 0 {
		return true, exitcode.Errorf(exitcode.Refused, "the files in %s belong to cluster %q, which is about to be replaced here", dir, c.Name).
			WithHint("mv %[1]s %[1]s.%[2]s; then the same command again", dir, c.Name)
	}
	return false, nil
}

// canSetAside reports whether err, from CheckSecrets, is about keys that may be set aside.
func (t *restoring) canSetAside(err error) bool {
	return errors.Is(err, master.ErrEarlierSecrets) || t.foreign && errors.Is(err, master.ErrForeignSecrets)
}

// checkKeys refuses a machine with another cluster's keys, unless they may be moved aside.
func (t *restoring) checkKeys() error {
	err := master.CheckSecrets(t.layout, t.src.secrets)
	if t.canSetAside(err) {
		return nil
	}
	if errors.Is(err, master.ErrForeignSecrets) {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("use another backup or, to replace this machine's cluster with the backup's, --force-foreign")
	}
	return err
}

// commandRepeated is how long after a restore the same command is expected to mean the same backup.
const commandRepeated = 24 * time.Hour

// isMeant refuses if arg is a place, and this cluster was just restored and has made the place's newest
// backup since. The same command is then about another backup than the first time, and would discard
// what was written after that one.
func (t *restoring) isMeant(arg string) error {
	_, named := backup.ParseName(path.Base(arg), 0)
	if named || arg != "" && !strings.Contains(arg, "://") {
		return nil
	}
	own, err := etcddata.ReadGeneration(t.layout.State())
	state, _ := etcddata.InspectData(t.layout.State(), t.layout.EtcdData())
	if err != nil || own.Cause != etcddata.Restoring || time.Since(own.Began) > commandRepeated || own.ClusterID != t.src.manifest.EtcdID || state != etcddata.DataWhole {
		return nil //nolint:nilerr // a machine without a generation is no member
	}
	place := ""
	if arg != "" {
		place = strings.TrimSuffix(arg, "/") + "/"
	}
	const suffix = ".tar.zst.age"
	hint := fmt.Sprintf("name the one that you mean: %s%s goes back to that backup", place, t.src.id+suffix)
	if _, isBackup := backup.ParseName(own.From+suffix, 0); isBackup { // or it was an etcd snapshot
		hint += fmt.Sprintf(", and %s%s changes nothing that is already restored", place, own.From+suffix)
	}
	return exitcode.Errorf(exitcode.Refused, "this cluster was already restored, from %s, and has made the newest backup itself since then", own.From).WithHint("%s", hint)
}

// installKeys writes the backup's keys. Different keys that are already here are moved aside.
func (t *restoring) installKeys() error {
	if t.canSetAside(master.CheckSecrets(t.layout, t.src.secrets)) {
		aside, err := master.MoveSecretsAside(t.layout)
		if err != nil {
			return err
		}
		fmt.Fprintf(t.env.stderr, "the previous keys are kept in %s\n", aside)
	}
	return master.WriteSecrets(t.layout, t.cluster, t.src.secrets)
}

// unpackConfig writes the backup's configuration and drop-ins to a folder from which they can be
// read.
func (t *restoring) unpackConfig() (string, error) {
	var zero layout.Layout
	main, more := strings.TrimPrefix(zero.ConfigFile(), "/"), strings.TrimPrefix(zero.ConfigDropIns(), "/")+"/"
	if len(t.src.files[main]) == 0 {
		return "", exitcode.Errorf(exitcode.Usage, "neither this machine nor the backup has a cluster.yaml").WithHint("--config FILE")
	}
	var err error
	if t.scratch, err = os.MkdirTemp("", "hactl-restore-"); err != nil {
		return "", err
	}
	file := filepath.Join(t.scratch, "cluster.yaml")
	for name, text := range t.src.files {
		to := file
		if dropIn, is := strings.CutPrefix(name, more); is {
			to = filepath.Join(file+".d", filepath.Base(dropIn))
		} else if name != main {
			continue
		}
		if err := atomicfile.MkdirWrite(to, text, 0o644, 0o755); err != nil {
			return "", err
		}
	}
	return file, nil
}

// elsewhere is the layout of no machine: this one's drop-ins do not belong to a backup's configuration.
var elsewhere = layout.Layout{Root: "/nonexistent"}

// configOf is the configuration with which the backup was made, or hactl's defaults.
func (t *restoring) configOf() (*config.Cluster, error) {
	if len(t.src.files) == 0 {
		return config.Default(), nil
	}
	file, err := t.unpackConfig()
	if err != nil {
		return nil, err
	}
	return bootstrap.LoadConfig(file, t.layout)
}

// members are the names of the backup's members, by their addresses.
func (t *restoring) members() map[string]string {
	at := map[string]string{}
	for _, m := range t.src.manifest.Members {
		for _, text := range m.PeerURLs {
			if u, err := url.Parse(text); err == nil {
				at[u.Hostname()] = m.Name
			}
		}
	}
	return at
}

// alone refuses while another master's etcd answers, at an address from the configuration or the
// backup: there would be two clusters.
func (t *restoring) alone(ctx context.Context) error {
	at := t.members()
	for _, m := range t.cluster.Masters {
		at[m.Address] = m.Name
	}
	delete(at, t.self.Address)
	there, err := bootstrap.Answering(ctx, at)
	if err != nil || len(there) == 0 {
		return err
	}
	stop := "stop it there first; if the cluster was restored there, use hactl join here instead"
	if name, dir := devMaster(t.layout, t.env); name != "" {
		stop = "hactl dev down" + dir + ", or with the --dir of another cluster that runs there; then the same command again"
	}
	return exitcode.Errorf(exitcode.Refused, "etcd still runs on %s: there would be two clusters", strings.Join(there, ", ")).WithHint("%s", stop)
}
