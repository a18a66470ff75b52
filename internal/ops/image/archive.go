package image

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
)

const maxDocuments = 64 << 20 // all JSON files of an archive together

// errConcatenated is returned when another archive follows the first.
var errConcatenated = errors.New("it is several archives in a row, and containerd would import only the first")

// uncompressed returns the tar archive in r, which may be compressed.
func uncompressed(r io.Reader) (io.ReadCloser, error) {
	b := bufio.NewReaderSize(r, 1<<16)
	start, _ := b.Peek(6) // a short file has no signature, and other errors come again
	switch has := func(signature string) bool { return bytes.HasPrefix(start, []byte(signature)) }; {
	case has("\x1f\x8b"):
		return gzip.NewReader(b)
	case has("BZh"):
		return io.NopCloser(bzip2.NewReader(b)), nil
	case has("\x28\xb5\x2f\xfd"):
		z, err := zstd.NewReader(b)
		if err != nil {
			return nil, err
		}
		return z.IOReadCloser(), nil
	case has("\xfd7zXZ"):
		return nil, errors.New("xz is not supported, so unpack it first: xz -dc FILE > images.tar")
	}
	return io.NopCloser(b), nil
}

// contents are those of an archive.
type contents struct {
	files    map[string][]byte // the text of JSON files, and nil for others
	replaced map[string]bool   // a later file of that name has another text
}

// readArchive reads a tar archive to its end, and verifies the files that are named by their digests.
func readArchive(ctx context.Context, r io.Reader) (contents, error) {
	all, kept := contents{map[string][]byte{}, map[string]bool{}}, 0
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return all, refuseSecondArchive(r)
		}
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return all, err
		}
		name := path.Clean(h.Name)
		earlier := all.files[name]
		all.files[name] = nil
		if h.Typeflag != tar.TypeReg {
			continue
		}
		body, text, hash := bufio.NewReader(archive), new(bytes.Buffer), digest.SHA256.Digester()
		to := io.Writer(hash.Hash())
		if first, _ := body.Peek(1); h.Size <= maxDocument && bytes.ContainsAny(first, "{[ \n") {
			to = io.MultiWriter(to, text)
		}
		if _, err := io.Copy(to, body); err != nil {
			return all, fmt.Errorf("%q: %w", name, err)
		}
		if want, ok := strings.CutPrefix(name, "blobs/sha256/"); ok && want != hash.Digest().Encoded() {
			return all, fmt.Errorf("%q does not have its digest", name)
		}
		kept += text.Len()
		if kept > maxDocuments {
			return all, fmt.Errorf("it has more than %s of JSON", inUnits(maxDocuments))
		}
		all.files[name] = text.Bytes()
		if earlier != nil && !bytes.Equal(earlier, text.Bytes()) {
			all.replaced[name] = true
		}
	}
}

// refuseSecondArchive reads what follows the end of an archive, where a compression has its checksum. ctr ignores
// all that, and so all but the first of several archives that cat has joined.
func refuseSecondArchive(r io.Reader) error {
	rest := bufio.NewReader(r)
	for {
		b, err := rest.ReadByte()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if b != 0 { // tar pads an archive with zeros
			break
		}
	}
	_ = rest.UnreadByte() // one has just been read
	if next, err := uncompressed(rest); err == nil {
		_, err = tar.NewReader(next).Next()
		_ = next.Close()
		if err == nil {
			return errConcatenated
		}
	}
	_, err := io.Copy(io.Discard, rest)
	return err
}
