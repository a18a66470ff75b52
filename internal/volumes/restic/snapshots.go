package restic

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const tagComplete, tagEmpty, tagOrigin = "complete", "empty", "of:"

// A snapshot with this tag has a Source's Note in this file.
const tagNoted, noteFile = "noted", "note.json"

// Snapshot is one copy. The zero value stands for none.
type Snapshot struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	Tags []string  `json:"tags"`
}

// HasFiles reports whether there is more in it than directories.
func (s Snapshot) HasFiles() bool { return s.ID != "" && !slices.Contains(s.Tags, tagEmpty) }

// Of reports whether that was the Origin of its Source.
func (s Snapshot) Of(origin string) bool { return slices.Contains(s.Tags, tagOrigin+origin) }

func (s Snapshot) complete() bool { return slices.Contains(s.Tags, tagComplete) }

func (r Repository) query(ctx context.Context, answer any, args ...string) error {
	var out bytes.Buffer
	if err := r.run(ctx, &out, append(args, "--json", "--no-lock")...); err != nil {
		return err
	}
	return json.Unmarshal(out.Bytes(), answer)
}

// Latest returns the newest complete snapshot. It fails if any cannot be read, since that may be the one.
func (r Repository) Latest(ctx context.Context) (Snapshot, error) {
	return r.LatestAt(ctx, time.Time{})
}

// LatestAt is Latest without the snapshots after a time, unless that is zero.
func (r Repository) LatestAt(ctx context.Context, at time.Time) (latest Snapshot, err error) {
	var all []Snapshot
	err = r.query(ctx, &all, "snapshots")
	for _, s := range all {
		inTime := at.IsZero() || !s.Time.After(at)
		if s.complete() && s.Time.After(latest.Time) && inTime {
			latest = s
		}
	}
	return latest, err
}

// Init creates the repository.
func (r Repository) Init(ctx context.Context) error { return r.run(ctx, nil, "init") }

// Source is a directory in Repository.Dir that does not change.
type Source struct {
	Name, Claim string
	Origin      string // the name of the volume's directory, which each move changes
	At          time.Time
	Empty       bool
	Set         string // see Snapshot.Set
	Whole       bool   // the set was meant to have each volume of the namespace
	Note        []byte // JSON that is stored beside the directory; nil: none
}

// Save makes a snapshot that follows the latest one.
func (r Repository) Save(ctx context.Context, s Source, latest Snapshot) error {
	at := slices.MaxFunc([]time.Time{s.At, latest.Time.Add(time.Second)}, time.Time.Compare) // also if a clock was wrong
	attempt, tags := rand.Text(), tagComplete+","+tagOrigin+s.Origin+s.setTags()
	args := []string{"backup", s.Name, "--host", s.Claim, "--tag", attempt, "--time", at.UTC().Format(time.DateTime)}
	if latest.ID != "" {
		args = append(args, "--parent", latest.ID)
	}
	if s.Empty {
		tags += "," + tagEmpty
	}
	if s.Note != nil {
		args, tags = append(args, noteFile), tags+","+tagNoted
		if err := os.WriteFile(filepath.Join(r.Dir, noteFile), s.Note, 0o600); err != nil {
			return err
		}
	}
	if err := r.run(ctx, nil, args...); err != nil {
		return err
	}
	if err := r.run(ctx, nil, "tag", "--tag", attempt, "--set", tags); err != nil {
		return err
	}
	saved, err := r.Latest(ctx)
	if err == nil && saved.ID == latest.ID { // restic tag ignores its errors
		return errors.New("restic has not stored the snapshot")
	}
	return err
}

// Note decodes the Note of a snapshot's Source, if that had one.
func (r Repository) Note(ctx context.Context, s Snapshot, into any) error {
	if !slices.Contains(s.Tags, tagNoted) {
		return nil
	}
	return r.query(ctx, into, "dump", s.ID, "/"+noteFile)
}

// Size returns how many bytes a restore writes.
func (r Repository) Size(ctx context.Context, s Snapshot) (int64, error) {
	var stats struct {
		Size int64 `json:"total_size"`
	}
	err := r.query(ctx, &stats, "stats", s.ID)
	return stats.Size, err
}

// Restore writes a snapshot's Source into a directory. It does not write to the repository.
func (r Repository) Restore(ctx context.Context, s Snapshot, into string) error {
	args := []string{"restore", s.ID, "--target", into, "--verify", "--no-lock"}
	if installed(ctx) >= filtersAttributes { // those that a mirror takes over; the kernel adds others to it, such as SELinux's labels
		return r.run(ctx, nil, append(args, "--include-xattr", "user.*", "--include-xattr", "system.posix_acl_*", "--include-xattr", "security.capability")...)
	}
	err := r.run(ctx, nil, args...)
	if err != nil && strings.Contains(err.Error(), "security.selinux") {
		return fmt.Errorf("the restore needs restic %v or later, which can leave SELinux's labels alone; %s: %w", filtersAttributes, howToInstall, err)
	}
	return err
}

// Parts is how many checks read all data. restic divides the packs by a byte of their names, so this divides 256.
const Parts = 32

// Check checks the structure of all snapshots, and reads one part of the data, in whole packs. Each turn has the next part.
func (r Repository) Check(ctx context.Context, turn int) error {
	return r.run(ctx, nil, "check", fmt.Sprintf("--read-data-subset=%d/%d", turn%Parts+1, Parts))
}

// ApplyRetention removes incomplete snapshots, and those that retention does not keep. That counts only hours and days that have a
// snapshot, so none expires while no new ones come.
func (r Repository) ApplyRetention(ctx context.Context, daily int) error {
	policy := []string{"forget", "--tag", tagComplete, "--group-by", "", "--keep-last", "8", "--keep-hourly", "24", "--keep-daily", strconv.Itoa(daily)}
	sets, err := r.keepSets(ctx)
	if err == nil {
		err = r.run(ctx, nil, append(policy, sets...)...)
	}
	if err != nil {
		return err
	}
	return r.keepOnly(ctx, Snapshot.complete)
}

// Expire removes the snapshots from before a time.
func (r Repository) Expire(ctx context.Context, before time.Time) error {
	if err := r.keepOnly(ctx, func(s Snapshot) bool { return s.Time.After(before) }); !errors.Is(err, ErrNoRepository) {
		return err
	}
	return nil
}

func (r Repository) keepOnly(ctx context.Context, keep func(Snapshot) bool) error {
	var all []Snapshot
	if err := r.query(ctx, &all, "snapshots"); err != nil {
		return err
	}
	forget := []string{"forget"}
	for _, s := range slices.DeleteFunc(all, keep) {
		forget = append(forget, s.ID)
	}
	if len(forget) > 1 {
		if err := r.run(ctx, nil, forget...); err != nil {
			return err
		}
	}
	return r.run(ctx, nil, "prune")
}
