package bootstrap

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
)

// The further steps of a restore.
const (
	StepBackup = "backup" // read and check all of the backup
	StepQuiet  = "quiet"  // stop the old cluster's services, and disable them
)

// Restore makes Run create the cluster from a backup. The machines find each other with the
// gossip key from the backup, since the token may have expired.
type Restore struct {
	Backup string // its name, which must be the same on all machines
	// MadeBy is the id of the cluster that made the backup. A machine that is restored late may
	// find a backup that the restored cluster has made since.
	MadeBy  string
	Secrets rendezvous.Secrets
	// Timeout limits the steps after the backup was read; 0: no limit.
	Timeout time.Duration
	// Again restores even if this machine is already in the cluster restored from this backup.
	Again bool
	// Members are the members that the backup knows, by address: an old one that still runs, and
	// is not in the configuration, would be a second cluster.
	Members map[string]string
	// Prepare reads and checks the whole backup, and stores its data for use.
	Prepare func(context.Context, etcdconf.Config) (*etcdrestore.Prepared, error)
	// Install writes the backup's keys, and other files that this machine lacks.
	Install func() error
	// Brings are those other files.
	Brings []string
	// Generations asks the other masters for their generation.
	Generations func(context.Context) []etcddata.Generation

	// Etcd is set by Run: what happened to this machine's data.
	Etcd etcdrestore.Restored
	// Repeated is set by Run: an earlier command has completed this restore, so nothing was restored.
	Repeated bool
}

// mends reports whether a component refuses to start for want of a file that the restore will write.
func (r *Restore) mends(refusal kube.Refusal) bool {
	return r != nil && slices.ContainsFunc(r.Brings, func(path string) bool { return strings.Contains(refusal.Why, path) })
}

// RestoreRecord is what the journal keeps of a restore, so that a later run can continue it.
type RestoreRecord struct {
	Backup string `json:"backup"`
	// Replaces is the id of the cluster to which this machine belonged when the restore began;
	// empty: none.
	Replaces string `json:"replaces,omitempty"`
}

// restoreRecord returns the record of the restore that begins or continues now.
func restoreRecord(last Record, backup string, again bool, l layout.Layout) (RestoreRecord, error) {
	if last.leftUnfinished(backup) {
		return *last.Restore, nil
	}
	r := RestoreRecord{Backup: backup}
	g, err := ownGeneration(l)
	if err == nil && (again || !g.restoredFrom(backup)) {
		r.Replaces = g.ClusterID
	}
	return r, err
}

// leftUnfinished reports whether the command was a restore of backup that was interrupted.
func (r Record) leftUnfinished(backup string) bool {
	return r.Command == CommandRestore && r.InterruptedAt() != "" && r.Restore != nil && r.Restore.Backup == backup
}

type generation struct{ etcddata.Generation }

func ownGeneration(l layout.Layout) (generation, error) {
	g, err := etcddata.ReadGeneration(l.State())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return generation{}, err
	}
	return generation{g}, nil
}

// restoredFrom reports whether the generation began with a restore of the backup.
func (g generation) restoredFrom(backup string) bool {
	return g.Cause == etcddata.Restoring && g.From == backup
}

// created reports whether the generation g began with the restore r.
func (r RestoreRecord) created(g etcddata.Generation) bool {
	return generation{g}.restoredFrom(r.Backup) && g.ClusterID != r.Replaces
}

// isDone reports whether this machine is in the cluster that the restore r created.
func (r RestoreRecord) isDone(l layout.Layout) (bool, error) {
	g, err := ownGeneration(l)
	return r.created(g.Generation) && !etcdrestore.HalfExchanged(l.State(), l.EtcdData()), err
}

// Restored reports whether this machine is already in the cluster restored from backup. Then the
// same command only makes sure that everything runs.
func Restored(l layout.Layout, backup string, again bool) (bool, error) {
	last, err := ReadJournal(l)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	r, err := restoreRecord(last, backup, again, l)
	if err != nil {
		return false, err
	}
	return r.isDone(l)
}

// RestoreSteps lists the names of restore's steps in order.
func RestoreSteps() []string { return steps.Names((&restoring{run: &run{}}).steps()) }

// steps are those of a restore. The whole backup is checked before the old cluster is touched,
// and the old data are only moved aside once all machines are here.
func (r *restoring) steps() []steps.Step {
	return []steps.Step{
		{Name: StepPreflight, Do: r.preflightRestore},
		{Name: StepBackup, Do: r.prepareBackup},
		{Name: StepQuiet, Do: r.stopOldCluster},
		{Name: StepConfig, Do: r.replaceConfig},
		{Name: StepMeet, Do: r.openRendezvous},
		{Name: StepSecrets, Do: r.installBackupSecrets},
		{Name: StepFiles, Do: r.files},
		{Name: StepUnits, Do: r.units},
		{Name: StepIntent, Do: r.createOrJoin},
		{Name: StepEtcd, Do: r.etcd},
		{Name: StepVote, Do: r.vote},
		{Name: StepStart, Do: r.start},
		{Name: StepServe, Do: r.serve},
		{Name: StepNode, Do: r.node},
	}
}

// restoring is a run that creates the cluster from a backup.
type restoring struct {
	*run
	prepared *etcdrestore.Prepared // the backup's data, ready for use
	done     bool                  // this machine is already in the restored cluster
}

// restore runs the steps of a restore. last is the previous command's record.
func (r *run) restore(ctx context.Context, last Record) error {
	record, err := restoreRecord(last, r.cfg.Restore.Backup, r.cfg.Restore.Again, r.cfg.Layout)
	if err != nil {
		return err
	}
	r.journal.Restore = &record
	done, err := record.isDone(r.cfg.Layout)
	if err != nil {
		return err
	}
	r.journal.Repeated = done && (!last.leftUnfinished(record.Backup) || last.Repeated)
	r.cfg.Restore.Repeated = r.journal.Repeated
	x := &restoring{run: r}
	defer func() { _ = x.prepared.Discard() }()
	all := x.steps()
	quiet := slices.IndexFunc(all, func(s steps.Step) bool { return s.Name == StepQuiet })
	if err := r.runSteps(ctx, all[:quiet]); err != nil {
		return err
	}
	if limit := r.cfg.Restore.Timeout; limit > 0 {
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		ctx = limited
	}
	return r.runSteps(ctx, all[quiet:])
}

// preflightRestore does the same checks as preflight, and also refuses while an old member runs
// elsewhere.
func (r *restoring) preflightRestore(ctx context.Context) (string, error) {
	note, err := r.preflight(ctx)
	if err != nil {
		return "", err
	}
	if r.done, err = r.journal.Restore.isDone(r.cfg.Layout); err != nil {
		return "", err
	}
	if r.done {
		return "this machine is already in the restored cluster", nil
	}
	// Whatever the machine was, it now has the cluster's keys and is not a member.
	r.card.setPhase(rendezvous.HasSecrets)
	r.card.setFingerprint(r.cfg.Restore.Secrets.Fingerprint())
	return note, r.noOldMember(ctx)
}

// noOldMember refuses while a member answers at an address that the configuration does not name:
// it would keep running beside the restored cluster.
func (r *run) noOldMember(ctx context.Context) error {
	at := maps.Clone(r.cfg.Restore.Members)
	for _, m := range r.cluster.Masters {
		delete(at, m.Address)
	}
	there, err := Answering(ctx, at)
	if err != nil || len(there) == 0 {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "etcd answers on %s, which the configuration does not name: there would be two clusters", list(there)).
		WithHint("systemctl disable --now hactl.target hactl-etcd there, then run the same command again")
}

// excludedAreOff refuses while the etcd of a master in --without answers: it would keep running
// beside the restored cluster, and be stopped by it later.
func (r *run) excludedAreOff(ctx context.Context) error {
	at := map[string]string{}
	for _, m := range r.cluster.Masters {
		if slices.Contains(r.cfg.Without, m.Name) {
			at[m.Address] = m.Name
		}
	}
	there, err := Answering(ctx, at)
	if err != nil || len(there) == 0 {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "--without, but etcd answers on %s: there would be two clusters", list(there)).
		WithHint("run the same hactl restore there too, without --without; or systemctl disable --now hactl.target hactl-etcd there")
}

// answerTime is how long a member may take to accept a connection.
const answerTime = 2 * time.Second

// Answering returns the members whose etcd client port answers, except this machine's own. at has
// their names by address.
func Answering(ctx context.Context, at map[string]string) ([]string, error) {
	own, err := ownAddresses()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	answers, asked := make(chan string, len(at)), 0
	for address, name := range at {
		if slices.ContainsFunc(own, func(a netip.Addr) bool { return a.String() == address }) {
			continue
		}
		asked++
		go func() {
			conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", net.JoinHostPort(address, strconv.Itoa(config.EtcdClientPort)))
			if err != nil {
				answers <- ""
				return
			}
			_ = conn.Close()
			answers <- name + " (" + address + ")"
		}()
	}
	var there []string
	for range asked {
		if a := <-answers; a != "" {
			there = append(there, a)
		}
	}
	slices.Sort(there)
	return there, nil
}

// prepareBackup prepares the backup's data on every machine: any of them may be the one that
// creates the cluster, and none should be stopped for a useless backup.
func (r *restoring) prepareBackup(ctx context.Context) (string, error) {
	if r.done {
		return "", nil
	}
	cfg, err := etcdconf.FromConfig(r.cluster, r.cfg.Layout, r.self.Name)
	if err != nil {
		return "", err
	}
	if r.prepared, err = r.cfg.Restore.Prepare(ctx, cfg); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s is whole: revision %d", r.cfg.Restore.Backup, r.prepared.Revision), nil
}

// drainTime is how long an API server may take to end before it is killed.
const drainTime = 15 * time.Second

// stopOldCluster is the first step that changes the machine, so it saves what an undo needs.
func (r *restoring) stopOldCluster(ctx context.Context) (string, error) {
	if r.done {
		return "", nil
	}
	own, err := ownGeneration(r.cfg.Layout)
	if err != nil {
		return "", err
	}
	if err := checkpoint.Begin(r.cfg.Layout, own.ClusterID, r.cfg.Restore.Backup); err != nil {
		return "", err
	}
	return r.quiet(ctx)
}

// quiet stops the units, and keeps them from starting at the next boot.
func (c *command) quiet(ctx context.Context) (string, error) {
	names, err := c.cfg.Systemd.Rendered()
	if err != nil || len(names) == 0 {
		return "", err
	}
	// The other masters stop, too. Without a quorum of etcd an API server takes more than a minute
	// to stop, waiting for requests that nobody can answer. It keeps no state, so it can be
	// killed.
	stopping, stopped := context.WithCancel(ctx)
	defer stopped()
	go func() {
		for {
			select {
			case <-stopping.Done():
				return
			case <-time.After(drainTime):
				_ = c.cfg.Systemd.Signal(stopping, master.APIServer, syscall.SIGKILL) // if this fails, systemd's own time limit ends it
			}
		}
	}()
	if _, err := c.disable(ctx); err != nil {
		return "", err
	}
	return c.stopAll(ctx)
}

// replaceConfig installs the configuration, and keeps a copy of the previous one.
func (r *run) replaceConfig(ctx context.Context) (string, error) {
	aside, err := SaveOldConfig(r.cfg.Layout, r.cfg.File)
	if err != nil {
		return "", err
	}
	note, err := r.installConfig(ctx)
	if aside != "" {
		note += "; the previous one is kept as " + aside
	}
	return note, err
}

// SaveOldConfig copies the installed configuration to a new file beside it, before the one in file
// replaces it. It returns the copy's path, or "" if there was none, or it is the same.
func SaveOldConfig(l layout.Layout, file string) (string, error) {
	was, err := os.ReadFile(l.ConfigFile())
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	next, err2 := os.ReadFile(file)
	if err := errors.Join(err, err2); err != nil || bytes.Equal(was, next) {
		return "", err
	}
	aside := l.ConfigFile() + ".before-restore-" + time.Now().UTC().Format("20060102-150405.000")
	return aside, atomicfile.Write(aside, was, 0o644)
}

// installBackupSecrets installs the backup's keys, and other files that this machine lacks.
func (r *restoring) installBackupSecrets(context.Context) (string, error) {
	if r.done {
		return "", nil
	}
	return "the cluster's keys are in place", r.cfg.Restore.Install()
}

// restoreKey is the rendezvous's key, which everybody who has the backup can derive.
func (r *run) restoreKey() ([]byte, error) {
	gossip, err := pki.ParseGossipKey(master.GossipKeyIn(r.cfg.Restore.Secrets))
	if err != nil {
		return nil, fmt.Errorf("the backup's gossip key: %w", err)
	}
	return rendezvous.RestoreKey(gossip, r.cluster.Name)
}

// restoredOthers are masters that are already in the restored cluster: their agents do not come
// to this rendezvous.
func (r *run) restoredOthers(ctx context.Context) (there []Other) {
	if r.cfg.Restore == nil {
		return nil
	}
	for _, g := range r.cfg.Restore.Generations(ctx) {
		if r.isRestored(g) {
			there = append(there, Other{
				Name: "a restored master", Phase: rendezvous.Member, Alive: true,
				Config: rendezvous.HashConfig(r.text), CA: r.card.fingerprint(), Restores: r.cfg.Restore.Backup,
			})
		}
	}
	return there
}

// isRestored reports whether another master's generation is the restored cluster that this
// machine should join.
func (r *run) isRestored(g etcddata.Generation) bool {
	return r.journal.Restore.created(g) ||
		g.Cause == etcddata.Restoring && g.ClusterID == r.cfg.Restore.MadeBy && g.ClusterID != r.journal.Restore.Replaces
}

// createOrJoin makes this machine a member of the restored cluster, either the first one or one
// that joins. Only now are its old data moved aside.
func (r *restoring) createOrJoin(ctx context.Context) (string, error) {
	if r.done {
		own, err := readLocalState(r.cfg.Layout, r.cluster)
		if err != nil {
			return "", err
		}
		return r.resume(ctx, own)
	}
	n, err := r.agree(ctx)
	if err != nil {
		return "", err
	}
	if n.Do == Create {
		if err := errors.Join(r.noOldMember(ctx), r.excludedAreOff(ctx)); err != nil {
			return "", err
		}
		if r.cfg.Restore.Etcd, err = r.prepared.Begin(); err != nil {
			return "", err
		}
		r.enterPhase(rendezvous.Member)
		return "this machine creates the restored cluster" + asideNote(r.cfg.Restore.Etcd.Aside), nil
	}
	if n.Do != Join {
		return "", fmt.Errorf("this machine restores a backup, but was told to %s", n.Do)
	}
	return r.joinRestored(ctx)
}

// joinRestored makes this machine a member of the cluster that another machine has restored.
// Until that one answers, this machine could still return to its old data.
func (r *restoring) joinRestored(ctx context.Context) (string, error) {
	if err := r.prepared.Discard(); err != nil { // the others have the same data, or newer
		return "", err
	}
	if err := r.awaitAnswer(ctx); err != nil {
		return "", err
	}
	cfg, err := etcdconf.FromConfig(r.cluster, r.cfg.Layout, r.self.Name)
	if err != nil {
		return "", err
	}
	aside, err := etcdrestore.MoveDataAside(cfg)
	if err != nil {
		return "", err
	}
	r.cfg.Restore.Etcd.Aside = aside
	note, err := r.joinOrStandBy(ctx)
	if err != nil {
		return "", err
	}
	if r.result.Spare {
		return note + asideNote(aside), nil
	}
	return note + asideNote(aside), r.recordGeneration(ctx)
}

// awaitAnswer waits until a member of the cluster answers.
func (r *run) awaitAnswer(ctx context.Context) error {
	admin, err := r.admin()
	if err != nil {
		return err
	}
	for {
		_, err := admin.Members(ctx)
		if err == nil {
			return nil
		}
		r.SayWaiting(why(err))
		if !pause(ctx) {
			return waitError(ctx, err)
		}
	}
}

func asideNote(aside string) string {
	if aside == "" {
		return ""
	}
	return "; its old data are kept in " + aside
}

// recordGeneration records which cluster this machine has joined, so that a later run knows it even
// before the member has started.
func (r *run) recordGeneration(ctx context.Context) error {
	client, err := r.etcdClient()
	if err != nil {
		return err
	}
	defer client.Close()
	g, err := etcdadmin.GenerationOf(ctx, client)
	if err != nil {
		return err
	}
	return g.Save(r.cfg.Layout.State())
}
