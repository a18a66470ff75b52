package image

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/steps"
)

// BundleOptions says what to pull, and where to write it.
type BundleOptions struct {
	File   string
	Images []Image
	From   config.Images // its mirrors are used, not its files
	Arch   string        // amd64 or arm64
	DryRun bool          // only look the images up
	// Confirm is asked before an existing File is replaced.
	Confirm  steps.Confirm
	Progress io.Writer
}

// Bundle writes the images into one OCI archive, and returns the size of their content; 0 if the user
// declined. It looks all of them up first, and reports every one that is missing.
func Bundle(ctx context.Context, o BundleOptions) (size int64, err error) {
	if o.Arch != "amd64" && o.Arch != "arm64" {
		return 0, exitcode.Errorf(exitcode.Usage, "unknown architecture %q", o.Arch).WithHint("--arch amd64 or --arch arm64")
	}
	switch fi, err := os.Stat(o.File); {
	case o.File == "-", err == nil && !fi.Mode().IsRegular():
		return 0, exitcode.Errorf(exitcode.Usage, "%s is not a regular file", o.File).WithHint("hactl image bundle images.tar")
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return 0, err
	case err == nil && !o.DryRun:
		if yes, err := o.Confirm("Replace " + o.File + "?"); !yes {
			return 0, err
		}
	}
	all, size, err := o.findAll(ctx)
	if err != nil || o.DryRun {
		return size, err
	}
	return size, atomicfile.WriteWith(o.File, 0o644, func(f *os.File) error {
		w := &bundleWriter{file: f, progress: o.Progress, total: size, shown: time.Now()}
		return w.write(ctx, all)
	})
}

// findAll leaves each blob in only one of the images.
func (o BundleOptions) findAll(ctx context.Context) (all []*found, size int64, err error) {
	client, err := newClient()
	if err != nil {
		return nil, 0, err
	}
	var faults []error
	seen := map[digest.Digest]bool{}
	for _, image := range o.Images {
		ref, err := parse(image.Name)
		if err != nil {
			return nil, 0, err
		}
		f, err := findAnywhere(ctx, client, o.From, ref, o.Arch)
		if ctx.Err() != nil {
			return nil, 0, ctx.Err()
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", ref, err))
			if errors.As(err, new(*url.Error)) { // the next one would wait just as long
				break
			}
			continue
		}
		before, blobs := size, f.blobs
		f.blobs = nil
		for _, d := range blobs {
			if !seen[d.Digest] {
				seen[d.Digest], f.blobs, size = true, append(f.blobs, d), size+d.Size
			}
		}
		all = append(all, f)
		fmt.Fprintf(o.Progress, "found %s: %s\n", f.name, inUnits(size-before))
	}
	if len(faults) == 0 {
		return all, size, nil
	}
	hint := "check the names and HTTPS_PROXY; for a private registry: docker login"
	if o.From.Mirror != "" || len(o.From.Mirrors) > 0 {
		hint = "--no-mirror pulls from the images' own registries; hactl image ls --mirrored says what the mirror must have"
	}
	return nil, 0, exitcode.Errorf(exitcode.Failed, "%w", errors.Join(faults...)).WithHint("%s", hint)
}

func inUnits(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

const (
	blobAttempts  = 3
	progressEvery = 5 * time.Second
)

// bundleWriter appends to a tar archive.
type bundleWriter struct {
	file        *os.File
	progress    io.Writer
	done, total int64 // bytes of blobs
	shown       time.Time
}

func (w *bundleWriter) write(ctx context.Context, all []*found) error {
	index := oci.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: oci.MediaTypeImageIndex}
	for _, f := range all {
		for _, d := range f.blobs {
			if err := w.retry(ctx, func() error { return w.blob(ctx, f, d) }); err != nil {
				return fmt.Errorf("pull %s: %s: %w", f.name, d.Digest, err)
			}
		}
		index.Manifests = append(index.Manifests, f.root)
		fmt.Fprintf(w.progress, "pulled %s\n", f.name)
	}
	archive := tar.NewWriter(w.file)
	for _, file := range []struct {
		name    string
		content any
	}{{oci.ImageLayoutFile, oci.ImageLayout{Version: oci.ImageLayoutVersion}}, {oci.ImageIndexFile, index}} {
		text, err := json.Marshal(file.content)
		if err != nil {
			return err
		}
		if err := archive.WriteHeader(&tar.Header{Name: file.name, Mode: 0o644, Size: int64(len(text))}); err != nil {
			return err
		}
		if _, err := archive.Write(text); err != nil {
			return err
		}
	}
	return archive.Close()
}

// retry calls add again after a broken download, without what it has written.
func (w *bundleWriter) retry(ctx context.Context, add func() error) error {
	done := w.done
	start, err := w.file.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		err := add()
		if err == nil || attempt == blobAttempts || ctx.Err() != nil || errors.As(err, new(*fs.PathError)) {
			return err
		}
		fmt.Fprintf(w.progress, "trying again: %v\n", err)
		w.done = done
		if _, err := w.file.Seek(start, io.SeekStart); err != nil {
			return err
		}
	}
}

func (w *bundleWriter) blob(ctx context.Context, f *found, d oci.Descriptor) error {
	body, err := f.repo.Fetch(ctx, d)
	if err != nil {
		return err
	}
	defer body.Close()
	entry := tar.NewWriter(w.file)
	if err := entry.WriteHeader(&tar.Header{Name: blobName(d), Mode: 0o644, Size: d.Size}); err != nil {
		return err
	}
	verified := content.NewVerifyReader(body, d)
	if _, err := io.Copy(io.MultiWriter(entry, w), verified); err != nil {
		return err
	}
	if err := verified.Verify(); err != nil {
		return err
	}
	return entry.Flush()
}

// Write counts bytes of a blob.
func (w *bundleWriter) Write(p []byte) (int, error) {
	w.done += int64(len(p))
	if time.Since(w.shown) > progressEvery {
		w.shown = time.Now()
		fmt.Fprintf(w.progress, "%s of %s\n", inUnits(w.done), inUnits(w.total))
	}
	return len(p), nil
}
