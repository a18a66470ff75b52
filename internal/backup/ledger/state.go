package ledger

import (
	"cmp"
	"slices"
	"time"
)

// State has the results of the last backups.
type State struct {
	Destinations []Destination `json:"places"`
	Began        time.Time     `json:"began,omitzero"`   // when the masters started to make backups
	Tried        time.Time     `json:"tried,omitzero"`   // when the last attempt began
	Failed       *Failure      `json:"failed,omitempty"` // why the last one failed before it could be stored; nil: it did not
	TestRestore  *TestRestore  `json:"rehearsal,omitempty"`
	Proven       string        `json:"proven,omitempty"`    // the last one that was test-restored, which must stay
	Testing      string        `json:"testing,omitempty"`   // the last one whose test began, which must stay until it ends
	Restoring    string        `json:"restoring,omitempty"` // the last one that a master started to restore, which must stay for the others
	KeyTaken     time.Time     `json:"keyTaken,omitzero"`   // when somebody first printed the recovery key
	Troubles     []Trouble     `json:"troubles,omitempty"`  // those about which there was an event, and which have not ended
	// Uncopied says why masters have no copy of a backup that only others' own disks have, by their names.
	Uncopied map[string]*Failure `json:"uncopied,omitempty"`
	// Streams have their own keys. Only Ledger.State and Remembered read them.
	Streams []Stream `json:"-"`
}

// Trouble is something that hactl status reports about the backups.
type Trouble struct {
	Code   string `json:"code"`
	Object string `json:"object"` // the place, or "backup"
}

// Destination is the state of one of the configured destinations.
type Destination struct {
	URL      string    `json:"url"`
	Newest   string    `json:"newest,omitempty"` // the last complete backup that was stored there
	Made     time.Time `json:"made,omitzero"`
	Master   string    `json:"master,omitempty"` // the master that stored it, which matters if the directory is on its own disk
	Revision int64     `json:"revision,omitempty"`
	Size     int64     `json:"sizeBytes,omitempty"`
	OwnDisk  bool      `json:"ownDisk,omitempty"`  // it would be lost with Master
	Failed   *Failure  `json:"failed,omitempty"`   // nothing could be stored there since
	Unpruned *Failure  `json:"unpruned,omitempty"` // old backups could not be removed there since
}

// Failure is a failure that continues.
type Failure struct {
	Since time.Time `json:"since"`
	Error string    `json:"error"`
	Hint  string    `json:"hint,omitempty"` // the next command
}

// TestRestore is the result of a test restore.
type TestRestore struct {
	At          time.Time `json:"at"`
	Backup      string    `json:"backup"`
	Destination string    `json:"place"`
	Error       string    `json:"error,omitempty"` // empty: it succeeded
	Hint        string    `json:"hint,omitempty"`
	Keys        int64     `json:"keys,omitempty"` // the number of keys read
	Took        float64   `json:"tookSeconds,omitempty"`
}

// Ended is when the test restore had ended. It can take long, and backups are made meanwhile.
func (r *TestRestore) Ended() time.Time {
	return r.At.Add(time.Duration(r.Took * float64(time.Second)))
}

// afterRestore returns what is still true after the cluster was restored from a backup that
// contains s. The results are not: they are those of the old cluster at the time of the backup, and
// its places may have other backups by now, or be gone.
func (s State) afterRestore() State {
	return State{Proven: s.Proven, Testing: s.Testing, Restoring: s.Restoring, KeyTaken: s.KeyTaken, Troubles: s.Troubles}
}

// Last is when the newest stored backup was made; zero: there is none.
func (s State) Last() time.Time { return s.Newest().Made }

// Newest returns the destination with the newest backup; the zero Destination if there is none.
func (s State) Newest() Destination {
	var newest Destination
	for _, p := range s.Destinations {
		if cmp.Or(cmp.Compare(p.Revision, newest.Revision), p.Made.Compare(newest.Made)) > 0 {
			newest = p
		}
	}
	return newest
}

// Shared returns the newest backup in the destination if another master stored it, and not on its own
// disk; otherwise it is empty.
func (s State) Shared(url, master string) string {
	for _, p := range s.Destinations {
		if p.URL == url && p.Master != master && !p.OwnDisk {
			return p.Newest
		}
	}
	return ""
}

// OnlyOnOwnDisks returns the URLs of the directories with the newest backup, unless a share or a
// bucket has it, too.
func (s State) OnlyOnOwnDisks() (urls []string) {
	newest := s.Newest().Newest
	for _, p := range s.Destinations {
		if p.Newest == "" || p.Newest != newest {
			continue
		}
		if !p.OwnDisk {
			return nil
		}
		urls = append(urls, p.URL)
	}
	return urls
}

// NoteCopy records why a master could not copy the newest backups; nil: it could.
func (s *State) NoteCopy(master string, failed *Failure) {
	if failed == nil {
		delete(s.Uncopied, master)
		return
	}
	if s.Uncopied == nil {
		s.Uncopied = map[string]*Failure{}
	}
	s.Uncopied[master] = KeepSince(s.Uncopied[master], failed)
}

// Note updates a destination, and keeps the time since when it has been failing.
func (s *State) Note(p Destination) {
	i := slices.IndexFunc(s.Destinations, func(old Destination) bool { return old.URL == p.URL })
	if i < 0 {
		s.Destinations = append(s.Destinations, p)
		return
	}
	old := s.Destinations[i]
	p.Unpruned = KeepSince(old.Unpruned, p.Unpruned)
	if p.Failed != nil {
		old.Failed, old.Unpruned = KeepSince(old.Failed, p.Failed), p.Unpruned
		p = old
	}
	s.Destinations[i] = p
}

// Forget removes the destinations that are no longer configured.
func (s *State) Forget(urls []string) {
	s.Destinations = slices.DeleteFunc(s.Destinations, func(p Destination) bool { return !slices.Contains(urls, p.URL) })
}

// KeepSince returns now with the time since when it has been failing, according to before.
func KeepSince(before, now *Failure) *Failure {
	if before == nil || now == nil {
		return now
	}
	f := *now
	f.Since = before.Since
	return &f
}
