package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"filippo.io/age"
	"go.uber.org/goleak"

	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var made = time.Date(2026, 12, 17, 23, 15, 0, 0, time.UTC)

func newKey(tb testing.TB) *age.X25519Identity {
	tb.Helper()
	return must.Get(age.GenerateX25519Identity())(tb)
}

// blob returns n bytes that can be compressed a little.
func blob(seed uint64, n int) []byte {
	rng := rand.New(rand.NewPCG(seed, 0))
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(rng.IntN(60))
	}
	return b
}

func content(snapshot []byte) Content {
	return Content{
		Manifest: Manifest{
			Cluster: "prod", ID: "1a2b3c4d", EtcdID: "f00", Made: made, MadeBy: "m1", Source: "m2", Revision: 77, Keys: 5,
			Members:  []Member{{Name: "m1", ID: "a", Role: "leader", PeerURLs: []string{"https://10.0.0.1:2380"}}},
			Versions: Versions{Hactl: "v0.1", Etcd: "3.7.3", Kubernetes: "v1.36.3"},
		},
		Files: map[string][]byte{"etc/kubernetes/pki/ca.key": []byte("secret"), "etc/hactl/cluster.yaml.d/50 größe.yaml": []byte("kind: Cluster\n"), "etc/empty": {}},
		Snapshot: func(begin func(int64) (io.Writer, error)) (string, error) {
			w, err := begin(int64(len(snapshot)))
			if err != nil {
				return "", err
			}
			_, err = io.Copy(w, bytes.NewReader(snapshot))
			return fmt.Sprintf("%x", sha256.Sum256(snapshot)), err
		},
	}
}

func write(tb testing.TB, c Content, to ...age.Recipient) []byte {
	tb.Helper()
	var out bytes.Buffer
	must.Get(Write(&out, to, c))(tb)
	return out.Bytes()
}

// read returns the complete content of a backup.
func read(data []byte, ids ...age.Identity) (Manifest, map[string][]byte, []byte, error) {
	r, err := NewReader(bytes.NewReader(data), ids...)
	if err != nil {
		return Manifest{}, nil, nil, err
	}
	defer r.Close()
	var snapshot bytes.Buffer
	err = r.Snapshot(&snapshot)
	return r.Manifest, r.Files, snapshot.Bytes(), err
}

func TestWhatWasWrittenIsRead(t *testing.T) {
	ours, theirs := newKey(t), newKey(t)
	for _, size := range []int{0, 1, 511, 64 << 10, 3<<20 + 17} {
		snapshot := blob(uint64(size), size)
		c := content(snapshot)
		data := write(t, c, ours.Recipient(), theirs.Recipient())
		if !Whole(int64(len(data))) {
			t.Errorf("%d bytes of a snapshot make a backup of %d, which looks cut off", size, len(data))
		}
		if bytes.Contains(data, []byte("secret")) || bytes.Contains(data, []byte("prod")) {
			t.Error("something can be read without a key")
		}
		for _, id := range []age.Identity{ours, theirs} {
			m, files, got, err := read(data, newKey(t), id)
			if err != nil {
				t.Fatalf("%d bytes: %v", size, err)
			}
			want := c.Manifest
			want.APIVersion, want.Kind, want.Format, want.Size = "hactl/v1alpha1", "Backup", 1, int64(size)
			if !reflect.DeepEqual(m, want) {
				t.Errorf("manifest %+v, want %+v", m, want)
			}
			if len(files) != len(c.Files) || string(files["etc/kubernetes/pki/ca.key"]) != "secret" {
				t.Errorf("files %q", files)
			}
			if !bytes.Equal(got, snapshot) {
				t.Errorf("%d bytes of a snapshot became %d others", size, len(got))
			}
		}
	}
}

// Each kind of bad backup has its own error.
func TestBadBackupsAreRefused(t *testing.T) {
	id := newKey(t)
	good := write(t, content(blob(1, 300_000)), id.Recipient())
	for _, c := range []struct {
		name string
		data []byte
		key  age.Identity
		want error
		say  string
	}{
		{"zero bytes", nil, id, ErrNotBackup, "no bytes"},
		{"an etcd snapshot", blob(3, 5000), id, ErrNotBackup, "not encrypted"},
		{"an older word", []byte("age"), id, ErrCut, "3 bytes"},
		{"wrong key", good, newKey(t), ErrKey, "another key"},
		{"a later format", sealed(t, id, manifestName, `{"kind":"Backup","format":2,"made":7}`), id, ErrNewer, "format 2"},
		{"another kind", sealed(t, id, manifestName, `{"kind":"Status","format":1}`), id, ErrNotBackup, "Status"},
		{"another archive", sealed(t, id, "README", `hello`), id, ErrNotBackup, "README"},
		{"no JSON", sealed(t, id, manifestName, `{`), id, ErrDamaged, "manifest"},
		{"only a manifest", sealed(t, id, manifestName, `{"kind":"Backup","format":1,"made":"2026-01-02T03:04:05Z"}`), id, ErrCut, ""},
		{"something behind it", append(bytes.Clone(good), good...), id, ErrDamaged, ""},
	} {
		_, _, _, err := read(c.data, c.key)
		if !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.say) {
			t.Errorf("%s: %v; want %v and %q", c.name, err, c.want, c.say)
		}
	}
	for _, name := range []string{"/etc/passwd", "../x", "a/../../b", "a//b", "", "a\x00"} {
		c := content(nil)
		c.Files[name] = nil
		if _, err := Write(io.Discard, []age.Recipient{id.Recipient()}, c); err == nil {
			t.Errorf("a file %q was written", name)
		}
	}
}

// A backup that is truncated at any point, or has any bit changed, is refused. Truncation at the
// end of a block is reported as such.
func TestCutsAndFlippedBits(t *testing.T) {
	id := newKey(t)
	good := write(t, content(blob(2, 200_000)), id.Recipient())
	rng := rand.New(rand.NewPCG(4, 2))
	for cut := 4096; cut < len(good); cut += 4096 {
		if _, _, _, err := read(good[:cut], id); !errors.Is(err, ErrCut) || !strings.Contains(err.Error(), fmt.Sprint(cut)) {
			t.Errorf("cut after %d of %d bytes: %v", cut, len(good), err)
		}
	}
	for range 100 {
		bad := bytes.Clone(good)
		at := rng.IntN(len(bad))
		bad[at] ^= 1 << rng.IntN(8)
		_, _, _, err := read(bad, id)
		if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrKey) && !errors.Is(err, ErrNotBackup) {
			t.Errorf("byte %d of %d changed: %v", at, len(bad), err)
		}
		if at > 500 && !errors.Is(err, ErrDamaged) {
			t.Errorf("byte %d of %d changed: %v, want it told as damage", at, len(bad), err)
		}
	}
}

// Copying can change a key: PowerShell's > writes UTF-16, editors add byte order marks, and chats
// add spaces.
func TestKeysThatWereCopied(t *testing.T) {
	key := must.Get(NewRecoveryKey("prod"))(t)
	wide := func(order binary.AppendByteOrder, text string) (b []byte) {
		for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
			b = order.AppendUint16(b, u)
		}
		return b
	}
	windows := strings.ReplaceAll(string(key), "\n", "\r\n")
	for name, text := range map[string][]byte{
		"as it was": key, "little endian": wide(binary.LittleEndian, windows), "big endian": wide(binary.BigEndian, windows),
		"a mark": append([]byte("\ufeff"), key...), "spaces": []byte("  " + strings.ReplaceAll(string(key), "\n", " \n\t")),
	} {
		if ids, err := ParseIdentities(text); err != nil || len(ids) != 1 {
			t.Errorf("%s: %v, %v", name, ids, err)
		}
	}
	for _, text := range []string{"", "\xff\xfe", "\xff\xfea", string(key[:len(key)-5])} {
		if _, err := ParseIdentities([]byte(text)); err == nil || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
