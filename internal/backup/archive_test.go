package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/hactl/hactl/test/must"
)

// sealed returns an archive with one entry, as anybody could create it.
func sealed(tb testing.TB, id *age.X25519Identity, name, text string) []byte {
	tb.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	must.Do(tb, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text))}))
	_, err := io.WriteString(w, text)
	must.Do(tb, errors.Join(err, w.Close()))
	return sealedBytes(tb, id, archive.Bytes())
}

func sealedBytes(tb testing.TB, id *age.X25519Identity, archive []byte) []byte {
	tb.Helper()
	var out bytes.Buffer
	w := must.Get(age.Encrypt(&out, id.Recipient()))(tb)
	z := must.Get(zstd.NewWriter(w))(tb)
	must.Get(z.Write(archive))(tb)
	must.Do(tb, errors.Join(z.Close(), w.Close()))
	return out.Bytes()
}

// Errors of the disk, the server or the snapshot are passed on unchanged.
func TestOthersErrorsStayTheirs(t *testing.T) {
	id := newKey(t)
	away := errors.New("the server is away")
	good := write(t, content(blob(2, 200_000)), id.Recipient())
	for _, n := range []int{0, 10, 3000, len(good) - 10} {
		r, err := NewReader(io.MultiReader(bytes.NewReader(good[:n]), iotest.ErrReader(away)), id)
		if err == nil {
			err = r.Snapshot(io.Discard)
			r.Close()
		}
		if !errors.Is(err, away) || errors.Is(err, ErrDamaged) {
			t.Errorf("after %d bytes: %v", n, err)
		}
	}
	r := must.Get(NewReader(bytes.NewReader(good), id))(t)
	defer r.Close()
	full := errors.New("no space")
	if err := r.Snapshot(writerFunc(func([]byte) (int, error) { return 0, full })); !errors.Is(err, full) || errors.Is(err, ErrDamaged) {
		t.Errorf("where the snapshot goes to is full: %v", err)
	}
	for name, snapshot := range map[string]func(func(int64) (io.Writer, error)) (string, error){
		"never begun": func(func(int64) (io.Writer, error)) (string, error) { return "", nil },
		"too short":   func(begin func(int64) (io.Writer, error)) (string, error) { _, err := begin(5); return "", err },
		"too long": func(begin func(int64) (io.Writer, error)) (string, error) {
			w, err := begin(5)
			if err == nil {
				_, err = w.Write(make([]byte, 6))
			}
			return "", err
		},
		"broken": func(func(int64) (io.Writer, error)) (string, error) { return "", away },
	} {
		c := content(nil)
		c.Snapshot = snapshot
		if _, err := Write(io.Discard, []age.Recipient{id.Recipient()}, c); err == nil {
			t.Errorf("a snapshot that was %s made a backup", name)
		}
	}
}

// Content that a Reader would refuse is not written; everything within the limits can be read.
func TestLimits(t *testing.T) {
	id := newKey(t)
	many := map[string][]byte{}
	for i := range maxFiles {
		many[fmt.Sprintf("etc/%04d", i)] = nil
	}
	large := map[string][]byte{"etc/small": []byte("x"), "etc/large": make([]byte, maxFileSize-1)}
	for _, files := range []map[string][]byte{many, large} {
		c := content([]byte("data"))
		c.Files = files
		if _, got, _, err := read(write(t, c, id.Recipient()), id); err != nil || len(got) != len(files) {
			t.Errorf("%d files: %d read, %v", len(files), len(got), err)
		}
	}
	many["etc/more"], large["etc/small"] = nil, []byte("xy")
	long := map[string][]byte{}
	for i := range maxFiles {
		long[strings.Repeat("long/", 250)+strconv.Itoa(i)] = nil
	}
	for want, files := range map[string]map[string][]byte{"1001 files": many, "/etc/large": large, "sums.json": long} {
		c := content([]byte("data"))
		c.Files = files
		if _, err := Write(io.Discard, []age.Recipient{id.Recipient()}, c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// FuzzRead passes arbitrary archives to the reader, because anybody with a recipient's key can
// create them. The seeds are valid archives and similar ones.
func FuzzRead(f *testing.F) {
	id := newKey(f)
	good := archive(f, "snapshot")
	f.Add(good)
	f.Add(good[:len(good)/2])
	f.Add(bytes.ReplaceAll(good, []byte("files/etc"), []byte("files/../")))
	f.Add(bytes.ReplaceAll(good, []byte(`"format": 1`), []byte(`"format": 9`)))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, archive []byte) { readAny(t, id, archive) })
}

// readAny reads an archive that may be invalid. The result must be either a known error or
// consistent data.
func readAny(t *testing.T, id *age.X25519Identity, archive []byte) (accepted bool) {
	t.Helper()
	m, files, snapshot, err := read(sealedBytes(t, id, archive), id)
	if err != nil {
		if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNotBackup) && !errors.Is(err, ErrNewer) && !errors.Is(err, ErrCut) {
			t.Errorf("an error without a name: %v", err)
		}
		return false
	}
	if m.Format != Format || m.Size != int64(len(snapshot)) {
		t.Errorf("accepted: %+v with %d bytes", m, len(snapshot))
	}
	for name := range files {
		if checkFileName(name) != nil {
			t.Errorf("accepted a file %q", name)
		}
	}
	return true
}

func archive(tb testing.TB, snapshot string) []byte {
	tb.Helper()
	var out bytes.Buffer
	a := &archiver{tar: tar.NewWriter(&out)}
	must.Get(a.write(content([]byte(snapshot))))(tb)
	must.Do(tb, a.tar.Close())
	return out.Bytes()
}

// Archives with changed, missing or repeated parts. Nearly all are refused; only parts that
// nothing reads may differ, such as a file's time.
func TestChangedArchives(t *testing.T) {
	id, good, rng := newKey(t), archive(t, "snapshot"), rand.New(rand.NewPCG(12, 18))
	accepted := 0
	const runs = 300
	for range runs {
		bad := bytes.Clone(good)
		at, n := rng.IntN(len(bad)), 1+rng.IntN(600)
		end := min(at+n, len(bad))
		switch rng.IntN(4) {
		case 0:
			bad[at] ^= byte(1 + rng.IntN(255))
		case 1:
			bad = append(bad[:at], bad[end:]...)
		case 2:
			bad = append(bad[:end:end], good[at:]...)
		case 3:
			bad = bad[:at]
		}
		if readAny(t, id, bad) {
			accepted++
		}
	}
	if accepted > runs/4 {
		t.Errorf("%d of %d changed archives were accepted", accepted, runs)
	}
}

// FuzzManifest only tests the manifest's parser.
func FuzzManifest(f *testing.F) {
	f.Add([]byte(`{"kind":"Backup","format":1,"made":"2026-01-02T03:04:05Z","snapshotBytes":5,"members":[{"name":"m1"}]}`))
	f.Add([]byte(`{"kind":"Backup","format":2}`))
	f.Add([]byte(`{"kind":"Backup","format":1,"made":"2026-01-02T03:04:05Z","snapshotBytes":-5}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if m, err := parseManifest(text); err == nil && (m.Kind != kind || m.Format != Format || m.Size < 0 || m.Made.IsZero()) {
			t.Errorf("accepted %+v", m)
		}
	})
}
