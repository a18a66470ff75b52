package backup

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// Content is the content of a backup.
type Content struct {
	Manifest Manifest // without APIVersion, Kind, Format and Size, which Write sets
	// Files are the master's files for the backup, by their paths relative to its root.
	Files map[string][]byte
	// Snapshot calls begin once with the snapshot's size, and writes that many bytes to the
	// returned writer. If the snapshot was complete, it returns its SHA-256 in hexadecimal, which
	// checking it has calculated anyway.
	Snapshot func(begin func(size int64) (io.Writer, error)) (string, error)
}

// Write writes a backup to w. Each recipient's key can open it. After an error, the content of w
// is useless. It returns the manifest as written.
func Write(w io.Writer, recipients []age.Recipient, c Content) (Manifest, error) {
	out := &counter{w: w}
	sealed, err := age.Encrypt(out, recipients...)
	if err != nil {
		return Manifest{}, fmt.Errorf("encrypt the backup: %w", err)
	}
	header := out.n
	plain := &counter{w: sealed}
	packed, err := zstd.NewWriter(plain, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2), zstd.WithWindowSize(window))
	if err != nil {
		return Manifest{}, err
	}
	a := &archiver{tar: tar.NewWriter(packed)}
	m, err := a.write(c)
	if err != nil {
		_ = packed.Close() // ends its goroutines
		return m, err
	}
	if err := errors.Join(a.tar.Close(), packed.Close()); err != nil {
		return m, err
	}
	if _, err := sealed.Write(padding(header, plain.n)); err != nil {
		return m, err
	}
	return m, sealed.Close()
}

// window is how far back zstd looks for repetitions. It determines how much memory writing and
// reading need.
const window = 1 << 20

type archiver struct {
	tar  *tar.Writer
	made time.Time
	sums sums
}

func (a *archiver) write(c Content) (Manifest, error) {
	m := c.Manifest
	if err := checkFiles(c.Files); err != nil {
		return m, err
	}
	m.APIVersion, m.Kind, m.Format = apiVersion, kind, Format
	m.Made = m.Made.UTC().Truncate(time.Second)
	a.made = m.Made
	var snapshot *counter
	hash, err := c.Snapshot(func(size int64) (io.Writer, error) {
		m.Size = size
		if err := a.document(manifestName, m); err != nil {
			return nil, err
		}
		for _, name := range slices.Sorted(maps.Keys(c.Files)) {
			if err := a.entry(filesDir+name, c.Files[name]); err != nil {
				return nil, err
			}
		}
		snapshot = &counter{w: a.tar}
		return snapshot, a.header(snapshotName, size)
	})
	switch {
	case err != nil:
		return m, err
	case snapshot == nil || snapshot.n != m.Size:
		return m, errors.New("the snapshot is incomplete")
	}
	a.sums.Entries = append(a.sums.Entries, sum{snapshotName, snapshot.n, hash})
	return m, a.document(sumsName, a.sums)
}

// checkFiles rejects files that a Reader would reject.
func checkFiles(files map[string][]byte) error {
	if len(files) > maxFiles {
		return exitcode.Errorf(exitcode.Failed, "%d files are to go into the backup, at most %d can", len(files), maxFiles).WithHint(fewerFilesHint)
	}
	size, largest := 0, ""
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := checkFileName(name); err != nil {
			return fmt.Errorf("save %q: %w", name, err)
		}
		size += len(files[name])
		if len(files[name]) > len(files[largest]) {
			largest = name
		}
	}
	if size > maxFileSize {
		return exitcode.Errorf(exitcode.Failed, "%d MiB of files are to go into the backup, at most %d can; the largest is /%s",
			size/int(mebibyte), maxFileSize/mebibyte, largest).WithHint(fewerFilesHint)
	}
	return nil
}

const fewerFilesHint = "use fewer or smaller files in cluster.yaml"

// document writes an entry that a Reader will read into memory.
func (a *archiver) document(name string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	text = append(text, '\n')
	if len(text) > maxManifest {
		return fmt.Errorf("the backup's %s would have %d bytes, at most %d are read", name, len(text), maxManifest)
	}
	return a.entry(name, text)
}

func (a *archiver) entry(name string, data []byte) error {
	if err := a.header(name, int64(len(data))); err != nil {
		return err
	}
	if _, err := a.tar.Write(data); err != nil {
		return err
	}
	hash := sha256.Sum256(data)
	a.sums.Entries = append(a.sums.Entries, sum{name, int64(len(data)), hex.EncodeToString(hash[:])})
	return nil
}

// header starts an entry.
func (a *archiver) header(name string, size int64) error {
	// The PAX format supports long and non-ASCII names, and sizes above 8 GiB.
	return a.tar.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o600, ModTime: a.made, Format: tar.FormatPAX})
}

// counter counts the bytes written.
type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
