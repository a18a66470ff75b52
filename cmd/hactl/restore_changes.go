package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/bootstrap"
)

// planChanges finds out what the restore does to this machine's keys and files.
func (t *restoring) planChanges() (err error) {
	if t.rotated, err = master.RotatedKeys(t.layout, t.src.secrets); err != nil {
		return err
	}
	keysMove := t.canSetAside(master.CheckSecrets(t.layout, t.src.secrets))
	t.files, err = master.PlanFiles(t.layout, t.cluster, t.src.files, keysMove)
	return err
}

// announce says what the restore does, before it asks.
func (t *restoring) announce() {
	w := t.env.stderr
	fmt.Fprintln(w, t.src.about(t.cluster.Name))
	list := func(heading string, paths []string) {
		if len(paths) > 0 {
			fmt.Fprintln(w, heading)
		}
		for _, path := range paths {
			fmt.Fprintln(w, " ", plain.Line(path))
		}
	}
	list("These files, which the configuration names, are written:", t.files.Missing)
	list("These files differ from those in the backup, and stay as they are:", t.files.Differ)
	list("These files in the backup are ignored, because the configuration does not name them:", t.files.Unnamed)
	if len(t.rotated) == 0 {
		fmt.Fprintln(w, "Tokens, permissions and keys that were revoked or rotated after that time become valid again.")
		return
	}
	t.listRotated("WARNING: keys were rotated, and this restore replaces this machine's with the backup's. Retired keys become valid\n" +
		"again, even if they have leaked, and what was issued with the newer ones stops working. Rotate them again afterwards:")
}

func (t *restoring) listRotated(heading string) {
	fmt.Fprintln(t.env.stderr, heading)
	for _, k := range t.rotated {
		fmt.Fprintf(t.env.stderr, "  %s: %s\n", k.What, k.Command)
	}
}

// report prints the result. Its last lines say whether anything was restored, and what is left to do.
func (t *restoring) report(out restored, asJSON bool) (err error) {
	out.Unchanged, out.Files = t.repeated, t.files.Missing
	for _, k := range t.rotated {
		out.RotatedKeys = append(out.RotatedKeys, k.Name)
	}
	switch {
	case asJSON:
		err = writeJSON(t.env.stdout, out)
	case out.Start != nil && !t.repeated:
		err = printBootstrap(t.env, out.Start)
		fmt.Fprintln(t.env.stderr, "Next, once all masters are back, on one of them: hactl token rotate")
	}
	if len(t.rotated) > 0 && !out.DryRun {
		t.listRotated("The backup's keys are in use again. Once the cluster runs, rotate those that had been retired:")
	}
	if t.repeated {
		fmt.Fprintf(t.env.stderr, "\nNothing was restored: %s has already been restored from this backup, and keeps what was written since.\n"+
			"To go back to the backup once more: the same command with --again, on every master\n", t.cluster.Name)
	}
	return err
}

// writeMissing installs what else this machine lacks: the configuration, and the files that it names.
func (t *restoring) writeMissing() error {
	if t.replaces && t.layout.Root != "" { // without --root it is installed already
		aside, err := bootstrap.SaveOldConfig(t.layout, t.file)
		if err == nil {
			err = os.Remove(t.layout.ConfigFile())
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(t.env.stderr, "the other cluster's configuration is kept as %s\n", aside)
	}
	if _, err := os.Stat(t.layout.ConfigFile()); errors.Is(err, fs.ErrNotExist) {
		text, err := config.Marshal(t.cluster)
		if err == nil {
			err = atomicfile.MkdirWrite(t.layout.ConfigFile(), text, 0o644, 0o755)
		}
		if err != nil {
			return err
		}
	}
	return t.files.Write()
}
