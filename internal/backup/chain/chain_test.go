package chain

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/test/must"
)

var noon = time.Date(2026, 12, 29, 12, 0, 0, 0, time.UTC)

const id = "0123abcd"

// store is a directory with a chain after revision 10, which was made at noon. Each further revision takes a second.
type store struct {
	t      testing.TB
	dir    string
	target backup.Target
	key    *age.X25519Identity
	files  map[string][]byte
}

func newStore(t testing.TB) *store {
	s := &store{t: t, dir: t.TempDir()}
	s.target = must.Get(backup.NewTarget("dir://"+s.dir, backup.Options{}))(t)
	s.key = must.Get(age.GenerateX25519Identity())(t)
	return s
}

func revision(number int64, history string) Revision {
	kv := &mvccpb.KeyValue{Key: []byte("k"), Value: fmt.Append(nil, history, number), CreateRevision: 1, ModRevision: number, Version: number}
	return Revision{Number: number, Time: noon.Add(time.Duration(number-10) * time.Second), Events: []*mvccpb.Event{{Kv: kv}}}
}

func (s *store) draft(of, history string, first, last int64, changes ...func(*Revision)) *Draft {
	d := &Draft{Header: Header{ID: of, Previous: revision(first-1, history).Digest()}}
	for n := first; n <= last; n++ {
		r := revision(n, history)
		for _, change := range changes {
			change(&r)
		}
		must.Do(s.t, d.Add(r))
	}
	return d
}

// put stores d in the folder of an ID, and returns its path.
func (s *store) put(in string, d *Draft) string {
	name, file, err := new(Sealer).Seal(d, []age.Recipient{s.key.Recipient()})
	must.Do(s.t, err)
	path := filepath.Join(s.dir, "changes-"+in, name.String())
	must.Do(s.t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, file, 0o600))) // Put would sync hundreds of files
	return path
}

func (s *store) add(first, last int64, changes ...func(*Revision)) string {
	return s.put(id, s.draft(id, "a", first, last, changes...))
}

func (s *store) open() *Chain {
	return must.Get(Open(s.t.Context(), s.target, backup.Manifest{Cluster: "prod", ID: id, Revision: 10, Made: noon}, s.files, []age.Identity{s.key}))(s.t)
}

// restore returns the last revision that was read, and fails if any was not the next one of the history "a".
func (s *store) restore(to Moment) (last int64, err error) {
	c := s.open()
	p, err := c.Find(s.t.Context(), to)
	if err != nil {
		return 0, err
	}
	last = 10
	err = c.Changes(s.t.Context(), p.Revision).Read(revision(10, "a").Events, func(events []*mvccpb.Event, _ map[int64]int64) error {
		if last++; (Revision{Events: events}).Digest() != revision(last, "a").Digest() {
			s.t.Errorf("revision %d is %v", last, events)
		}
		return nil
	})
	return last, err
}

func TestAListingStopsAfterItsEnd(t *testing.T) {
	s := newStore(t)
	for first := int64(11); first < 90; first += 10 {
		s.add(first, first+9)
	}
	c := must.Get(OpenUntil(t.Context(), s.target, backup.Manifest{ID: id, Revision: 10}, nil, nil, 25))(t)
	if c.End() != 40 {
		t.Errorf("it has listed up to revision %d", c.End())
	}
}

func TestWrongPiecesAreNoticed(t *testing.T) {
	for name, c := range map[string]struct {
		middle func(s *store) // stores revisions 21 to 30
		want   error
	}{
		"intact":                    {func(s *store) { s.add(21, 30) }, nil},
		"repeated by a new writer":  {func(s *store) { s.add(21, 25); s.add(15, 22); s.add(21, 30); s.add(24, 33); s.add(26, 27) }, nil},
		"missing":                   {func(*store) {}, ErrGap},
		"one revision is missing":   {func(s *store) { s.add(21, 29) }, ErrGap},
		"of another cluster":        {func(s *store) { s.put(id, s.draft("ffffffff", "a", 21, 30)) }, ErrForeign},
		"of another history":        {func(s *store) { s.put(id, s.draft(id, "b", 21, 30)) }, ErrForeign},
		"an overlap that disagrees": {func(s *store) { s.put(id, s.draft(id, "b", 18, 30)) }, ErrForeign},
		"repeated under its name":   {func(s *store) { must.Do(s.t, os.Rename(s.add(1, 10), s.add(21, 30))) }, ErrForeign},
		"truncated":                 {func(s *store) { must.Do(s.t, os.Truncate(s.add(21, 30), 300)) }, backup.ErrDamaged},
		"empty":                     {func(s *store) { must.Do(s.t, os.Truncate(s.add(21, 30), 0)) }, backup.ErrDamaged},
		"a bit has flipped": {func(s *store) {
			file := s.add(21, 30)
			data := must.Get(os.ReadFile(file))(t)
			data[len(data)-30] ^= 1
			must.Do(s.t, os.WriteFile(file, data, 0o600))
		}, backup.ErrDamaged},
		"for another key": {func(s *store) { other := *s; other.key = newStore(s.t).key; other.add(21, 30) }, backup.ErrKey},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t)
			s.add(5, 20)
			c.middle(s)
			for first := int64(31); first < 70; first += 2 { // more than are fetched at a time
				s.add(first, first+1)
			}
			last, err := s.restore(Moment{})
			if !errors.Is(err, c.want) || err == nil && last != 70 || err != nil && !strings.Contains(exitcode.HintOf(err), "--to 2") {
				t.Errorf("it read up to %d: %v (%s); want %v", last, err, exitcode.HintOf(err), c.want)
			}
			if last, err := s.restore(Moment{Revision: 20}); last != 20 || err != nil {
				t.Errorf("before that piece: %d, %v", last, err)
			}
		})
	}
}

func TestChangesMustContinueTheBase(t *testing.T) {
	s := newStore(t)
	s.put(id, s.draft(id, "b", 11, 20))
	if _, err := s.restore(Moment{}); !errors.Is(err, ErrForeign) {
		t.Error(err)
	}
}

func TestFind(t *testing.T) {
	s := newStore(t)
	at := func(seconds float64) Moment {
		return Moment{Time: noon.Add(time.Duration(seconds * float64(time.Second)))}
	}
	check := func(to Moment, want int64) {
		t.Helper()
		p, err := s.open().Find(t.Context(), to)
		if p.Revision != want || (err != nil) != (want == 0) || want != 0 && want < 41 && !p.Time.Equal(revision(want, "").Time) {
			t.Errorf("%v is %+v, %v; want revision %d", to, p, err, want)
		}
	}
	check(Moment{}, 10)
	check(at(100), 10)
	check(Moment{Revision: 10}, 10)
	check(Moment{Revision: 11}, 0)
	s.add(11, 20)
	s.add(21, 30)
	s.add(31, 40)
	for n := int64(10); n <= 40; n++ {
		check(Moment{Revision: n}, n)
		check(at(float64(n-10)), n)
		check(at(float64(n-10)+0.999), n)
	}
	check(at(-1), 0)
	check(Moment{Revision: 9}, 0)
	check(Moment{Revision: 41}, 0)
	check(at(1000), 40)
	// The clock jumps ahead at revision 45, and back at 46. A revision that may be too late ends the search.
	s.add(41, 50, func(r *Revision) {
		if r.Number == 45 {
			r.Time = r.Time.Add(time.Hour)
		}
	})
	check(at(38), 44)
	check(Moment{}, 50)
	s.add(61, 70)
	check(Moment{Revision: 50}, 50)
	check(at(7200), 0)
}

// The keys of each stage come with the revision that orders it, whatever the writer saw on its disk.
func TestKeysFollowTheData(t *testing.T) {
	const file, key = "etc/kubernetes/encryption.yaml", layout.KeyRotations + "secrets/"
	s, text := newStore(t), pem.EncodeToMemory(&pem.Block{Type: "HACTL GOSSIP KEY", Bytes: make([]byte, 32)})
	gossip := must.Get(pki.ParseGossipKey(text))(t)
	sealer := must.Get(pki.NewSealer(gossip, "rotation of cluster prod", key))(t)
	disk := func(content string) map[string][]byte {
		return map[string][]byte{"etc/kubernetes/pki/" + pki.GossipKeyFile: text, file: []byte(content)}
	}
	s.files = disk("old")
	for first := int64(11); first < 60; first += 5 {
		s.add(first, first+4, func(r *Revision) {
			if content, is := map[int64]string{13: "old, new", 14: "new, old", 27: "new"}[r.Number]; is {
				spec := must.Get(json.Marshal(rotation.Spec{Stage: rotation.Issue, Files: rotation.Files{file: []byte(content)}}))(t)
				sealed := must.Get(sealer.Seal(spec))(t)
				r.Events = append(r.Events, &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte(key + "order"), Value: sealed, ModRevision: r.Number}})
			}
			if r.Number == 38 {
				r.Files = disk("edited")
			}
		})
	}
	for n, want := range map[int64]string{12: "old", 13: "old, new", 14: "new, old", 26: "new, old", 27: "new", 37: "new", 38: "edited", 60: "edited"} {
		if p, err := s.open().Find(t.Context(), Moment{Revision: n}); err != nil || string(p.Files[file]) != want {
			t.Errorf("at revision %d: %q, %v; want %q", n, p.Files[file], err, want)
		}
	}
	var seen []string
	must.Do(s.t, s.open().Read(t.Context(), 60, func(r Revision) error {
		if r.Files != nil {
			seen = append(seen, string(r.Files[file]))
		}
		return nil
	}))
	if want := []string{"old, new", "new, old", "new", "edited"}; !slices.Equal(seen, want) || string(s.files[file]) != "old" {
		t.Errorf("Read has seen %q, and the base has %q", seen, s.files[file])
	}
}

func TestPrune(t *testing.T) {
	full := func(of string, hoursAgo int, revision int64) backup.Entry {
		return backup.Entry{Name: fmt.Sprint(of, "@", revision), ID: of, Made: noon.Add(-time.Duration(hoursAgo) * time.Hour), Revision: revision, Whole: true}
	}
	cut := full(id, 0, 48)
	cut.Whole = false
	own := []backup.Entry{full(id, 0, 45), full(id, 1, 35), full(id, 2, 25), full(id, 3, 15)}
	const earlier = "eeeeeeee"
	for name, c := range map[string]struct {
		all       []backup.Entry
		wanted    string
		ago       time.Duration // since the earlier cluster wrote its pieces
		own, gone int64         // the first revision that stays, of this cluster and of the earlier one; 0: none does
	}{
		"back to the oldest of the newest":      {own, "", 0, 31, 1},
		"a truncated backup does not count":     {append([]backup.Entry{cut}, own...), "", 0, 31, 1},
		"a wanted backup keeps its chain":       {own, id + "@15", 0, 11, 1},
		"but not for ever":                      {[]backup.Entry{own[0], full(id, 200, 15)}, id + "@15", 0, 41, 1},
		"the piece that ends at a backup stays": {[]backup.Entry{full(id, 0, 40)}, "", 0, 31, 1},
		"nothing goes without a backup":         {[]backup.Entry{full("ffffffff", 0, 45)}, "", 0, 1, 1},
		"the earlier cluster made a backup":     {append(own[:4:4], full(earlier, 100, 45)), "", 300 * time.Hour, 31, 1},
		"the earlier cluster still writes":      {append(own[:4:4], full(earlier, 200, 45)), "", 0, 31, 1},
		"the earlier cluster is gone":           {append(own[:4:4], full(earlier, 200, 45)), "", 200 * time.Hour, 31, 0},
	} {
		s := newStore(t)
		for first := int64(1); first < 50; first += 10 {
			s.add(first, first+9)
			for _, other := range []string{earlier, "ffffffff"} {
				s.put(other, s.draft(other, "b", first, first+9, func(r *Revision) { r.Time = r.Time.Add(-c.ago) }))
			}
		}
		notes := filepath.Join(s.dir, "changes-"+id, "0 notes.txt")
		must.Do(s.t, os.WriteFile(notes, nil, 0o600))
		prune := func(dryRun bool) []Pruned {
			return must.Get(Retention{Keep: 2, Every: time.Hour}.Prune(t.Context(), s.target, c.all, backup.Owner{ID: id, Earlier: []string{earlier}, Wanted: []string{c.wanted}}, dryRun))(t)
		}
		announced, pieces := prune(true), map[string]int{}
		if gone := prune(false); !slices.Equal(gone, announced) {
			t.Errorf("%s: the dry run has announced %v, and %v are removed", name, announced, gone)
		}
		for _, p := range announced {
			pieces[p.ID] = p.Pieces
		}
		for of, want := range map[string]int64{id: c.own, earlier: c.gone, "ffffffff": 1} {
			left := must.Get(List(t.Context(), FolderOf(s.target, of), 0))(t)
			if pieces[of] != 5-len(left) {
				t.Errorf("%s: of %s, %d pieces were announced, and %d of 5 are left", name, of, pieces[of], len(left))
			}
			if first := append(left, Name{})[0].First; first != want || want != 0 && int64(len(left)) != (51-want)/10 {
				t.Errorf("%s: of %s, %d pieces are left, from revision %d; want %d", name, of, len(left), first, want)
			}
		}
		if listed, err := s.target.List(t.Context()); len(listed) > 0 || err != nil || os.Remove(notes) != nil {
			t.Errorf("%s: the list of backups has %v, %v, or somebody's file is gone", name, listed, err)
		}
	}
}

func plainPiece(t testing.TB) ([]byte, Name) {
	s := newStore(t)
	d := s.draft(id, "a", 11, 14, func(r *Revision) {
		r.Events = append(r.Events, &mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: &mvccpb.KeyValue{Key: []byte("gone"), ModRevision: r.Number}})
	})
	name, file, err := new(Sealer).Seal(d, []age.Recipient{s.key.Recipient()})
	must.Do(s.t, err)
	plain := must.Get(unpack(file, []age.Identity{s.key}))(t)
	return plain, name
}

func TestANewerFormatIsNamed(t *testing.T) {
	plain, name := plainPiece(t)
	if _, err := parse(bytes.Replace(plain, []byte(`"format":1`), []byte(`"format":2,"id":[]`), 1), id, name); !errors.Is(err, backup.ErrNewer) {
		t.Error(err)
	}
}

// Anybody with a recipient's public key can make a piece that age accepts.
func FuzzParse(f *testing.F) {
	plain, name := plainPiece(f)
	random := rand.New(rand.NewPCG(1, 2))
	f.Add(plain)
	for i := range plain {
		changed := slices.Clone(plain)
		changed[i] = byte(random.Uint32())
		f.Add(changed)
		f.Add(plain[:i])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := parse(data, id, name)
		if err != nil {
			if bytes.Equal(data, plain) || !errors.Is(err, backup.ErrDamaged) && !errors.Is(err, backup.ErrNewer) && !errors.Is(err, ErrForeign) {
				t.Fatal(err)
			}
			return
		}
		if len(p.Revisions) != 4 {
			t.Fatalf("it has %d revisions", len(p.Revisions))
		}
		for i, r := range p.Revisions {
			if r.Number != int64(11+i) || len(r.Events) == 0 || slices.ContainsFunc(r.Events, func(e *mvccpb.Event) bool { return e.Kv.ModRevision != r.Number || len(e.Kv.Key) == 0 }) {
				t.Fatalf("revision %d is %+v", 11+i, r)
			}
		}
	})
}

func FuzzParseName(f *testing.F) {
	_, name := plainPiece(f)
	for _, text := range []string{name.String(), "9999999999999999999-1-20261229T120000.000Z.zst.age", "0000000000000000005-06-20261329T120000.000Z-keys.zst.age", "../x"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, ok := parseName(text)
		if _, full := backup.ParseName(text, 0); ok && (full || n.String() != text || n.First < 1 || n.First > n.Last) || !ok && text == name.String() {
			t.Errorf("%q is %+v, %v", text, n, ok)
		}
	})
}
