package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

// Reader reads one backup from beginning to end.
type Reader struct {
	Manifest Manifest
	// Files are the master's files in the backup, by their paths relative to its root. Each one is
	// intact, but only a successful Snapshot confirms the whole backup.
	Files map[string][]byte

	src      *source
	file     io.Closer // nil: the caller closes the source
	unpacked *zstd.Decoder
	tar      *tar.Reader
	sums     sums // as read
	next     *tar.Header
}

// NewReader reads the manifest and the files, and stops before the snapshot. Close the Reader
// after use. It returns ErrNotBackup, ErrKey, ErrNewer, ErrCut or ErrDamaged, wrapped, or src's
// error.
func NewReader(src io.Reader, identities ...age.Identity) (*Reader, error) {
	r := &Reader{src: &source{r: src}, Files: map[string][]byte{}}
	if err := r.open(identities); err != nil {
		r.Close()
		return nil, r.src.explain(err)
	}
	return r, nil
}

// OpenReader is NewReader, but takes over file: it is closed with the Reader, or after an error.
func OpenReader(file io.ReadCloser, identities ...age.Identity) (*Reader, error) {
	r, err := NewReader(file, identities...)
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	r.file = file
	return r, nil
}

// Close ends the reading. It does not close the source of NewReader.
func (r *Reader) Close() {
	if r.unpacked != nil {
		r.unpacked.Close()
	}
	if r.file != nil {
		_ = r.file.Close()
	}
}

// ageMagic is the beginning of every age file.
const ageMagic = "age-encryption.org/"

func (r *Reader) open(identities []age.Identity) error {
	in := bufio.NewReaderSize(r.src, ageChunk)
	head, err := in.Peek(len(ageMagic))
	switch {
	case len(head) == 0 && errors.Is(err, io.EOF):
		return fmt.Errorf("%w: it has no bytes", ErrNotBackup)
	case !strings.HasPrefix(ageMagic, string(head)):
		return fmt.Errorf("%w: it is not encrypted by age", ErrNotBackup)
	case err != nil:
		return err
	}
	plain, err := age.Decrypt(in, identities...)
	if err != nil {
		if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
			return ErrKey
		}
		return err
	}
	r.unpacked, err = zstd.NewReader(plain,
		zstd.WithDecoderConcurrency(2), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(8*window), zstd.IgnoreChecksum(true))
	if err != nil {
		return err
	}
	r.tar = tar.NewReader(r.unpacked)
	if err := r.step(); err != nil {
		return err
	}
	if r.next.Name != manifestName {
		return fmt.Errorf("%w: it begins with %.100q, not with a manifest", ErrNotBackup, r.next.Name)
	}
	text, err := r.entry(maxManifest)
	if err != nil {
		return err
	}
	if r.Manifest, err = parseManifest(text); err != nil {
		return err
	}
	return r.files()
}

// files reads all entries before the snapshot.
func (r *Reader) files() error {
	for left := int64(maxFileSize); ; {
		if err := r.step(); err != nil {
			return err
		}
		name, ok := strings.CutPrefix(r.next.Name, filesDir)
		if !ok {
			break
		}
		if err := checkFileName(name); err != nil {
			return fmt.Errorf("%w: its file %.100q: %w", ErrDamaged, name, err)
		}
		if len(r.Files) == maxFiles {
			return fmt.Errorf("%w: it has more than %d files", ErrDamaged, maxFiles)
		}
		data, err := r.entry(left)
		if err != nil {
			return err
		}
		left -= int64(len(data))
		r.Files[name] = data
	}
	if r.next.Name != snapshotName || r.next.Size != r.Manifest.Size {
		return fmt.Errorf("%w: %.100q of %d bytes is where the snapshot of %d should be", ErrDamaged, r.next.Name, r.next.Size, r.Manifest.Size)
	}
	return nil
}

// step moves to the next entry.
func (r *Reader) step() (err error) {
	r.next, err = r.tar.Next()
	return err
}

// entry reads the current entry, up to limit bytes.
func (r *Reader) entry(limit int64) ([]byte, error) {
	if r.next.Size > limit {
		return nil, fmt.Errorf("%w: its %.100q has %d bytes, at most %d are read", ErrDamaged, r.next.Name, r.next.Size, limit)
	}
	var data bytes.Buffer
	err := r.copy(&data)
	return data.Bytes(), err
}

// copy writes the current entry to w, and records its checksum.
func (r *Reader) copy(w io.Writer) error {
	hash := sha256.New()
	size, err := io.Copy(io.MultiWriter(w, hash), r.tar)
	if err != nil {
		return err
	}
	r.sums.Entries = append(r.sums.Entries, sum{r.next.Name, size, hex.EncodeToString(hash.Sum(nil))})
	return nil
}

// Snapshot writes etcd's snapshot to w, in the format of etcd's own tools. It returns nil if the
// whole backup was read and is intact, and otherwise the same errors as NewReader, or w's. It can
// only be called once.
func (r *Reader) Snapshot(w io.Writer) error {
	out := &sink{w: w}
	err := r.snapshot(out)
	if out.err != nil {
		return out.err
	}
	return r.src.explain(err)
}

func (r *Reader) snapshot(w io.Writer) error {
	if err := r.copy(w); err != nil {
		return err
	}
	if err := r.step(); err != nil {
		return err
	}
	if r.next.Name != sumsName || r.next.Size > maxManifest {
		return fmt.Errorf("%w: %.100q is where the checksums should be", ErrDamaged, r.next.Name)
	}
	text, err := io.ReadAll(r.tar)
	if err != nil {
		return err
	}
	var want sums
	if err := json.Unmarshal(text, &want); err != nil {
		return fmt.Errorf("%w: its checksums: %w", ErrDamaged, err)
	}
	if len(want.Entries) != len(r.sums.Entries) {
		return fmt.Errorf("%w: it has %d entries and checksums of %d", ErrDamaged, len(r.sums.Entries), len(want.Entries))
	}
	for i, got := range r.sums.Entries {
		if got != want.Entries[i] {
			return fmt.Errorf("%w: its %s has %d bytes and sha256 %s, written were %d and %s",
				ErrDamaged, got.Name, got.Size, got.SHA256, want.Entries[i].Size, want.Entries[i].SHA256)
		}
	}
	// Nothing follows, but the end of the encryption has to be verified.
	if _, err := r.tar.Next(); !errors.Is(err, io.EOF) {
		return errors.Join(fmt.Errorf("%w: something follows its checksums", ErrDamaged), err)
	}
	_, err = io.Copy(io.Discard, r.unpacked)
	return err
}

// sink records errors of the caller's writer.
type sink struct {
	w   io.Writer
	err error
}

func (s *sink) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	if err != nil {
		s.err = err
	}
	return n, err
}

// source records how reading the file itself went: errors of the encryption only say that
// something is wrong.
type source struct {
	r    io.Reader
	n    int64
	over bool // it was read to the end
	err  error
}

func (s *source) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	s.n += int64(n)
	switch {
	case err == io.EOF: // one that wraps it is a connection that broke
		s.over = true
	case err != nil:
		s.err = err
	}
	return n, err
}

// explain converts err to one of this package's errors.
func (s *source) explain(err error) error {
	if err == nil {
		return nil
	}
	if s.err != nil {
		return fmt.Errorf("read the backup: %w", s.err)
	}
	for _, known := range []error{ErrNotBackup, ErrKey, ErrNewer, ErrCut, ErrDamaged} {
		if errors.Is(err, known) {
			return err
		}
	}
	if s.over && !Whole(s.n) {
		return fmt.Errorf("%w: it ends after %d bytes", ErrCut, s.n)
	}
	return fmt.Errorf("%w: somewhere before byte %d: %w", ErrDamaged, s.n, err)
}
