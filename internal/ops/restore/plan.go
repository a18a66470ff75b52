package restore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/local"
)

// plan finds out which master this is, refuses what must not be restored here, and works out which
// keys and files change. It changes nothing.
func (r *run) plan() (err error) {
	if err := local.RefuseDuringAdoption(r.layout); err != nil { // kubeadm's member may run, or get the data back
		return exitcode.Errorf(exitcode.Refused, "%w", err).
			WithHint("first hactl adopt commit, or hactl adopt undo. Both need etcd: if that is lost, restore on new machines")
	}
	if err := r.chooseConfig(); err != nil {
		return err
	}
	if err := r.identify(); err != nil {
		return err
	}
	if err := r.refuseLeakyPractice(); err != nil {
		return err
	}
	keysMove, err := r.keysMove()
	if err != nil {
		return err
	}
	if !r.Again && !r.AcceptAmbiguous && !r.Machine.DryRun {
		if err := r.refuseAmbiguousNewest(); err != nil {
			return err
		}
	}
	if r.rotated, err = master.RotatedKeys(r.layout, r.src.Secrets); err != nil {
		return err
	}
	r.files, err = master.PlanFiles(r.layout, r.cluster, r.src.Files, keysMove)
	return err
}

// chooseConfig prefers the given configuration to the installed one, and that to the backup's.
func (r *run) chooseConfig() (err error) {
	if r.Machine.File != "" {
		r.configFile, err = filepath.Abs(r.Machine.File)
		return err
	}
	_, err = os.Lstat(r.layout.ConfigFile())
	installed := err == nil
	if !installed && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if installed && r.Foreign {
		if r.replacesOther, err = r.otherClusterInstalled(); err != nil {
			return err
		}
	}
	if installed && !r.replacesOther {
		r.configFile = r.layout.ConfigFile()
		return nil
	}
	r.backupsConfig = true
	r.configFile, err = r.src.unpackConfig()
	return err
}

// otherClusterInstalled reports whether the installed configuration is not for the backup's cluster.
// It refuses if that configuration has drop-ins, which would apply to the backup's, too.
func (r *run) otherClusterInstalled() (bool, error) {
	c, err := local.LoadConfig(r.layout.ConfigFile(), r.layout)
	if of := r.src.Manifest.Cluster; err != nil || of == "" || c.Name == of {
		return false, err
	}
	dir := r.layout.ConfigDropIns()
	if more, _ := filepath.Glob(filepath.Join(dir, "*.yaml")); len(more) > 0 {
		return false, exitcode.Errorf(exitcode.Refused, "the files in %s belong to cluster %q, which is about to be replaced here", dir, c.Name).
			WithHint("mv %[1]s %[1]s.%[2]s; then the same command again", dir, c.Name)
	}
	return true, nil
}

// identify reads the configuration, and finds this machine in it.
func (r *run) identify() (err error) {
	if r.cluster, err = local.LoadConfig(r.configFile, r.layout); err != nil {
		return err
	}
	if of := r.src.Manifest.Cluster; of != "" && r.cluster.Name != of {
		return exitcode.Errorf(exitcode.Refused, "the backup is of cluster %q, but %s is for %q", of, r.configFile, r.cluster.Name).
			WithHint("use --config with the right cluster.yaml, or another backup; to replace this machine's cluster with the backup's: --force-foreign")
	}
	if r.self, err = local.WhoAmI(r.cluster, r.Machine.Name); err != nil {
		hint := "new machines at other addresses need a cluster.yaml that names them: --config FILE"
		if r.backupsConfig {
			hint += "; hactl backup config prints the one in the backup"
		}
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("%s", hint)
	}
	if err := r.cluster.CheckMasterCount(); err != nil && !r.Machine.AllowEven {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("use an odd number of masters, or --allow-even")
	}
	return nil
}

// repeatWindow is how long after a restore the same command is expected to mean the same backup.
const repeatWindow = 24 * time.Hour

// refuseAmbiguousNewest refuses "the newest backup" if this cluster was just restored, and has made
// that backup since. Repeating the command would then restore another backup than the first time, and
// discard what was written after it.
func (r *run) refuseAmbiguousNewest() error {
	arg := r.src.from.Backup
	_, named := backup.ParseName(path.Base(arg), 0)
	isFile := arg != "" && !strings.Contains(arg, "://")
	fixedMoment := r.src.point != nil && !r.src.latest
	if named || isFile || fixedMoment {
		return nil
	}
	own, err := etcddata.ReadGeneration(r.layout.State())
	state, _ := etcddata.InspectData(r.layout.State(), r.layout.EtcdData())
	justRestored := own.Cause == etcddata.Restoring && time.Since(own.Began) <= repeatWindow
	if err != nil || !justRestored || own.ClusterID != r.src.Manifest.EtcdID || state != etcddata.DataIntact {
		return nil //nolint:nilerr // a machine without a generation is not a member
	}
	destination := ""
	if arg != "" {
		destination = strings.TrimSuffix(arg, "/") + "/"
	}
	hint := fmt.Sprintf("name the one that you mean: %s%s goes back to that backup", destination, r.src.ID+archiveSuffix)
	if _, isBackup := backup.ParseName(own.From+archiveSuffix, 0); isBackup { // or it was an etcd snapshot
		hint += fmt.Sprintf(", and %s%s changes nothing that is already restored", destination, own.From+archiveSuffix)
	}
	if r.src.point != nil {
		hint = "to restore it once more, name the revision: --to " + r.src.fixed
	}
	return exitcode.Errorf(exitcode.Refused, "this cluster was already restored, from %s, and has made the newest backup itself since then", own.From).
		WithHint("%s", hint)
}

// announce prints the plan.
func (r *run) announce() {
	r.say("%s", r.src.about(r.cluster.Name))
	r.announceMoment()
	list := func(heading string, paths []string) {
		if len(paths) > 0 {
			r.say("%s", heading)
		}
		for _, path := range paths {
			r.say("  %s", plain.Line(path))
		}
	}
	list("These files, which the configuration names, are written:", r.files.Missing)
	list("These files differ from those in the backup, and stay as they are:", r.files.Differ)
	list("These files in the backup are ignored, because the configuration does not name them:", r.files.Unnamed)
	r.say("CronJobs that have fired since that time fire once more, and Jobs that had not finished may run again.")
	if len(r.rotated) == 0 {
		r.say("Tokens, permissions and keys that were revoked or rotated after that time become valid again.")
		return
	}
	r.say("WARNING: keys were rotated, and this restore replaces this machine's with the backup's. Retired keys become valid\n" +
		"again, even if they have leaked, and what was issued with the newer ones stops working. Rotate them again afterwards:")
	for _, k := range r.rotated {
		r.say("  %s: %s", k.What, k.Command)
	}
}
