package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// asideMark is in the names of everything that a restore moves aside.
const asideMark = ".before-restore-"

// putBack returns this machine to what is in aside or, if that is empty, undoes the last restore.
func putBack(c *cli.Context, e *env, aside string) error {
	l := layoutOf(c)
	if aside != "" {
		aside = filepath.Clean(aside)
	}
	switch {
	case strings.HasPrefix(aside, l.PKI()+asideMark):
		return putBackBeside(c, e, l, aside, "the keys", master.PutSecretsBack)
	case strings.HasPrefix(aside, l.ConfigFile()+asideMark):
		return putBackBeside(c, e, l, aside, "the configuration", putConfigBack)
	}
	undo, err := bootstrap.PlanUndo(l, aside)
	switch {
	case errors.Is(err, bootstrap.ErrUndone):
		change, _ := checkpoint.Pending(l)
		fmt.Fprintf(e.stderr, "%v; nothing was changed. If it does not run yet: %s\n", err, startAfterUndo(l, e, change.Stage == checkpoint.Undone))
		listAside(e, l)
		return nil
	case errors.Is(err, fs.ErrNotExist):
		listAside(e, l)
		return exitcode.Errorf(exitcode.Usage, "put back: %w", err).WithHint("hactl restore --undo, or one of: ls -d %[1]s.before-restore-* %[1]s.replaced-* %[1]s/etcd.*", l.EtcdData())
	case err != nil:
		return err
	}
	describeUndo(e, l, undo)
	if c.Bool("dry-run") {
		fmt.Fprintln(e.stderr, "dry run: nothing was changed")
		return nil
	}
	if !c.Bool("yes") {
		if on, err := confirm(e, "Return this master to its state before the restore?"); !on || err != nil {
			return err
		}
	}
	var host units.Host
	if aside == "" && l.Root == "" {
		installer, err := systemd.NewInstaller("", nil)
		if err != nil {
			return err
		}
		defer installer.Close()
		host = installer
	}
	done, err := undo.Run(c.Context, cmp.Or(nameOf(c, e), "this master"), host)
	if err != nil && exitcode.Of(err) != exitcode.Refused {
		return exitcode.Errorf(exitcode.Of(err), "%w", err).WithHint("the same command again completes it")
	}
	if err != nil {
		return err
	}
	reportUndo(e, l, undo, done)
	return nil
}

// describeUndo says what will be put back.
func describeUndo(e *env, l layout.Layout, undo *bootstrap.Undo) {
	if undo.Data == nil {
		fmt.Fprintln(e.stderr, "etcd's data stay: the restore has not replaced them")
	} else {
		fmt.Fprintf(e.stderr, "etcd's data come back from %s (%s): what was written since the restore is put aside\n", undo.Data.Dir, undo.Data)
	}
	if undo.Files == nil {
		if more := besideData(l); len(more) > 0 {
			fmt.Fprintf(e.stderr, "Nothing records which keys belong to these data. If the restore replaced them, also run hactl restore%s --put-back, before you start, with each of %s\n", rootOption(l), strings.Join(more, ", "))
		}
		return
	}
	if undo.Files.Keys {
		fmt.Fprintln(e.stderr, "the keys and certificates from before the restore come back")
	}
	if undo.Files.Config {
		fmt.Fprintln(e.stderr, "the configuration from before the restore comes back")
	}
}

func reportUndo(e *env, l layout.Layout, undo *bootstrap.Undo, done bootstrap.Undone) {
	if done.DataMovedTo != "" {
		fmt.Fprintf(e.stderr, "the restored data are kept in %s\n", done.DataMovedTo)
	}
	if done.FilesCopiedTo != "" {
		fmt.Fprintf(e.stderr, "their keys and configuration are kept in %s\n", done.FilesCopiedTo)
	}
	if cluster, err := config.Load(l); err != nil || len(cluster.Masters) > 1 {
		fmt.Fprintln(e.stderr, "Do this on all masters before you start any: one that still has the restored data keeps the others out")
	}
	fmt.Fprintf(e.stderr, "This master is as it was before the restore. Next: %s\n", startAfterUndo(l, e, done.NeedsBootstrap))
	if undo.Data != nil {
		fmt.Fprintln(e.stderr, "Then restart kubelet on every node, and the pods that watch the API: etcd's revision is lower again, and they would receive no events")
	}
}

func startAfterUndo(l layout.Layout, e *env, needsBootstrap bool) string {
	if needsBootstrap {
		return "hactl bootstrap, on all masters at the same time"
	}
	return startCommand(l, e)
}

// rootOption is what a command needs to work on l.
func rootOption(l layout.Layout) string {
	if l.Root == "" {
		return ""
	}
	return " --root " + plain.Word(l.Root)
}

// listAside lists etcd's old data on this machine, and says which are which.
func listAside(e *env, l layout.Layout) {
	all := etcdrestore.ListAside(l.EtcdData())
	if len(all) > 0 {
		fmt.Fprintln(e.stderr, "Old data, for --put-back, the last ones first:")
	}
	for _, old := range all {
		fmt.Fprintf(e.stderr, "  %s: %s\n", old.Dir, old)
	}
}

// besideData are the keys and configurations that restores have moved aside, the newest first.
func besideData(l layout.Layout) []string {
	keys, _ := filepath.Glob(l.PKI() + asideMark + "*")
	files, _ := filepath.Glob(l.ConfigFile() + asideMark + "*")
	slices.Reverse(keys)
	slices.Reverse(files)
	return append(keys, files...)
}

// putBackBeside puts back the keys or the configuration, while no other command changes the
// machine.
func putBackBeside(c *cli.Context, e *env, l layout.Layout, aside, what string, do func(layout.Layout, string) (string, error)) error {
	if _, err := os.Stat(aside); err != nil {
		return exitcode.Errorf(exitcode.Usage, "put back: %w", err).WithHint("ls -d %s* %s*", l.PKI()+asideMark, l.ConfigFile()+asideMark)
	}
	if c.Bool("dry-run") {
		fmt.Fprintf(e.stderr, "%s would become %s of this machine again; nothing was changed\n", aside, what)
		return nil
	}
	if !c.Bool("yes") {
		if on, err := confirm(e, fmt.Sprintf("Put back %s from before the restore?", what)); !on || err != nil {
			return err
		}
	}
	unlock, err := steps.Lock(l.State())
	if err != nil {
		return err
	}
	defer unlock()
	now, err := do(l, aside)
	if err != nil {
		return err
	}
	fmt.Fprintf(e.stderr, "%s from before the restore: put back; what was here is kept in %s\n", what, now)
	return nil
}

// putConfigBack installs a configuration that a restore moved aside.
func putConfigBack(l layout.Layout, aside string) (string, error) {
	text, err := os.ReadFile(aside)
	if err != nil {
		return "", err
	}
	now, err := bootstrap.SaveOldConfig(l, aside)
	if err == nil {
		err = atomicfile.Write(l.ConfigFile(), text, 0o644)
	}
	return now, err
}
