package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/cri"
	"github.com/hactl/hactl/internal/kube/eviction"
	"github.com/hactl/hactl/internal/ops/steps"
)

const (
	// pinLabel keeps the kubelet's garbage collection from removing an image.
	pinLabel = "io.cri-containerd.pinned=pinned"
	// pinWait is how long containerd gets to show a label to kubelets, which it does asynchronously.
	pinWait = 3 * time.Second
)

// ImportOptions says what to import.
type ImportOptions struct {
	Files    []string // archives; "-" is Stdin
	Stdin    io.Reader
	Socket   string // containerd's
	DryRun   bool   // only check the archives
	Progress io.Writer
}

// Imported is the result of Import.
type Imported struct {
	Names []string
	// Unpinned says why the kubelet may still remove them, and what to do; empty: it will not.
	Unpinned string
}

// Import loads archives into containerd, where kubelets look for images, and pins those. It reads
// OCI archives and those of docker save, also compressed with gzip, zstd or bzip2.
func Import(ctx context.Context, o ImportOptions) (Imported, error) {
	var result Imported
	if err := o.checkRuntime(); err != nil && !o.DryRun {
		return result, err
	}
	var files []*os.File
	ids := map[string]digest.Digest{}
	for _, name := range o.Files {
		f, err := o.open(name)
		if err != nil {
			return result, exitcode.Errorf(exitcode.Usage, "%w", err)
		}
		defer f.Close()
		fmt.Fprintf(o.Progress, "checking %s\n", plain.Line(name))
		l, err := inspect(ctx, f, ids)
		if err != nil {
			return result, refusal(name, runtime.GOARCH, err)
		}
		for _, text := range l.warnings {
			fmt.Fprintf(o.Progress, "warning: %s: %s\n", plain.Line(name), text)
		}
		files, result.Names = append(files, f), append(result.Names, l.names()...)
	}
	if o.DryRun {
		return result, nil
	}
	dir := eviction.ImageDir("")
	if err := checkFreeSpace(files, dir, eviction.Reserve(dir)); err != nil {
		return result, err
	}
	// Layers are unpacked for the snapshotter that pods use. If that is unknown, it happens at their start.
	unpack := []string{"--no-unpack"}
	snapshotter, criErr := cri.Snapshotter(ctx, o.Socket)
	if snapshotter != "" {
		unpack = append(importLocally(ctx, snapshotter), "--snapshotter", snapshotter)
	}
	for i, f := range files {
		fmt.Fprintf(o.Progress, "importing %s\n", plain.Line(o.Files[i]))
		if err := reread(f, func(archive io.Reader) error {
			return o.ctr(ctx, archive, slices.Concat([]string{"import", "--platform", "linux/" + runtime.GOARCH}, unpack, []string{"-"})...)
		}); err != nil {
			return result, fmt.Errorf("%s: %w", o.Files[i], err)
		}
	}
	for i, name := range result.Names {
		var err error
		if result.Names[i], err = o.pin(ctx, name); err != nil {
			return result, err
		}
	}
	if criErr != nil {
		result.Unpinned = "containerd does not serve kubelets yet, so it is not known whether it pins images; hactl join turns that on"
	} else if name := o.awaitPins(ctx, result.Names); name != "" {
		result.Unpinned = "containerd does not report " + name + " as pinned (1.6.20 and other old releases cannot), so the kubelet may remove unused images " +
			"when the disk is 85% full. Upgrade containerd, or keep the archive and import it again then"
	}
	return result, ctx.Err()
}

// importLocally returns the flag with which ctr unpacks by itself, if that is needed. Otherwise ctr 2 leaves it to
// containerd's transfer service, which by default refuses other snapshotters than overlayfs. ctr 1.6 lacks the flag.
func importLocally(ctx context.Context, snapshotter string) []string {
	if snapshotter == "overlayfs" {
		return nil
	}
	help, _ := exec.CommandContext(ctx, "ctr", "images", "import", "--help").Output() // the import reports a ctr that fails
	if !slices.Contains(strings.Fields(string(help)), "--local") {
		return nil
	}
	return []string{"--local"}
}

func (o ImportOptions) checkRuntime() error {
	if _, err := exec.LookPath("ctr"); err != nil {
		return exitcode.Errorf(exitcode.Failed, "containerd's client ctr is not installed").WithHint("install the package hactl-node, or containerd")
	}
	_, err := os.Stat(o.Socket)
	if errors.Is(err, fs.ErrNotExist) {
		return exitcode.Errorf(exitcode.Failed, "containerd does not listen at %s", o.Socket).WithHint("systemctl start containerd; or --runtime-socket PATH")
	}
	return err
}

// open returns a file that can be read twice. What comes from a pipe is copied to the disk.
func (o ImportOptions) open(name string) (*os.File, error) {
	from := o.Stdin
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		if fi, err := f.Stat(); err == nil && fi.Mode().IsRegular() {
			return f, nil
		}
		defer f.Close()
		from = f
	}
	dir := "/var/tmp" // /tmp may be in memory
	if os.Getenv("TMPDIR") != "" {
		dir = os.TempDir()
	}
	f, err := os.CreateTemp(dir, "hactl-images-")
	if err != nil {
		return nil, err
	}
	if err = os.Remove(f.Name()); err == nil {
		_, err = io.Copy(f, from)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// reread calls use with the tar archive in f.
func reread(f *os.File, use func(io.Reader) error) error {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	archive, err := uncompressed(f)
	if err != nil {
		return err
	}
	defer archive.Close()
	return use(archive)
}

// inspect lists the archive in f, and adds its images to ids, which has those of earlier archives by their complete names.
func inspect(ctx context.Context, f *os.File, ids map[string]digest.Digest) (l listing, err error) {
	all, err := readFile(ctx, f)
	if err == nil {
		l, err = all.list(runtime.GOARCH)
	}
	if err != nil {
		return l, err
	}
	for _, image := range l.images {
		ref, err := parse(image.name)
		if err != nil {
			return l, err
		}
		if cmp.Or(ids[ref.String()], image.id) != image.id {
			l.warn("two different images are called %s, and only one of them is kept", ref)
		}
		ids[ref.String()] = image.id
	}
	return l, nil
}

// pin labels an imported image, and returns the name by which kubelets ask for it.
func (o ImportOptions) pin(ctx context.Context, name string) (string, error) {
	ref, err := parse(name)
	if err != nil {
		return "", err
	}
	if ref.String() != name { // ctr takes a name in an OCI archive literally
		if err := o.ctr(ctx, nil, "tag", "--force", name, ref.String()); err != nil {
			return "", err
		}
	}
	return ref.String(), o.ctr(ctx, nil, "label", ref.String(), pinLabel)
}

// awaitPins returns the first image that the runtime does not show as pinned; empty: there is none.
func (o ImportOptions) awaitPins(ctx context.Context, names []string) string {
	for _, name := range names {
		pinned := func(ctx context.Context) bool { return cri.Pinned(ctx, o.Socket, name) }
		if !(steps.Wait{Every: 100 * time.Millisecond, Patience: pinWait}).For(ctx, pinned) {
			return name
		}
	}
	return ""
}

// ctr runs a subcommand of ctr images, in the namespace of Kubernetes.
func (o ImportOptions) ctr(ctx context.Context, stdin io.Reader, args ...string) error {
	cmd := exec.CommandContext(ctx, "ctr", append([]string{"--address", o.Socket, "--namespace", "k8s.io", "images"}, args...)...)
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	if err := cmd.Run(); err != nil {
		return exitcode.Errorf(exitcode.Failed, "ctr images %s: %w: %s", args[0], err, strings.TrimSpace(stderr.String())).
			WithHint("run it as root; journalctl -u containerd; then the same command again")
	}
	return nil
}

// growth estimates the room that an archive takes in containerd, which keeps each layer both packed and unpacked.
const growth = 4

// checkFreeSpace refuses archives that would leave less than the kubelet's reserve free on dir's disk.
func checkFreeSpace(archives []*os.File, dir string, reserve int64) error {
	var size int64
	for _, f := range archives {
		if info, err := f.Stat(); err == nil {
			size += info.Size() * growth
		}
	}
	var fs unix.Statfs_t
	known := unix.Statfs(dir, &fs) == nil
	if free := int64(fs.Bavail) * int64(fs.Bsize); known && reserve > 0 && size > free-reserve {
		return exitcode.Errorf(exitcode.Refused, "the images need about %d MiB in %s, and of its free %d MiB, %d are kept so that the kubelet evicts no pods",
			size>>20, dir, free>>20, reserve>>20).WithHint("free some space there, or import fewer images")
	}
	return nil
}
