package rotation

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"
)

// Stage is how far a rotation has got.
type Stage string

// The stages, in order.
const (
	Trust Stage = "trust" // the new key is accepted, but the old one is still used
	Issue Stage = "issue" // the new key is used, but the old one is still accepted
	Serve Stage = "serve" // servers use the new CA, too, because clients trust it by now
	Alone Stage = "alone" // the old key is no longer accepted
	Done  Stage = "done"  // every master has confirmed Alone
)

var stages = []Stage{Trust, Issue, Serve, Alone, Done}

// Files are the files that all masters share in one stage: their contents, by path relative to the
// master's root.
type Files map[string][]byte

// Spec tells every master which stage to reach, and which files to have there.
type Spec struct {
	Stage Stage `json:"stage"`
	// Round identifies the spec in the masters' reports. A spec that must be confirmed again
	// gets a new one.
	Round string  `json:"round"`
	Files Files   `json:"files"`
	Next  []Files `json:"next,omitempty"` // the files of each later stage
	// Past has the SHA-256 sums of the files of earlier stages, which may be replaced.
	Past []string `json:"past"`
	// Used is when all masters had confirmed that they use the new key, or at Trust, if there is a
	// Pause, that they accept it. It is zero before that, and again after etcd was restored from a
	// backup.
	Used time.Time `json:"used,omitzero"`
	// Pause is how long all masters accept the new key before one uses it, so that others can learn
	// it, too. It ends with the stage Trust, unless Overlap is set.
	Pause time.Duration `json:"pause,omitzero"`
	// Overlap repeats the Pause at Issue, so that others can replace what the old key has signed.
	Overlap bool      `json:"overlap,omitzero"`
	Cluster uint64    `json:"cluster"` // etcd's cluster ID, which changes when etcd is restored
	At      time.Time `json:"at"`      // when the spec was written, by the clock of By
	By      string    `json:"by"`      // the master on which the command ran
	// Batch identifies the rotation of all keys that has begun this one.
	Batch string `json:"batch,omitempty"`

	// The rotation Gossip has no Files, because the old gossip key decrypts its specs. KeyID identifies the new key.
	// At Trust, Handovers has a Handover for each master, by name, that only this master can decrypt (pki.SealFor).
	KeyID     string            `json:"keyID,omitempty"`
	Handovers map[string][]byte `json:"handovers,omitempty"`
}

// Gossip is the name of the rotation that replaces the gossip key and the backups' key.
const Gossip = "gossip"

// Handover has the new keys of that rotation.
type Handover struct {
	Gossip   []byte `json:"gossip"`
	Recovery []byte `json:"recovery"` // the content of pki.RecoveryKeyFile
}

// pausing reports whether the rotation must wait for others, although all masters have confirmed o.
func (o Spec) pausing(now time.Time) bool {
	overlaps := o.Stage == Issue && o.Overlap
	hasPause := o.Stage == Trust || overlaps
	notOver := o.Used.IsZero() || now.Before(o.pauseEnd())
	return hasPause && o.Pause > 0 && notOver
}

// pauseEnd is valid once Used is set.
func (o Spec) pauseEnd() time.Time { return o.Used.Add(o.Pause) }

// Begin returns the first spec of a rotation. now has the files that the masters have before it,
// and the others those of each stage.
func Begin(now, trust, issue, alone Files) Spec {
	return Spec{Stage: Trust, Round: rand.Text(), Files: trust, Next: []Files{issue, alone}, Past: sums(nil, now)}
}

// WithServe adds the stage Serve to a spec that Begin returned.
func (o Spec) WithServe() Spec {
	o.Next = []Files{o.Next[0], o.Next[0], o.Next[1]}
	return o
}

// reopened returns o with a new Round, so that all masters must confirm it once more. cluster is
// etcd's cluster ID.
func (o Spec) reopened(cluster uint64) Spec {
	o.Round = rand.Text()
	if o.Cluster != cluster {
		o.Used = time.Time{}
	}
	return o
}

// Advance returns the spec for the next stage. Of the files that it replaces, it has only the
// sums.
func (o Spec) Advance() Spec {
	next := Spec{
		Stage: stages[min(slices.Index(stages, o.Stage)+1, len(stages)-1)],
		Round: rand.Text(), Files: o.Files, Past: o.Past, Cluster: o.Cluster, Batch: o.Batch, KeyID: o.KeyID,
	}
	if next.Stage == Issue && o.Overlap {
		next.Pause, next.Overlap = o.Pause, true
	}
	if next.Stage == Serve && len(o.Next) < 2 {
		next.Stage = Alone
	}
	if len(o.Next) > 0 {
		next.Files, next.Next, next.Past = o.Next[0], o.Next[1:], sums(o.Past, o.Files)
	}
	return next
}

// check returns an error if o was written by a version of hactl that has other stages.
func (o Spec) check() error {
	if !slices.Contains(stages, o.Stage) {
		return fmt.Errorf("it is at the stage %q, which this version of hactl does not know", o.Stage)
	}
	return nil
}

// sums returns known, and the sums of files that it lacks.
func sums(known []string, files Files) []string {
	out := slices.Clone(known)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if s := sum(files[name]); !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}

func sum(data []byte) string {
	s := sha256.Sum256(data)
	return hex.EncodeToString(s[:])
}

// ErrEdited is returned, wrapped, by Install if a file has a content that no stage of the rotation
// has.
var ErrEdited = errors.New("it is not the file that the other masters have")

// Install writes the files of o that differ from what read returns. If one of them was changed by
// hand, it writes none, and returns ErrEdited.
func (o Spec) Install(read func(name string) ([]byte, error), write func(name string, data []byte) error) (wrote []string, err error) {
	replaceable := o.Past
	for _, files := range o.Next { // if etcd was restored, the master may be ahead of the spec
		replaceable = sums(replaceable, files)
	}
	var outdated []string
	for _, name := range slices.Sorted(maps.Keys(o.Files)) {
		switch have, err := read(name); {
		case errors.Is(err, fs.ErrNotExist):
			outdated = append(outdated, name)
		case err != nil:
			return nil, err
		case sum(have) == sum(o.Files[name]):
		case !slices.Contains(replaceable, sum(have)):
			return nil, fmt.Errorf("%s: %w", name, ErrEdited)
		default:
			outdated = append(outdated, name)
		}
	}
	for _, name := range outdated {
		if err := write(name, o.Files[name]); err != nil {
			return wrote, err
		}
		wrote = append(wrote, name)
	}
	return wrote, nil
}
