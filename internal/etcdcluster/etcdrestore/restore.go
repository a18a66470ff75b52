package etcdrestore

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/eviction"
)

// RevisionBump is the least that a restore adds to the latest revision.
const RevisionBump = 1_000_000_000

// raised returns the revision with which a restored cluster continues: the present time in
// microseconds, because no cluster writes faster than that. So everybody who remembers a
// revision (an informer, the name of a backup, the holder of a fencing token) sees numbers that
// only grow, even if an older backup is restored after a newer one. The revision stays below
// 2^53, up to which numbers in JSON are exact.
func raised(revision int64, now time.Time) int64 {
	return max(revision+RevisionBump, now.UnixMicro())
}

// Restored is the result of a restore.
type Restored struct {
	Revision  int64  `json:"revision"`  // the latest one in the given database
	Raised    int64  `json:"raisedTo"`  // the revision with which the cluster continues
	MemberID  string `json:"memberID"`  // of this machine
	ClusterID string `json:"clusterID"` // a new ID, so that no old member fits
	// Aside is where the old data is; empty if there was none.
	Aside string `json:"dataMovedTo,omitempty"`
}

// Source is what a new generation is made from.
type Source struct {
	// Database is a bolt file, as in etcd's snapshots; StripHash removes the hash at the end of
	// those. If reading fails, so does the restore.
	Database io.Reader
	Size     int64          // of Database; 0: unknown
	Changes  *Changes       // applied to Database; nil: none
	Trial    bool           // it will be discarded, and must not disturb a restore that is under way
	Cause    etcddata.Cause // Restoring or Recovering
	From     string         // the name of the backup, or of the master with the data
	// Written is when a recovered master's data was last written, according to its log.
	Written time.Time
	// Ancestors are the IDs of clusters that the new one replaces. Those in this machine's
	// files and in the database are added automatically.
	Ancestors []string
	Continues string // see Generation.Continues
	// Seen is a revision of another history, above which the new one must begin. The clock alone does not ensure
	// that: it may be wrong, and restores in quick succession get ahead of it.
	Seen int64
	// Unlabelled is for masters that cannot sign certificates; see Generation.Labelled.
	Unlabelled bool
}

// Prepared is a new generation whose data is ready alongside the old data.
type Prepared struct {
	Restored
	// AuthDisabled: etcd's own authentication was on without users for the control plane, and is off now.
	AuthDisabled bool

	cfg        etcdconf.Config
	intent     etcddata.Intent
	generation etcddata.Generation
	staging    string
	updates    int64 // how many values Update has written
}

// Prepare prepares the data with which Begin replaces this machine's. It does not touch the old
// data, so the member may run meanwhile. It reads and opens the whole database, and makes it
// that of a new cluster with this machine as its only member.
func Prepare(cfg etcdconf.Config, src Source) (*Prepared, error) {
	cfg = cfg.WithDefaults()
	p, err := prepare(cfg, src)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("restore %s: %w", cfg.Name, err), p.Discard())
	}
	return p, nil
}

func prepare(cfg etcdconf.Config, src Source) (*Prepared, error) {
	p := &Prepared{cfg: cfg}
	if err := os.MkdirAll(cfg.StateDir, 0o700); err != nil {
		return p, err
	}
	p.intent = etcddata.NewIntent(cfg.Cluster, cfg.Name, []etcddata.Peer{cfg.Peer()})
	p.intent.Token = cfg.Cluster + "-" + strings.ToLower(rand.Text()[:10])
	p.generation = etcddata.Generation{
		Began: etcddata.GenerationStart(time.Now(), src.Written).UTC().Truncate(time.Second), Cause: src.Cause, From: src.From,
		On: cfg.Name, Labelled: !src.Unlabelled, Ancestors: src.Ancestors, Continues: src.Continues,
	}
	if old, err := etcddata.ReadGeneration(cfg.StateDir); err == nil {
		p.generation.Ancestors = append(append(p.generation.Ancestors, old.ClusterID), old.Ancestors...)
	}
	var err error
	if p.staging, err = stagingDir(cfg.DataDir, src.Trial); err != nil {
		return p, err
	}
	if err := checkQuota(src.Size, cfg); err != nil {
		return p, err
	}
	if err := etcddata.CheckSpaceForMember(src.Size, cfg.DataDir); err != nil {
		return p, err
	}
	if reserve := eviction.Reserve(p.staging); src.Trial && reserve > 0 { // a real restore is worth an eviction
		if err := etcddata.CheckSpaceForMember(src.Size+reserve, cfg.DataDir); err != nil {
			return p, fmt.Errorf("a test must leave the kubelet's eviction threshold free: %w", err)
		}
	}
	return p, p.makeData(filepath.Join(p.staging, etcddata.MemberDir), src)
}

// checkQuota returns a refusal if cfg's member cannot have a database of size bytes.
func checkQuota(size int64, cfg etcdconf.Config) error {
	if size > cfg.Quota {
		return exitcode.Errorf(exitcode.Refused, "the database has %d MiB, and etcd.quota allows %d: every write would be refused", size>>20, cfg.Quota>>20).
			WithHint("a larger etcd.quota in cluster.yaml, the same on every master")
	}
	return nil
}

// Discard removes what Prepare made. After Begin it does nothing.
func (p *Prepared) Discard() error {
	if p == nil || p.staging == "" {
		return nil
	}
	return mounts.Remove(p.staging)
}

// Begin starts the new generation on this machine, whose member must not run. It moves the old
// data aside with its intent; PutBack undoes that. If it is interrupted, the member does not
// start, and everything can be repeated.
func (p *Prepared) Begin() (Restored, error) {
	unlock, err := etcddata.Lock(p.cfg.StateDir)
	if err != nil {
		return p.Restored, stillRuns("restore", p.cfg, err)
	}
	defer unlock()
	return p.begin()
}

func (p *Prepared) begin() (Restored, error) {
	in := p.intent
	in.State, in.Changed, in.MemberID, in.ClusterID = etcddata.Used, time.Now().UTC(), p.MemberID, p.ClusterID
	err := p.generation.Announce(p.cfg.StateDir)
	if err == nil {
		p.Aside, err = exchange(p.cfg, in, p.staging)
	}
	if err == nil {
		err = errors.Join(p.generation.Save(p.cfg.StateDir), p.Discard())
	}
	if err != nil {
		return p.Restored, fmt.Errorf("restore %s: %w", p.cfg.Name, err)
	}
	return p.Restored, nil
}

// Restore does Prepare and Begin, and prevents the member from starting meanwhile.
func Restore(cfg etcdconf.Config, src Source) (Restored, error) {
	if err := os.MkdirAll(cfg.StateDir, 0o700); err != nil {
		return Restored{}, fmt.Errorf("restore %s: %w", cfg.Name, err)
	}
	unlock, err := etcddata.Lock(cfg.StateDir)
	if err != nil {
		return Restored{}, stillRuns("restore", cfg, err)
	}
	defer unlock()
	p, err := Prepare(cfg, src)
	if err != nil {
		return Restored{}, err
	}
	return p.begin()
}

// stillRuns adds what to do to the error for a locked state directory.
func stillRuns(command string, cfg etcdconf.Config, err error) error {
	if !errors.Is(err, etcddata.ErrInUse) {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "%s %s: its member runs: %w", command, cfg.Name, err).
		WithHint("stop it first: %s", cfg.Commands.StopEtcd(cfg.Name))
}

// stagingDir creates an empty directory on the same disk as dir: beside it, or in it if a disk is
// mounted there.
func stagingDir(dir string, trial bool) (string, error) {
	staging := etcddata.StagingPath(dir)
	if trial {
		staging += ".dry-run"
	}
	if err := mounts.Remove(staging); err != nil { // from an interrupted restore
		return "", err
	}
	return staging, os.MkdirAll(staging, 0o700)
}

// HalfExchanged reports whether a restore or a recovery was interrupted after the old data was
// moved aside, but before the new data was in place. The machine cannot start then,
// although its intent may already say that it is a member of the new cluster.
func HalfExchanged(stateDir, dataDir string) bool {
	state, _ := etcddata.InspectData(stateDir, dataDir)
	return state == etcddata.DataLost && etcddata.HasData(etcddata.StagingPath(dataDir))
}

// exchange replaces the old data with that in staging. It writes the intent between the two
// moves. So a member that starts in between finds data and an intent that do not match, and
// refuses.
func exchange(cfg etcdconf.Config, in etcddata.Intent, staging string) (aside string, err error) {
	if aside, err = moveDataAside(cfg); err != nil {
		return "", err
	}
	if err := in.Write(cfg.StateDir); err != nil {
		return aside, fmt.Errorf("record the intent: %w", err)
	}
	if err := etcddata.NoteExchange(cfg.StateDir, true); err != nil {
		return aside, err
	}
	if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return aside, err
	}
	if err := os.Rename(filepath.Join(staging, etcddata.MemberDir), filepath.Join(cfg.DataDir, etcddata.MemberDir)); err != nil {
		return aside, err
	}
	return aside, atomicfile.SyncDir(cfg.DataDir)
}

// MoveDataAside moves the data of this machine, whose member must not run, to a directory for PutBack,
// and returns its path, or "" if there is no data. The machine's etcd does not start until it
// is made a new member.
func MoveDataAside(cfg etcdconf.Config) (string, error) {
	unlock, err := etcddata.Lock(cfg.StateDir)
	if err != nil {
		return "", stillRuns("put the data aside", cfg, err)
	}
	defer unlock()
	return moveDataAside(cfg)
}

func moveDataAside(cfg etcdconf.Config) (string, error) {
	if !etcddata.HasData(cfg.DataDir) {
		return "", nil
	}
	if err := etcddata.LabelData(cfg.StateDir, cfg.DataDir); err != nil {
		return "", err
	}
	aside := atomicfile.UnusedName(cfg.DataDir+etcddata.RestoreMark, etcddata.AsideTime+".000")
	if err := etcddata.MoveAside(cfg.DataDir, aside); err != nil {
		return "", fmt.Errorf("move the old data aside: %w", err)
	}
	if etcddata.IsMount(cfg.DataDir) {
		aside = filepath.Join(cfg.DataDir, filepath.Base(aside))
	}
	return aside, nil
}

// PutBack undoes a restore on this machine, whose member must not run. It restores the data in
// aside with its intent, and moves that of the restored cluster aside, to the directory that it
// returns. It returns fs.ErrNotExist if there is no data with an intent in aside.
func PutBack(cfg etcdconf.Config, aside string) (string, error) {
	unlock, err := etcddata.Lock(cfg.StateDir)
	if err != nil {
		return "", stillRuns("put back", cfg, err)
	}
	defer unlock()
	old, err := ReadAside(aside)
	if err != nil {
		return "", fmt.Errorf("put back: %w", err)
	}
	if old.generation != nil {
		if err := old.generation.Announce(cfg.StateDir); err != nil {
			return "", fmt.Errorf("put back %s: %w", aside, err)
		}
	}
	old.intent.Changed = time.Now().UTC()
	now, err := exchange(cfg, old.intent, aside)
	if err == nil {
		_ = os.Remove(aside) // it is empty, and would look like old data; if it is not, it stays
	}
	return now, err
}
