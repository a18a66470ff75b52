package backups

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
)

// Reached is the moment to which a backup and its changes lead: a contract, see docs/reference/json.md.
type Reached struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
}

func (r Reached) String() string {
	return fmt.Sprintf("%s, revision %d", chain.When(r.Time), r.Revision)
}

// PointInTime is an open full backup, with the changes that lead from it to a moment. Its Files and its
// version of Kubernetes are those of that moment. Close it after use.
type PointInTime struct {
	*backup.Reader
	Reached
	Name     string // of the full backup, with its destination
	Warnings []string
	Short    bool // the stored changes end well before the wanted time

	chain *chain.Chain
}

// Changes returns the revisions after the full backup.
func (p *PointInTime) Changes(ctx context.Context) *etcdrestore.Changes {
	return p.chain.Changes(ctx, p.Revision)
}

// OpenAt opens the cluster's state at a moment. arg is empty for the configured destinations, a destination, or
// the full backup to begin with, as NAME or DESTINATION/NAME. It uses the destination whose changes reach furthest.
func (f Finder) OpenAt(ctx context.Context, arg string, ids []age.Identity, to chain.Moment) (*PointInTime, error) {
	bases, all, err := f.findBase(ctx, arg, to)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, base := range bases {
		p, err := openAt(ctx, base, all.Targets, ids, to)
		if err == nil {
			for _, problem := range all.Problems {
				p.Warnings = append(p.Warnings, "a destination may have later changes, but cannot be read: "+problem.Error)
			}
			return p, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// SplitName splits DESTINATION/NAME. Either may be missing.
func SplitName(arg string) (destination, name string) {
	if i := strings.LastIndexByte(arg, '/'); strings.HasSuffix(arg, ".tar.zst.age") {
		return arg[:max(i, 0)], arg[i+1:]
	}
	return arg, ""
}

// findBase returns the copies of the full backup from which the moment is reached, and what else was found.
func (f Finder) findBase(ctx context.Context, arg string, to chain.Moment) ([]backupCopy, *Listing, error) {
	destination, name := SplitName(arg)
	if destination != "" && !strings.Contains(destination, "://") {
		return nil, nil, exitcode.Errorf(exitcode.Usage, "--to needs the destination with the changes, and %s is none", plain.Word(arg)).
			WithHint("s3://bucket/prefix or dir:///directory, followed by /NAME to begin with that backup")
	}
	cluster, err := f.cluster()
	if err != nil {
		return nil, nil, err
	}
	all, unlisted := f.List(ctx, destination)
	if noneListed := all != nil && len(all.Targets) == 0 && unlisted != nil; all == nil || noneListed {
		return nil, nil, unlisted
	}
	if name == "" {
		var ours []backup.Entry
		for _, b := range all.Backups {
			mayBeOurs := destination != "" || b.Cluster == cluster.Name
			if guessed := f.ID == "" && mayBeOurs; guessed || b.ID == f.ID {
				ours = append(ours, b.Entry)
			}
		}
		base, err := chain.Base(ours, to)
		if err != nil {
			return nil, nil, errors.Join(err, unlisted)
		}
		name = base.Name
	}
	if found := openers(copiesOf(all.Backups, name)); len(found) > 0 {
		return found, all, nil
	}
	return nil, nil, errors.Join(exitcode.Errorf(exitcode.Failed, "%w %s", backup.ErrNotFound, arg).WithHint(noBackupHint), unlisted)
}

// shortBy is how long before the wanted time the changes may end without a warning. A running cluster stores its
// heartbeats every minute.
const shortBy = 75 * time.Second

// openAt opens base, and follows the changes in one of the targets.
func openAt(ctx context.Context, base backupCopy, targets []backup.Target, ids []age.Identity, to chain.Moment) (*PointInTime, error) {
	r, err := base.read(ctx, ids)
	if err != nil {
		return nil, err
	}
	p := &PointInTime{Reader: r, Name: base.name}
	var best chain.Point
	var errs []error
	for _, t := range targets {
		var at chain.Point
		c, err := chain.Open(ctx, t, r.Manifest, r.Files, ids)
		if err == nil {
			at, err = c.Find(ctx, to)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", t, err))
		} else if p.chain == nil || at.Revision > best.Revision {
			p.chain, best = c, at
		}
	}
	if p.chain == nil {
		p.Close()
		return nil, errors.Join(errs...)
	}
	for _, err := range errs {
		p.Warnings = append(p.Warnings, "a destination may have later changes, but cannot be used: "+err.Error())
	}
	p.Short = to.Time.Sub(best.Time) > shortBy
	switch {
	case to.Revision == 0 && p.chain.End() == r.Manifest.Revision:
		p.Warnings = append(p.Warnings, "no changes are stored after "+r.Manifest.Name()+"; they only are with etcd.backup.continuous")
	case p.Short:
		p.Warnings = append(p.Warnings, fmt.Sprintf("the last change that is stored before %s is %v older", to, to.Time.Sub(best.Time).Round(time.Second)))
	}
	p.Reached, r.Files, r.Manifest.Versions.Kubernetes = Reached{best.Revision, best.Time}, best.Files, best.Kubernetes
	return p, nil
}

// WriteBackup writes the state at the moment as an ordinary backup. It needs room for
// etcd's database in dir.
func (p *PointInTime) WriteBackup(ctx context.Context, w io.Writer, to []age.Recipient, dir string) error {
	db, err := os.CreateTemp(dir, "database-")
	if err != nil {
		return err
	}
	defer os.Remove(db.Name())
	defer db.Close()
	if err := p.Snapshot(db); err != nil {
		return err
	}
	if err := db.Truncate(p.Manifest.Size - p.Manifest.Size%512); err != nil { // without the hash at its end
		return err
	}
	m := p.Manifest
	m.Made, m.Revision = p.Time, p.Revision
	if m.Keys, err = etcdrestore.Advance(db.Name(), *p.Changes(ctx)); err != nil {
		return err
	}
	_, err = backup.Write(w, to, backup.Content{Manifest: m, Files: p.Files, Snapshot: func(begin func(int64) (io.Writer, error)) (string, error) {
		fi, err := db.Stat()
		if err != nil {
			return "", err
		}
		snapshot, err := begin(fi.Size() + sha256.Size)
		if err != nil {
			return "", err
		}
		hash := sha256.New()
		both := io.MultiWriter(snapshot, hash)
		if _, err := io.Copy(both, io.NewSectionReader(db, 0, fi.Size())); err != nil {
			return "", err
		}
		_, err = both.Write(hash.Sum(nil)) // etcd's snapshots end with it
		return hex.EncodeToString(hash.Sum(nil)), err
	}})
	return err
}
