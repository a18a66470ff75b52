package etcdcluster

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
)

// RevisionRaise is the least that a restore adds to the latest revision.
const RevisionRaise = 1_000_000_000

// raised returns the revision with which a restored cluster continues: the present time in
// microseconds, because no cluster writes faster than that. So everybody who remembers a
// revision (an informer, the name of a backup, the holder of a fencing token) sees numbers that
// only grow, even if an older backup is restored after a newer one. The revision stays below
// 2^53, up to which numbers in JSON are exact.
func raised(revision int64, now time.Time) int64 {
	return max(revision+RevisionRaise, now.UnixMicro())
}

// Restored is the result of a restore.
type Restored struct {
	Revision  int64  `json:"revision"`  // the latest one in the given database
	Raised    int64  `json:"raisedTo"`  // the revision with which the cluster continues
	MemberID  string `json:"memberID"`  // of this machine
	ClusterID string `json:"clusterID"` // a new ID, so that no old member fits
	// Aside is where the old data are; empty if there were none.
	Aside string `json:"dataMovedTo,omitempty"`
}

// Source is what a new generation is made from.
type Source struct {
	// Database is a bolt file, as in etcd's snapshots; StripHash removes the hash at the end of
	// those. If reading fails, so does the restore.
	Database io.Reader
	Size     int64  // of Database; 0: unknown
	Trial    bool   // it will be discarded, and must not disturb a restore that is under way
	Cause    Cause  // Restoring or Recovering
	From     string // the name of the backup, or of the master with the data
	// Written is when a recovered master's data were last written, according to themselves.
	Written time.Time
	// Ancestors are the IDs of clusters that the new one replaces. Those in this machine's
	// files and in the database are added automatically.
	Ancestors []string
	// Unlabelled is for masters that cannot sign certificates; see Generation.Labelled.
	Unlabelled bool
}

// Prepared is a new generation whose data are ready beside the old ones.
type Prepared struct {
	Restored
	// AuthDisabled: etcd's own authentication was on without users for the control plane, and is off now.
	AuthDisabled bool

	cfg        Config
	intent     Intent
	generation Generation
	staging    string
}

// Prepare prepares the data with which Begin replaces this machine's. It does not touch the old
// ones, so the member may run meanwhile. It reads and opens the whole database, and makes it
// that of a new cluster with this machine as its only member.
func Prepare(cfg Config, src Source) (*Prepared, error) {
	cfg = cfg.withDefaults()
	p, err := prepare(cfg, src)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("restore %s: %w", cfg.Name, err), p.Discard())
	}
	return p, nil
}

func prepare(cfg Config, src Source) (*Prepared, error) {
	p := &Prepared{cfg: cfg}
	if err := os.MkdirAll(cfg.StateDir, 0o700); err != nil {
		return p, err
	}
	p.intent = NewIntent(cfg.Cluster, cfg.Name, []Peer{{cfg.Name, cfg.PeerURL}})
	p.intent.Token = cfg.Cluster + "-" + strings.ToLower(rand.Text()[:10])
	p.generation = Generation{Began: generationStart(time.Now(), src.Written).UTC().Truncate(time.Second), Cause: src.Cause, From: src.From, On: cfg.Name, Labelled: !src.Unlabelled, Ancestors: src.Ancestors}
	if old, err := ReadGeneration(cfg.StateDir); err == nil {
		p.generation.Ancestors = append(append(p.generation.Ancestors, old.ClusterID), old.Ancestors...)
	}
	var err error
	if p.staging, err = stagingDir(cfg.DataDir, src.Trial); err != nil {
		return p, err
	}
	if err := checkQuotaAndSpace(src.Size, cfg, p.staging); err != nil {
		return p, err
	}
	return p, p.makeData(filepath.Join(p.staging, memberDir), src.Database, src.Trial)
}

// logSpace returns how much space a member needs besides its database: for the log files that
// etcd keeps, the one that it is writing, and the next one, which it creates in advance.
func logSpace() int64 { return (embed.DefaultMaxWALs + 2) * wal.SegmentSizeBytes }

// checkQuotaAndSpace returns a refusal if cfg's member cannot have a database of size bytes in
// dir.
func checkQuotaAndSpace(size int64, cfg Config, dir string) error {
	if size > cfg.Quota {
		return exitcode.Errorf(exitcode.Refused, "the database has %d MiB, and etcd.quota allows %d: every write would be refused", size>>20, cfg.Quota>>20).
			WithHint("a larger etcd.quota in cluster.yaml, the same on every master")
	}
	return checkFreeSpace(size+logSpace(), filepath.Dir(dir), oldDataHint)
}

// checkSpaceForNewData returns a refusal if cfg's disk has no room for the data of the cluster ms,
// besides its old ones.
func checkSpaceForNewData(ms []MemberStatus, cfg Config) error {
	size := logSpace()
	for _, m := range ms {
		size = max(size, m.DBSize+logSpace())
	}
	if err := checkFreeSpace(size, filepath.Dir(stagingPath(cfg.DataDir)), oldDataHint); err != nil {
		return fmt.Errorf("replace %s: %w", cfg.Name, err)
	}
	return nil
}

const oldDataHint = "; old data that were put aside lie there, too"

// checkFreeSpace returns a refusal if there are less than size bytes free in dir. also is
// appended to the hint.
func checkFreeSpace(size int64, dir, also string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("look at the free space of %s: %w", dir, err)
	}
	if free := int64(fs.Bavail) * fs.Bsize; free < size {
		return exitcode.Errorf(exitcode.Refused, "%d MiB are needed in %s, which has %d MiB free", size>>20, dir, free>>20).
			WithHint("make room there: df -h %s%s", dir, also)
	}
	return nil
}

// Discard removes what Prepare made. After Begin it does nothing.
func (p *Prepared) Discard() error {
	if p == nil || p.staging == "" {
		return nil
	}
	return os.RemoveAll(p.staging)
}

// Begin starts the new generation on this machine, whose member must not run. It moves the old
// data aside with their intent; PutBack undoes that. If it is interrupted, the member does not
// start, and everything can be repeated.
func (p *Prepared) Begin() (Restored, error) {
	unlock, err := lockState(p.cfg.StateDir)
	if err != nil {
		return p.Restored, stillRuns("restore", p.cfg.Name, err)
	}
	defer unlock()
	return p.begin()
}

func (p *Prepared) begin() (Restored, error) {
	in := p.intent
	in.State, in.Changed, in.MemberID, in.ClusterID = Used, time.Now().UTC(), p.MemberID, p.ClusterID
	err := p.generation.announce(p.cfg.StateDir)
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
func Restore(cfg Config, src Source) (Restored, error) {
	if err := os.MkdirAll(cfg.StateDir, 0o700); err != nil {
		return Restored{}, fmt.Errorf("restore %s: %w", cfg.Name, err)
	}
	unlock, err := lockState(cfg.StateDir)
	if err != nil {
		return Restored{}, stillRuns("restore", cfg.Name, err)
	}
	defer unlock()
	p, err := Prepare(cfg, src)
	if err != nil {
		return Restored{}, err
	}
	return p.begin()
}

// stillRuns adds what to do to the error for a locked state folder.
func stillRuns(command, name string, err error) error {
	if !errors.Is(err, ErrInUse) {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "%s %s: its member runs: %w", command, name, err).
		WithHint("stop it first: systemctl stop hactl-etcd, or hactl dev stop %s", name)
}

// stagingDir creates an empty folder on the same disk as dir: beside it, or in it if a disk is
// mounted there.
func stagingDir(dir string, trial bool) (string, error) {
	staging := stagingPath(dir)
	if trial {
		staging += ".dry-run"
	}
	if err := os.RemoveAll(staging); err != nil { // from an interrupted restore
		return "", err
	}
	return staging, os.MkdirAll(staging, 0o700)
}

func stagingPath(dir string) string {
	staging := dir + ".restoring"
	if isMount(dir) { // even if the disk is still empty
		staging = filepath.Join(dir, filepath.Base(staging))
	}
	return staging
}

// HalfExchanged reports whether a restore or a recovery was interrupted after the old data were
// moved aside, but before the new ones were in their place. The machine cannot start then,
// although its intent may already say that it is a member of the new cluster.
func HalfExchanged(stateDir, dataDir string) bool {
	state, _ := InspectData(stateDir, dataDir)
	return state == DataLost && hasData(stagingPath(dataDir))
}

// isMount reports whether something is mounted at dir, even if it is a folder of the same disk.
func isMount(dir string) bool {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, dir, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BASIC_STATS, &st)
	return err == nil && st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}

// exchange replaces the old data with those in staging. It writes the intent between the two
// moves. So a member that starts in between finds data and an intent that do not match, and
// refuses.
func exchange(cfg Config, in Intent, staging string) (aside string, err error) {
	if aside, err = moveDataAside(cfg); err != nil {
		return "", err
	}
	if err := in.write(cfg.StateDir); err != nil {
		return aside, fmt.Errorf("record the intent: %w", err)
	}
	if err := noteExchange(cfg.StateDir, true); err != nil {
		return aside, err
	}
	if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return aside, err
	}
	if err := os.Rename(filepath.Join(staging, memberDir), filepath.Join(cfg.DataDir, memberDir)); err != nil {
		return aside, err
	}
	return aside, atomicfile.SyncDir(cfg.DataDir)
}

// MoveDataAside moves the data of this machine, whose member must not run, to a folder for PutBack,
// and returns its path, or "" if there are no data. The machine's etcd does not start until it
// is made a new member.
func MoveDataAside(cfg Config) (string, error) {
	unlock, err := lockState(cfg.StateDir)
	if err != nil {
		return "", stillRuns("put the data aside", cfg.Name, err)
	}
	defer unlock()
	return moveDataAside(cfg)
}

func moveDataAside(cfg Config) (string, error) {
	if !hasData(cfg.DataDir) {
		return "", nil
	}
	if err := labelData(cfg); err != nil {
		return "", err
	}
	aside := fmt.Sprintf("%s%s%s", cfg.DataDir, restoreMark, time.Now().UTC().Format(asideTime+".000"))
	if err := moveAside(cfg.DataDir, aside); err != nil {
		return "", fmt.Errorf("move the old data aside: %w", err)
	}
	if isMount(cfg.DataDir) {
		aside = filepath.Join(cfg.DataDir, filepath.Base(aside))
	}
	return aside, nil
}

// PutBack undoes a restore on this machine, whose member must not run. It restores the data in
// aside with their intent, and moves those of the restored cluster aside, to the folder that it
// returns. It returns fs.ErrNotExist if there are no data with an intent in aside.
func PutBack(cfg Config, aside string) (string, error) {
	unlock, err := lockState(cfg.StateDir)
	if err != nil {
		return "", stillRuns("put back", cfg.Name, err)
	}
	defer unlock()
	old, err := ReadAside(aside)
	if err != nil {
		return "", fmt.Errorf("put back: %w", err)
	}
	if old.generation != nil {
		if err := old.generation.announce(cfg.StateDir); err != nil {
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
