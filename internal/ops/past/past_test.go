package past

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"golang.org/x/crypto/nacl/secretbox"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/test/must"
)

// write is a revision: a key and its value, which is empty for a deletion.
type write struct{ key, value string }

// story is all that a cluster has written. Revision n is at index n-1, and was written in minute n.
type story []write

func minute(n int64) time.Time { return time.Date(2026, 1, 1, 0, int(n), 0, 0, time.UTC) }

func object(kind, uid, metadata, rest string) string {
	return fmt.Sprintf(`{"apiVersion": "v1", "kind": %q, "metadata": {"uid": %q%s}%s}`, kind, uid, metadata, rest)
}

const deleting = `, "deletionTimestamp": "2026-01-01T00:00:00Z"`

func settings(uid, colour string) write {
	return write{"configmaps/shop/settings", object("ConfigMap", uid, "", `, "data": {"colour": "`+colour+`"}`)}
}

// secret is encrypted with the key that consists of one letter.
func secret(letter, password string) write {
	var nonce [24]byte
	text := object("Secret", "s1", `, "annotations": {"kubectl.kubernetes.io/last-applied-configuration": "`+password+`"}`,
		`, "data": {"user": "c2FtZQ==", "password": "`+base64.StdEncoding.EncodeToString([]byte(password))+`"}`)
	sealed := secretbox.Seal(nonce[:], []byte(text), &nonce, (*[32]byte)(bytes.Repeat([]byte(letter), 32)))
	return write{"secrets/shop/db", "k8s:enc:secretbox:v1:" + letter + ":" + string(sealed)}
}

func filesWith(letter string) map[string][]byte {
	return map[string][]byte{
		"etc/hactl/cluster.yaml":         []byte("{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 192.0.2.1}]}"),
		"etc/kubernetes/encryption.yaml": kube.EncryptionOf(letter, bytes.Repeat([]byte(letter), 32), false),
	}
}

var shop = story{
	/* 1 */ {"namespaces/shop", object("Namespace", "n1", "", "")},
	/* 2 */ settings("c1", "red"),
	/* 3 */ secret("a", "first-password"),
	/* 4 */ {"events/shop/noise", object("Event", "e1", "", "")},
	/* 5 */ settings("c1", "green"),
	/* 6 */ {"namespaces/shop", object("Namespace", "n1", "", `, "status": {"phase": "Active"}`)},
	/* 7 */ secret("a", "second-password"),
	/* 8 */ {"namespaces/shop", object("Namespace", "n1", deleting, "")},
	/* 9 */ settings("c1", "changed by a finalizer"),
	/* 10 */ {"configmaps/shop/settings", ""},
	/* 11 */ {"secrets/shop/db", ""},
	/* 12 */ {"namespaces/shop", ""},
	/* 13 */ {"namespaces/other", object("Namespace", "n2", "", "")},
	/* 14 */ {"namespaces/shop", object("Namespace", "n3", `, "creationTimestamp": "2026-01-01T00:14:00Z"`, "")},
}

// database returns etcd's file at a revision, after a compaction. An API server has renewed its lease with each write.
func (s story) database(t testing.TB, compacted, revision int64) string {
	file := filepath.Join(t.TempDir(), "db")
	db, err := bolt.Open(file, 0o600, &bolt.Options{NoSync: true})
	must.Do(t, err)
	at := func(main, sub int64) []byte {
		return mvcc.RevToBytes(mvcc.Revision{Main: main, Sub: sub}, mvcc.NewRevBytes())
	}
	err = db.Update(func(tx *bolt.Tx) error {
		rows, rerr := tx.CreateBucket(schema.Key.Name())
		meta, merr := tx.CreateBucket(schema.Meta.Name())
		errs := []error{rerr, merr, meta.Put(schema.ScheduledCompactKeyName, at(compacted, 0))}
		for i, w := range s[:revision] {
			n := int64(i + 1)
			lease := write{"leases/kube-system/apiserver-a", object("Lease", "l", "", `, "spec": {"renewTime": "`+minute(n).Format(time.RFC3339)+`"}`)}
			for sub, w := range []write{lease, w} {
				key := at(n, int64(sub))
				if n <= compacted && (w.value == "" || slices.ContainsFunc(s[n:compacted], func(later write) bool { return later.key == w.key })) {
					continue
				}
				if w.value == "" {
					key = append(key, 't')
				}
				row, err := proto.Marshal(&mvccpb.KeyValue{Key: []byte("/registry/" + w.key), Value: []byte(w.value)})
				errs = append(errs, err, rows.Put(key, row))
			}
		}
		return errors.Join(errs...)
	})
	must.Do(t, errors.Join(err, db.Close()))
	return file
}

// pieces is a chain with the revisions after from, up to end.
type pieces struct {
	story
	from, end int64
}

func (p pieces) End() int64 { return p.end }

func (p pieces) Read(_ context.Context, to int64, each func(chain.Revision) error) error {
	for n := p.from + 1; n <= to; n++ {
		e := &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte("/registry/" + p.story[n-1].key), Value: []byte(p.story[n-1].value)}}
		if len(e.Kv.Value) == 0 {
			e.Type = mvccpb.Event_DELETE
		}
		if err := each(chain.Revision{Number: n, Time: minute(n), Events: []*mvccpb.Event{e}}); err != nil {
			return err
		}
	}
	return nil
}

// part is a source of a story.
type part struct {
	compacted, revision, chainEnd int64
	key                           string // empty: a
	live, damaged                 bool
}

func (s story) archive(t testing.TB, parts ...part) (*Archive, *strings.Builder) {
	said, dir := &strings.Builder{}, t.TempDir()
	values := must.Get(newScratch(dir))(t)
	a := &Archive{cfg: Config{Scratch: dir, Progress: said}, values: values, keyed: map[string]bool{}}
	t.Cleanup(func() {
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("a kill would leave %v", left)
		}
		a.Close()
	})
	for _, p := range parts {
		file := s.database(t, p.compacted, p.revision)
		c := &content{manifest: backup.Manifest{Made: minute(p.revision), Revision: p.revision}, files: filesWith(cmp.Or(p.key, "a")), close: func() {}}
		c.chains = append(c.chains, func(int64) (changes, error) { return pieces{s, p.revision, p.chainEnd}, nil })
		c.snapshot = func(w io.Writer) error {
			f, err := os.Open(file)
			if err != nil || p.damaged {
				return errors.Join(err, backup.ErrDamaged, f.Close())
			}
			_, err = io.Copy(w, f)
			return errors.Join(err, f.Close())
		}
		name := fmt.Sprint("r", p.revision)
		if p.live {
			name, c.manifest.Revision = liveName, running
		}
		a.sources = append(a.sources, source{name, c.manifest.Made, c.manifest.Revision, func(context.Context) (*content, error) { return c, nil }})
	}
	return a, said
}

func history(t *testing.T, a *Archive, q Query) string {
	t.Helper()
	var all strings.Builder
	must.Get(a.History(t.Context(), q, func(e Event) error {
		fmt.Fprintf(&all, "%d %s %d %s %s%s\n%s", e.Revision, e.Precision, e.Time.Minute(), e.Change, e.Object, e.Note, e.Diff)
		return nil
	}))(t)
	return all.String()
}

func TestHistory(t *testing.T) {
	for name, c := range map[string]struct {
		parts []part
		want  string
	}{
		"a chain, which overlaps with etcd": {[]part{{compacted: 3, revision: 3, chainEnd: 9}, {compacted: 6, revision: 6, chainEnd: 9}, {compacted: 7, revision: 14, live: true}}, `
5 exact 5 changed configmap/settings
7 exact 7 changed secret/db
8 exact 8 deleting namespace/shop
9 exact 9 changed configmap/settings
10 about 10 deleted configmap/settings
11 about 11 deleted secret/db
12 about 12 deleted namespace/shop
14 about 14 created namespace/shop
`},
		"full backups alone, one of them damaged": {[]part{{compacted: 2, revision: 2}, {compacted: 4, revision: 4, damaged: true}, {compacted: 6, revision: 7}, {compacted: 14, revision: 14, live: true}}, `
6 before 6 changed configmap/settings
6 before 6 created secret/db
7 about 7 changed secret/db
14 before 14 deleted namespace/shop
14 before 14 created namespace/shop
14 before 14 deleted configmap/settings
14 before 14 deleted secret/db
`},
	} {
		a, said := shop.archive(t, c.parts...)
		if got := "\n" + history(t, a, Query{Selector: stored.Selector{Namespace: "shop"}}); got != c.want {
			t.Errorf("%s: got%swant%s", name, got, c.want)
		}
		if strings.Contains(said.String(), "r4 cannot be read") != strings.Contains(name, "damaged") || strings.Contains(said.String(), "reading r6") {
			t.Errorf("%s: it said\n%s", name, said)
		}
	}
}

func TestSecretsArePrintedOnlyOnRequest(t *testing.T) {
	db := stored.Selector{Type: "secret", Name: "db"}
	for _, show := range []bool{false, true} {
		a, _ := shop.archive(t, part{compacted: 1, revision: 14})
		got, _, err := a.Get(t.Context(), db, chain.Moment{Revision: 7}, show)
		must.Do(t, err)
		diffs := history(t, a, Query{Selector: db, Diff: true, ShowSecrets: show})
		for _, text := range []string{fmt.Sprint(got), diffs} {
			for _, value := range []string{"second-password", base64.StdEncoding.EncodeToString([]byte("second-password")), "c2FtZQ=="} {
				if strings.Contains(text, value) != show {
					t.Errorf("on request: %v, but about %s it prints\n%s", show, value, text)
				}
			}
		}
		if !show && (!strings.Contains(diffs, "+  password: '*** (changed)'\n   user: '***'") || strings.Contains(diffs, "first-password")) {
			t.Errorf("the diff does not say which value has changed, and only that:\n%s", diffs)
		}
		if kept, _ := os.ReadFile(a.values.path()); len(kept) == 0 || bytes.Contains(kept, []byte("password")) {
			t.Errorf("the temporary file has %q", kept)
		}
	}
}

func colourIn(t *testing.T, s State) any {
	t.Helper()
	o := s[stored.Key{Resource: "configmaps", Namespace: "shop", Name: "settings"}]
	if o == nil {
		return "none"
	}
	content, _, err := o.Content()
	must.Do(t, err)
	return content.Object["data"].(map[string]any)["colour"]
}

func TestGet(t *testing.T) {
	sel := stored.Selector{Type: "cm", Name: "settings", Namespace: "shop"}
	for at, want := range map[chain.Moment]string{
		{Revision: 4}: "red", {Revision: 5}: "green", {Time: minute(5).Add(-time.Second)}: "red", {Time: minute(5)}: "green",
		{Revision: 10}: "green", // no source has the changes from 7 to 11
		{Revision: 1}:  "no backup reaches back", {}: "there was no cm/settings",
		{Revision: 15}: "the cluster is at revision 14", {Revision: minute(5).Unix()}: "no backup has revision 1767225900",
	} {
		a, _ := shop.archive(t, part{compacted: 2, revision: 3, chainEnd: 6}, part{compacted: 11, revision: 14, live: true})
		if got, point, err := a.Get(t.Context(), sel, at, false); !strings.Contains(fmt.Sprint(got, err), want) || at.Revision == 10 && point.Revision != 6 {
			t.Errorf("at %v: %v as of %v (%v), want %s", at, got, point, err, want)
		}
	}
}

// beforeDeletion describes what BeforeDeletion finds.
// Without a cluster to ask, only the number's size tells that it is no revision.
// A cluster that was restored four times has revisions above four billion.
func TestAUnixTimeIsNoRevision(t *testing.T) {
	sel := stored.Selector{Type: "cm", Name: "settings", Namespace: "shop"}
	for revision, refused := range map[int64]bool{7: false, 4_000_000_007: false, minute(3).Unix(): true, minute(3).UnixMilli(): true} {
		a, _ := shop.archive(t, part{compacted: 2, revision: 3, chainEnd: 6})
		_, _, err := a.Get(t.Context(), sel, chain.Moment{Revision: revision}, false)
		if (err != nil) != refused || strings.HasSuffix(exitcode.HintOf(err), fmt.Sprint("write @", revision)) != refused {
			t.Errorf("at %d: %v; %s", revision, err, exitcode.HintOf(err))
		}
	}
}

func beforeDeletion(t *testing.T, s story, target string, parts ...part) string {
	t.Helper()
	a, _ := s.archive(t, parts...)
	sel, _ := stored.ParseSelector(target, "shop")
	found, err := a.BeforeDeletion(t.Context(), sel, "shop")
	if err != nil {
		return fmt.Sprint(exitcode.Of(err), " ", err)
	}
	return fmt.Sprint(found.Target.UID, " ", found.Revision, " ", colourIn(t, found.State), " stale=", found.Stale)
}

func TestBeforeDeletion(t *testing.T) {
	late := part{compacted: 13, revision: 14, live: true}
	for _, c := range []struct {
		name, target, want string
		parts              []part
	}{
		{"no backup at all", "ns/shop", "n1 7 green stale=false", []part{{compacted: 2, revision: 14, live: true}}},
		{"a chain", "ns/shop", "n1 7 green stale=false", []part{{compacted: 3, revision: 3, chainEnd: 14}, late}},
		{"a backup during the deletion", "ns/shop", "n1 7 green stale=false", []part{{compacted: 5, revision: 10}, late}},
		{"one that begins during the deletion", "ns/shop", "n1 4 red stale=true", []part{{compacted: 2, revision: 4}, {compacted: 9, revision: 9}, late}},
		{"a damaged one", "ns/shop", "n1 4 red stale=true", []part{{compacted: 2, revision: 4}, {revision: 7, damaged: true}, late}},
		{"part of a cascade", "cm/settings", "c1 7 green stale=false", []part{{compacted: 2, revision: 14, live: true}}},
		{"never deleted", "ns/other", "1 namespace/other exists, and no backup shows that it was deleted", []part{{revision: 13}, late}},
		{"unknown", "ns/typo", "1 no backup has ns/typo before a deletion", []part{{revision: 13}, late}},
	} {
		if got := beforeDeletion(t, shop, c.target, c.parts...); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// The mutant is not told of the deletionTimestamp, and so takes the removal for the beginning.
func TestMutantDeletionBeginsWithTheRemoval(t *testing.T) {
	owned := write{"configmaps/shop/settings", object("ConfigMap", "c1", `, "ownerReferences": [{"uid": "w1"}]`, `, "data": {"colour": "green"}`)}
	byOwner := slices.Clone(shop)
	byOwner[0], byOwner[4] = write{"example.com/widgets/shop/w", object("Widget", "w1", "", "")}, owned
	byOwner[7], byOwner[8] = write{"example.com/widgets/shop/w", object("Widget", "w1", deleting, "")}, owned
	for _, s := range []story{shop, byOwner} {
		mutant := slices.Clone(s)
		mutant[7].value = strings.Replace(s[7].value, deleting, "", 1)
		const want = "c1 7 green stale=false"
		all := part{compacted: 2, revision: 14, live: true}
		if got, mutated := beforeDeletion(t, s, "cm/settings", all), beforeDeletion(t, mutant, "cm/settings", all); got != want || mutated == want {
			t.Errorf("got %s, and %s from the mutant", got, mutated)
		}
	}
}

func TestHowFarAStateCanBeReliedOn(t *testing.T) {
	early, late := part{compacted: 2, revision: 4}, part{compacted: 13, revision: 14, live: true}
	for _, c := range []struct {
		name, want string
		at         *chain.Moment
		parts      []part
	}{
		{"only etcd has it", "fleeting", nil, []part{early, {compacted: 5, revision: 14, live: true}}},
		{"a backup has it too", "", nil, []part{{compacted: 5, revision: 9}, {compacted: 5, revision: 14, live: true}}},
		{"etcd cannot be read", "stale doubt", nil, []part{early, {revision: 14, live: true, damaged: true}}},
		{"a newer backup cannot be read", "stale doubt", nil, []part{early, {revision: 7, damaged: true}, late}},
		{"an older one cannot be read", "", nil, []part{{revision: 2, damaged: true}, {compacted: 5, revision: 9}, late}},
		{"a revision in a gap", "stale", &chain.Moment{Revision: 7}, []part{early, late}},
		{"a time in a gap", "stale", &chain.Moment{Time: minute(7)}, []part{early, late}},
		{"a time that is known", "", &chain.Moment{Time: minute(3).Add(time.Second)}, []part{early, late}},
		{"a time just after what can be read", "stale doubt", &chain.Moment{Time: minute(4).Add(time.Second)}, []part{early, {revision: 14, live: true, damaged: true}}},
	} {
		a, _ := shop.archive(t, c.parts...)
		sel := stored.Selector{Type: "ns", Name: "shop"}
		found, err := a.BeforeDeletion(t.Context(), sel, "")
		if c.at != nil {
			found, err = a.At(t.Context(), sel, "", *c.at)
		}
		if err != nil {
			t.Fatal(c.name, err)
		}
		for word, is := range map[string]bool{"stale": found.Stale, "doubt": found.Doubt != nil, "fleeting": found.Fleeting} {
			if is != strings.Contains(c.want, word) {
				t.Errorf("%s: %s is %v", c.name, word, is)
			}
		}
	}
}

// The last time before a deletion can be 10 s older than the deletion.
func TestADeletionThatMayBeAfterTheMomentIsNotApplied(t *testing.T) {
	for after, exists := range map[time.Duration]bool{9 * time.Second: true, 10 * time.Second: false} {
		a, _ := shop.archive(t, part{compacted: 2, revision: 14, live: true})
		if _, _, err := a.Get(t.Context(), stored.Selector{Type: "cm", Name: "settings"}, chain.Moment{Time: minute(10).Add(after)}, false); (err == nil) != exists {
			t.Errorf("%v after that time: %v", after, err)
		}
	}
}

func TestAForgottenNamespaceIsSuggested(t *testing.T) {
	a, said := shop.archive(t, part{revision: 14, live: true})
	if _, err := a.BeforeDeletion(t.Context(), stored.Selector{Type: "cm", Name: "settings", Namespace: "default"}, ""); err == nil || !strings.Contains(said.String(), "-n shop") {
		t.Errorf("%v\n%s", err, said)
	}
}

func TestWhatWasDeletedJustBeforeIsMentioned(t *testing.T) {
	a, _ := slices.Concat(shop[:5], story{{"configmaps/shop/settings", ""}}, shop[7:8]).archive(t, part{revision: 7, live: true})
	found, err := a.BeforeDeletion(t.Context(), stored.Selector{Type: "ns", Name: "shop"}, "")
	if err != nil || found.Earlier != 1 || found.EarlierRevision != 5 {
		t.Errorf("%+v, %v", found, err)
	}
}

func TestRotatedKeysAndKMS(t *testing.T) {
	db := stored.Key{Resource: "secrets", Namespace: "shop", Name: "db"}
	for want, parts := range map[string][]part{
		"<nil>":                     {{revision: 2}, {compacted: 1, revision: 2, key: "b"}, {compacted: 5, revision: 14, key: "c", live: true}},
		"the encryption file lacks": {{compacted: 5, revision: 14, key: "c", live: true}},
	} {
		a, _ := shop.archive(t, parts...)
		a.sources[0].name = "oldest"
		found, err := a.BeforeDeletion(t.Context(), stored.Selector{Type: "ns", Name: "shop"}, "")
		if err != nil || !strings.Contains(fmt.Sprint(found.State[db].Unreadable), want) {
			t.Errorf("%v: want %s, got %+v", err, want, found.State[db])
		}
	}
	a, _ := story{shop[0], {"secrets/shop/db", "k8s:enc:kms:v2:vault:data"}}.archive(t, part{compacted: 1, revision: 2})
	c, _ := a.sources[0].open(t.Context())
	c.files["etc/kubernetes/encryption.yaml"] = []byte("resources: [{resources: [secrets], providers: [{kms: {name: vault}}]}]")
	if got := history(t, a, Query{Diff: true}); !strings.Contains(got, "created secrets/dbit is encrypted by a KMS") {
		t.Error(got)
	}
}

// A database is read in parts, and no row is lost or repeated between them.
func TestALargeDatabase(t *testing.T) {
	var s story
	for i := range 40 {
		s = append(s, write{fmt.Sprint("configmaps/other/", i), strings.Repeat("x", 1<<20)})
	}
	var got []int64
	err := eachRow(t.Context(), s.database(t, 0, 40), func(revision int64, _ *mvccpb.KeyValue, _ bool) error {
		got = append(got, revision)
		return nil
	})
	if err != nil || len(got) != 80 || len(slices.Compact(got)) != 40 {
		t.Errorf("%v, %v", got, err)
	}
}
