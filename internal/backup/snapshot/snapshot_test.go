package snapshot

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/klauspost/compress/zstd"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/test/must"
)

func database(fill byte) []byte {
	db := bytes.Repeat([]byte{fill}, 8192)
	copy(db[16:], "\xed\xda\x0c\xed")
	clear(db[4096:]) // bolt's files end with unused pages
	return db
}

// packed returns data in each of the formats, from the inside out.
func packed(t *testing.T, data []byte, formats ...string) []byte {
	t.Helper()
	for _, format := range formats {
		var out bytes.Buffer
		var err error
		files := fstest.MapFS{"a/README": {Data: []byte("text")}, "backup/snapshot": {Data: data}, "empty": {}}
		switch format {
		case "gzip":
			w := gzip.NewWriter(&out)
			_, err = w.Write(data)
			err = errors.Join(err, w.Close())
		case "zstd":
			out.Write(zstd.EncodeTo(nil, data))
		case "zip":
			w := zip.NewWriter(&out)
			err = errors.Join(w.AddFS(files), w.Close())
		case "tar of two":
			files["other"] = &fstest.MapFile{Data: data}
			fallthrough
		case "tar":
			w := tar.NewWriter(&out)
			err = errors.Join(w.AddFS(files), w.Close())
		}
		must.Do(t, err)
		data = out.Bytes()
	}
	return data
}

func openBytes(t *testing.T, content []byte) (*File, error) {
	t.Helper()
	path, dir := filepath.Join(t.TempDir(), "no extension"), t.TempDir()
	must.Do(t, os.WriteFile(path, content, 0o600))
	f, err := Open(t.Context(), path, dir, backup.RestoreRoom)
	if err == nil {
		t.Cleanup(func() { _ = f.Close() })
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	return f, err
}

func TestEveryFormGivesTheSameSnapshot(t *testing.T) {
	db, ids := database(1), map[string]bool{}
	for _, formats := range [][]string{nil, {"gzip"}, {"zstd"}, {"zip"}, {"tar"}, {"tar", "gzip"}, {"tar", "zstd"}, {"zip", "tar", "gzip"}} {
		content := packed(t, db, formats...)
		f, err := openBytes(t, content)
		if err != nil || !Recognize(content) {
			t.Fatalf("%v: %v", formats, err)
		}
		got, err := io.ReadAll(f.Reader())
		id, idErr := f.ID()
		if ids[id] = true; err != nil || idErr != nil || !bytes.Equal(got, db) || len(ids) != 1 {
			t.Errorf("%v: %d bytes, %v, %v, %v", formats, len(got), ids, err, idErr)
		}
	}
	// Otherwise a restore of the second one would count as done.
	other := must.Get(openBytes(t, database(2)))(t)
	if id, err := other.ID(); err != nil || ids[id] {
		t.Errorf("another database of the same size is %s, too: %v", id, err)
	}
}

func TestWhatCannotBeUnpacked(t *testing.T) {
	gz := packed(t, database(1), "tar", "gzip")
	checksum := bytes.Clone(gz)
	checksum[len(checksum)-6] ^= 1
	for name, bad := range map[string]struct {
		content []byte
		want    string
	}{
		"cut off":          {gz[:len(gz)/2], "damaged or truncated"},
		"a wrong checksum": {checksum, "damaged or truncated"},
		"half a zip":       {packed(t, database(1), "zip")[:100], "damaged or truncated"},
		"two":              {packed(t, database(1), "tar of two"), `"backup/snapshot" and "other"`},
		"none":             {packed(t, []byte("text"), "tar", "gzip"), "no etcd snapshot"},
		"xz":               {[]byte("\xfd7zXZ\x00"), "compressed with xz"},
	} {
		if _, err := openBytes(t, bad.content); err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("%s: %v, want %q", name, err, bad.want)
		}
	}
}

func TestTheCallerSaysHowMuchRoomThereIs(t *testing.T) {
	none := func(string) (int64, error) { return 0, nil }
	if _, err := Read(t.Context(), bytes.NewReader(database(1)), t.TempDir(), none); !errors.Is(err, backup.ErrFull) {
		t.Errorf("got %v", err)
	}
}
