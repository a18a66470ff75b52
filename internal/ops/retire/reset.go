package retire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
)

// The steps of reset.
const (
	StepStop  = "stop"  // stop all units
	StepUndo  = "undo"  // remove their files
	StepKeys  = "keys"  // remove certificates, keys and kubeconfigs
	StepState = "state" // remove everything else
)

// ResetSteps lists the names of reset's steps in order.
func ResetSteps() []string { return steps.Names((&resetting{converge.New(converge.Config{})}).steps()) }

func (r *resetting) steps() []steps.Step {
	return []steps.Step{
		{Name: StepStop, Do: r.StopAll},
		{Name: StepUndo, Do: r.RemoveUnits},
		{Name: StepKeys, Do: r.removeKeys},
		{Name: StepState, Do: r.removeState},
	}
}

// resetting is a reset in progress.
type resetting struct{ *converge.Master }

// ResetMaster removes what hactl put on this machine: units, keys, state. The configuration, the token
// and backups stay; it warns about a token that may still be valid. Without force it refuses while the
// machine is a voter, since that would leave its cluster with a dead member. The result is nil if the
// user declined.
func ResetMaster(ctx context.Context, cfg converge.Config, force bool) (*converge.Result, error) {
	r := &resetting{converge.New(cfg)}
	r.Result = converge.Result{DryRun: cfg.DryRun, Steps: []steps.Result{}}
	if err := r.mayReset(ctx, force); err != nil {
		return nil, err
	}
	paths, units, err := r.leftovers()
	if err != nil {
		return nil, err
	}
	if cfg.DryRun {
		fmt.Fprintf(r.Progress, "would stop and remove %s\nwould remove %s\n", orNothing(units), orNothing(paths))
		return &r.Result, nil
	}
	if len(paths)+len(units) > 0 {
		yes, err := cfg.Confirm.Ask("Wipe this machine: %s and %s?%s", orNothing(units), orNothing(paths), recoveryKeyWarning(cfg.Layout))
		if err != nil || !yes {
			return nil, err
		}
	}
	if _, err := r.OpenJournal(journal.CommandReset); err != nil {
		return nil, err
	}
	defer r.Journal.Close()
	r.Journal.Restart, r.Journal.InPlace, r.Journal.Spare = nil, nil, nil
	if err := r.RunSteps(ctx, r.steps()); err != nil {
		return &r.Result, err
	}
	// The journal is removed last: until then, running the command again continues.
	return &r.Result, r.removeAll([]string{journal.File(cfg.Layout), filepath.Join(cfg.Layout.State(), steps.LockFile)})
}

func orNothing(names []string) string { return cmp.Or(steps.List(names), "nothing") }

// mayReset refuses to wipe a voter, or data that may be a voter's if nobody can tell: they may be
// the only copy.
func (r *resetting) mayReset(ctx context.Context, force bool) error {
	err := cmp.Or(local.RefuseDuringAdoption(r.Layout), refuseKubeadmsMaster(r.Layout))
	if err != nil && !force {
		return err
	}
	if r.Cluster, err = config.Load(r.Layout); err != nil {
		switch {
		case force:
			return nil
		case errors.Is(err, fs.ErrNotExist):
			return refuseUnexplainedData(r.Layout)
		}
		return err
	}
	r.Result.Cluster = r.Cluster.Name
	if force {
		return nil
	}
	unknown := func(err error) error {
		return exitcode.Errorf(exitcode.Refused, "cannot tell whether this machine is a voter of cluster %s: %w", r.Cluster.Name, err).
			WithHint("start etcd here and on the other masters; or, if nobody needs the data in %s: hactl reset --wipe-voter", r.Layout.EtcdData())
	}
	own, err := local.ReadState(r.Layout, r.Cluster)
	if err != nil {
		return unknown(err)
	}
	onlyIntended := own.HasIntent && own.Intent.State == etcddata.Pending && !own.HasData
	if own.Phase != rendezvous.Member || onlyIntended {
		return nil // it was never started as a member
	}
	admin, err := r.Admin()
	if err != nil {
		return unknown(err)
	}
	ms, err := admin.Members(ctx)
	if err != nil {
		return unknown(err)
	}
	if own.Intent.MemberID == "" {
		return unknown(errors.New("it has etcd's data, but no record of which member they belong to"))
	}
	i := slices.IndexFunc(ms, func(m etcdadmin.MemberStatus) bool { return m.IDText != "" && m.IDText == own.Intent.MemberID })
	if i < 0 {
		return nil
	}
	switch at, err := local.CheckOriginal(r.Cluster, ms[i], r.IsLocal); {
	case at == local.Elsewhere:
		r.Say("this machine has a copy of the disk of master %s, which runs at %s and is left alone", ms[i].Name, local.HostOf(ms[i].Endpoint))
		return nil
	case ms[i].Role == etcdadmin.Learner:
		return nil
	case err != nil:
		return err
	}
	hint := "hactl leave first"
	if leaveGuard(ms, etcdadmin.Step{Kind: etcdadmin.Remove, ID: own.Intent.MemberID}) != nil {
		hint = "bring the other masters up, then hactl leave; to end the cluster: hactl reset --wipe-voter"
	}
	return exitcode.Errorf(exitcode.Refused, "this machine is a voter of cluster %s (member %s), and the others still count on it",
		r.Cluster.Name, own.Intent.MemberID).
		WithHint("%s", hint)
}

// refuseUnexplainedData is for a machine without cluster.yaml, which cannot ask whether its cluster still needs it.
func refuseUnexplainedData(l layout.Layout) error {
	intent, _ := etcddata.ReadIntent(l.State()) // without one, nothing says that the member was removed
	if _, err := os.Stat(filepath.Join(l.EtcdData(), etcddata.MemberDir, "wal")); errors.Is(err, fs.ErrNotExist) || intent.State == etcddata.Removed {
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "cannot tell whether this machine is a voter of a cluster: it has etcd's data, but no %s", l.ConfigFile()).
		WithHint("put that file back; or, if nobody needs the data in %s: hactl reset --wipe-voter", l.EtcdData())
}

// leftovers lists the files and units that there are to remove.
func (r *resetting) leftovers() (paths, units []string, err error) {
	for _, p := range append(keyPaths(r.Layout), r.Layout.State()) {
		if _, err := os.Lstat(p); err == nil {
			paths = append(paths, p)
		}
	}
	paths = append(paths, r.interruptedWrites()...)
	units, err = r.Host.Rendered()
	return paths, units, err
}

// keyPaths are the certificates and keys, the files that hactl wrote beside them, and an adoption's copies.
func keyPaths(l layout.Layout) []string {
	paths := append(keyDirs(l), pki.Kubeconfigs(l.Kubernetes())...)
	paths = append(paths, kube.EncryptionFile(l), l.AdoptionDropIn(), filepath.Dir(l.AdoptionFile()), l.Adopted(), l.AdoptionUndone(),
		l.AppliedFiles(), l.TunnelNodesFile())
	return append(paths, kube.OwnFiles(l)...)
}

// keyDirs are the directory of keys, and those into which restores moved other keys.
func keyDirs(l layout.Layout) []string {
	aside, _ := filepath.Glob(master.SecretsAsidePattern(l))
	return append([]string{l.PKI()}, aside...)
}

// recoveryKeyWarning warns if keys that open backups are removed: they may be the last copies.
func recoveryKeyWarning(l layout.Layout) string {
	files := []string{filepath.Join(l.AdoptionUndone(), filepath.Base(pki.RecoveryKeyFile))}
	for _, dir := range append(keyDirs(l), filepath.Join(l.Adopted(), "pki"), filepath.Join(filepath.Dir(l.AdoptionFile()), "pki")) {
		files = append(files, filepath.Join(dir, pki.RecoveryKeyFile))
	}
	files = slices.DeleteFunc(files, func(file string) bool { return !ondisk.Exists(file) })
	if len(files) == 0 {
		return ""
	}
	return " This removes a key that opens backups: copy " + strings.Join(files, " and ") + " first, if no other machine has it."
}

// tokenFile is the path of this master's token.
func (r *resetting) tokenFile() string {
	if r.Cluster == nil {
		return r.Layout.TokenFile()
	}
	return r.Layout.Under(r.Cluster.Token.File)
}

// interruptedWrites lists temporary files that interrupted writes left. They can contain keys or
// the token.
func (r *resetting) interruptedWrites() (left []string) {
	for _, p := range append(keyPaths(r.Layout), r.tokenFile()) {
		left = append(left, atomicfile.Leftovers(p)...)
	}
	return left
}

func (r *resetting) removeKeys(context.Context) (string, error) {
	l := r.Layout
	dirs := keyDirs(l)
	err := r.removeAll(append(slices.DeleteFunc(keyPaths(l), func(path string) bool { return slices.Contains(dirs, path) }), r.interruptedWrites()...))
	for _, dir := range dirs {
		err = errors.Join(err, r.removeKeysIn(dir, ""))
	}
	return "keys are removed" + tokenWarning(r.tokenFile(), time.Now()), err
}

// keyNames are the patterns of what hactl puts into a directory of keys, or into its subdirectory sub. Users keep
// files there, too, such as the CA of their identity provider.
func keyNames(l layout.Layout, sub string) []string {
	names := []string{".*.tmp-*"}
	if sub == "" {
		names = append(names, "etcd", pki.SignerFile, pki.RequestsDir, "sa.pub", ".making-ca-set")
		for _, path := range master.MovedWithSecrets(l) {
			names = append(names, filepath.Base(path))
		}
	}
	for _, s := range pki.Secrets(l.PKI(), l.Kubernetes()) {
		if name := filepath.Base(s.Path); filepath.Dir(s.Path) == filepath.Join(l.PKI(), sub) {
			names = append(names, name, strings.TrimSuffix(name, ".key")+".crt")
		}
	}
	return names
}

// removeKeysIn removes hactl's files in the subdirectory sub of a directory of keys, and then that if it is empty.
func (r *resetting) removeKeysIn(keys, sub string) (err error) {
	dir := filepath.Join(keys, sub)
	otherDisk := dir != r.Layout.PKI() && etcddata.IsMount(dir)
	if info, missing := os.Lstat(dir); missing != nil || !info.IsDir() || otherDisk {
		return r.removeAll([]string{dir}) // which enters neither a link nor a mount point
	}
	if sub == "" {
		err = r.removeKeysIn(keys, "etcd")
	}
	err = errors.Join(err, r.removeEntries(dir, keyNames(r.Layout, sub), filepath.Join(keys, "etcd")))
	_ = os.Remove(dir)
	return err
}

// tokenWarning warns if the token, which is not removed, may still let machines join.
func tokenWarning(file string, now time.Time) string {
	text, err := os.ReadFile(file)
	token, _ := pki.FindToken(text)
	if err != nil || pki.TokenValid(token, now) != nil {
		return ""
	}
	until := ""
	if t, err := pki.TokenUntil(token); err == nil && !t.IsZero() {
		until = " until " + t.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("; the token in %s stays: whoever has it may still get the cluster's keys%s (hactl token revoke, on a running master, ends that)",
		file, until)
}

// removeAll removes paths, except backups and what is mounted in them; it reports those. Only
// hactl's own directories are entered if they are mount points.
func (r *resetting) removeAll(paths []string) error {
	l := r.Layout
	onDisk := map[string][]string{l.EtcdData(): layout.EtcdDataEntries(), l.TestRestoreDir(): {".hactl-*", filepath.Base(l.TestRestoreMemory())}}
	var errs []error
	for _, p := range paths {
		if names, own := onDisk[p]; own && etcddata.IsMount(p) {
			errs = append(errs, r.removeEntries(p, names))
			continue
		}
		remove := mounts.RemoveAll
		if p == l.Run() {
			remove = mounts.Wipe
		}
		kept, err := remove(p, converge.BackupDirs(l, r.Cluster)...)
		for _, dir := range kept {
			r.Say("%s stays: it is a mount point, or has backups", dir)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// removeEntries removes what hactl has made in dir, except for the paths in but, and reports what else is there.
func (r *resetting) removeEntries(dir string, names []string, but ...string) error {
	own, others, err := mounts.Entries(dir, names...)
	for _, path := range others {
		r.Say("%s stays: hactl has not made it", plain.Text(path))
	}
	return errors.Join(err, r.removeAll(slices.DeleteFunc(own, func(path string) bool { return slices.Contains(but, path) })))
}

// removeState removes all state except the journal, which records that.
func (r *resetting) removeState(context.Context) (string, error) {
	l := r.Layout
	err := r.removeEntries(l.State(), layout.StateEntries(), journal.File(l), filepath.Join(l.State(), steps.LockFile))
	return "state is removed", errors.Join(err, r.removeAll([]string{l.Run()}))
}

// refuseKubeadmsMaster protects the keys of a master that kubeadm runs, which are where hactl's would be.
func refuseKubeadmsMaster(l layout.Layout) error {
	manifest := filepath.Join(l.Kubernetes(), "manifests", "kube-apiserver.yaml")
	if ondisk.Exists(manifest) {
		return exitcode.Errorf(exitcode.Refused, "kubeadm runs this master (%s), and needs the keys in %s", manifest, l.PKI()).
			WithHint("after hactl adopt undo, only remove hactl's packages; to wipe the machine: kubeadm reset first")
	}
	return nil
}
