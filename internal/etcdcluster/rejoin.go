package etcdcluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/config/layout"
)

// These files are beside the intent. They are about a member whose data cannot be used.
const (
	rejoinFile   = layout.EtcdRejoinName   // it is being made a new member
	faultFile    = layout.EtcdFaultName    // it noticed at its start that its data are damaged
	startingFile = layout.EtcdStartingName // it is reading its data; a start that finds this file knows that the last one was cut off there
)

// note is the content of these files.
type note struct {
	MemberID string `json:"memberID"` // the machine's member when the note was written
	Why      string `json:"why"`
	Differs  bool   `json:"differs,omitempty"` // see RecordDifference
}

func writeNote(stateDir, file, why string) error { return note{Why: why}.write(stateDir, file) }

// write writes the note for the machine's present member.
func (n note) write(stateDir, file string) error {
	in, err := ReadIntent(stateDir)
	if err != nil {
		return err
	}
	n.MemberID = in.MemberID
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(stateDir, file), append(text, '\n'), 0o600)
}

// readNote returns an empty note if there is none, or it cannot be read.
func readNote(stateDir, file string) note {
	var n note
	text, err := os.ReadFile(filepath.Join(stateDir, file))
	if err != nil || json.Unmarshal(text, &n) != nil {
		return note{}
	}
	return n
}

// whyIfCurrent returns the note's reason if it is about the machine's present member, or else
// "".
func (n note) whyIfCurrent(stateDir string) string {
	if in, err := ReadIntent(stateDir); err != nil || in.MemberID != n.MemberID {
		return ""
	}
	return n.Why
}

func removeNote(stateDir, file string) error {
	if err := os.Remove(filepath.Join(stateDir, file)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Fault returns what was wrong with the data of this machine's member at its last start, or "".
func Fault(stateDir string) string { return readNote(stateDir, faultFile).whyIfCurrent(stateDir) }

// BeginRejoin records that this machine is to become a new member, and why. Rejoining returns
// this until EndRejoin.
func BeginRejoin(stateDir, why string) error {
	if Rejoining(stateDir) != "" {
		return nil
	}
	return writeNote(stateDir, rejoinFile, why)
}

// Rejoining returns why this machine is becoming a new member, or "" if it is not.
func Rejoining(stateDir string) string { return readNote(stateDir, rejoinFile).Why }

// Rejoined reports whether Rejoin is done, so that the new member only has to be started.
func Rejoined(stateDir string) bool {
	n := readNote(stateDir, rejoinFile)
	return n.Why != "" && n.whyIfCurrent(stateDir) == ""
}

// EndRejoin records that the new member is running.
func EndRejoin(stateDir string) error { return removeNote(stateDir, rejoinFile) }

// OwnsAddress reports whether cfg's address is this machine's. If a disk was copied to another
// machine, the copy believes that it is the original, and everything done in its name would
// affect the original. Behind address translation nobody can tell, and the answer is no.
func OwnsAddress(cfg Config) bool {
	host := hostname(cfg.PeerURL)
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback() || ownAddress(host)
}

// MayRebuild reports whether the member with this ID is corrupt, because the members say that
// its data differ from those of the others, and whether the others can spare it. They can if
// the undamaged ones are a quorum, and there is no learner, which would be another member that is
// being rebuilt. Both are false if the cluster has no such member at peerURL.
func MayRebuild(ms []MemberStatus, id, peerURL string) (corrupt, spared bool) {
	spared = true
	voters, healthy, mine := 0, 0, false
	for _, m := range ms {
		switch damaged := slices.Contains(m.Alarms, Corrupt); {
		case m.IDText == "" || m.Unlisted:
		case m.IDText == id:
			corrupt, mine = damaged, slices.Contains(m.PeerURLs, peerURL)
			voters++
		case m.Role == Learner:
			spared = false
		default:
			voters++
			if m.Healthy() && !damaged {
				healthy++
			}
		}
	}
	return corrupt && mine, spared && mine && healthy >= majority.Of(voters)
}

// Rejoin makes this machine, whose member must not run, a new member of the others' cluster, as
// Replace does. If several members are damaged, none can join before all have left. So then it first
// removes this one, provided that a majority agrees.
func (a *Admin) Rejoin(ctx context.Context, cfg Config) (Replacement, error) {
	ms, err := a.Members(ctx)
	if err != nil {
		return Replacement{}, err
	}
	if err := cmp.Or(notElsewhere(ms, cfg), checkSpaceForNewData(ms, cfg)); err != nil { // before the old member is removed
		return Replacement{}, err
	}
	damaged := slices.DeleteFunc(slices.Clone(ms), func(m MemberStatus) bool { return !slices.Contains(m.Alarms, Corrupt) })
	i := slices.IndexFunc(damaged, func(m MemberStatus) bool { return slices.Contains(m.PeerURLs, cfg.PeerURL) })
	if i >= 0 && len(damaged) > 1 && a.Agree(ctx, ms, damaged[i].IDText) {
		if _, err := a.Do(ctx, Step{Remove, Peer{cfg.Name, cfg.PeerURL}, damaged[i].IDText, "its data are damaged"}); err != nil {
			return Replacement{}, err
		}
	}
	return a.Replace(ctx, cfg)
}

// CanReturn reports whether the member with this ID, which is to be rebuilt, still belongs to
// the cluster and still has its data.
func CanReturn(ms []MemberStatus, id string, cfg Config) bool {
	return hasData(cfg.DataDir) && !Rejoined(cfg.StateDir) && slices.ContainsFunc(ms, func(m MemberStatus) bool { return m.IDText == id && !m.Unlisted })
}

// asideTime is the format of the time in the names of folders with replaced data.
const asideTime = "20060102-150405"

// RebuiltSince reports whether data were put aside for a new member since t. If a member is
// damaged again so soon, something else is wrong, and each copy takes space on the disk.
func RebuiltSince(cfg Config, t time.Time) bool {
	for _, beside := range []string{cfg.DataDir, filepath.Join(cfg.DataDir, filepath.Base(cfg.DataDir))} {
		all, _ := filepath.Glob(beside + ".replaced-*")
		for _, dir := range all {
			if at, err := time.Parse(asideTime, dir[len(dir)-min(len(dir), len(asideTime)):]); err == nil && at.After(t) {
				return true
			}
		}
	}
	return false
}

// notElsewhere returns a refusal if the cluster has the member with cfg's name at another
// address. That machine may only be off, and this one may have a copy of its disk.
func notElsewhere(ms []MemberStatus, cfg Config) error {
	for _, m := range ms {
		if m.Name == cfg.Name && !m.Unlisted && len(m.PeerURLs) > 0 && !slices.Contains(m.PeerURLs, cfg.PeerURL) {
			return &RefusedError{
				Step: Step{Kind: AddLearner, Peer: Peer{cfg.Name, cfg.PeerURL}},
				Why:  fmt.Sprintf("the cluster has %s at %s, and this machine is %s", m.Name, hostname(m.PeerURLs[0]), hostname(cfg.PeerURL)),
				Safe: "a new address: hactl bootstrap, on this machine; a copy of its disk: hactl reset --force, on this machine",
			}
		}
	}
	return nil
}

// readAll reads the whole database in dir, and returns an error if a page is damaged.
func readAll(dir string) error {
	return viewDatabase(datadir.ToBackendFileName(dir), func(tx *bolt.Tx) error {
		return tx.ForEach(func(_ []byte, b *bolt.Bucket) error {
			return b.ForEach(func(_, _ []byte) error { return nil })
		})
	})
}

// checkData returns an error if the data that d describes are damaged. It reads all of them
// only if the last start was cut off while it read them, because etcd exits its process over a
// damaged database without leaving a trace.
func (m *Member) checkData(d dataState, readErr error) error {
	err := readErr
	if err == nil && d.wal && d.db && readNote(m.cfg.StateDir, startingFile).whyIfCurrent(m.cfg.StateDir) != "" {
		m.cfg.Logger.Info("the last start was cut off: the whole database is read first", "member", m.cfg.Name)
		err = readAll(m.cfg.DataDir)
	}
	switch {
	case errors.Is(err, ErrInUse):
		return err
	case err != nil:
		return m.recordFault(fmt.Errorf("its data cannot be read: %w", err))
	case !d.wal:
		return nil
	}
	err = writeNote(m.cfg.StateDir, startingFile, "it reads its data")
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the data are from elsewhere, without an intent
	}
	return err
}

// recordFault records for the agent what is wrong with the data, and returns err.
func (m *Member) recordFault(err error) error {
	return errors.Join(err, writeNote(m.cfg.StateDir, faultFile, oneLine(err.Error())))
}
