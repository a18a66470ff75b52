package relay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/desk/remote"
)

const dirPattern = "hactl-desk.XXXXXXXX"

// Output is a file that a Job may write, and that belongs on this machine.
type Output struct {
	Path    string
	Perm    fs.FileMode
	Replace bool // Path may exist
}

// Name returns what the command must call the file.
func (o *Output) Name() string { return "./" + filepath.Base(o.Path) }

// Check returns an error if the file could not be written.
func (o *Output) Check() error {
	fi, err := os.Lstat(o.Path)
	replaceable := err == nil && o.Replace && fi.Mode().IsRegular()
	if err == nil && !replaceable {
		return exitcode.Errorf(exitcode.Refused, "%s exists", o.Path).WithHint("use the name of a new file")
	}
	f, err := o.temporary()
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

func (o *Output) temporary() (*os.File, error) {
	dir := filepath.Dir(o.Path)
	f, err := os.CreateTemp(dir, ".hactl-*")
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, exitcode.Errorf(exitcode.Failed, "write %s: %w", o.Path, cause.Err).WithHint("ls -ld %s", plain.Word(dir))
	}
	return f, err
}

// fetch moves the file here, if the command has written it. Path gets all of it, or nothing.
func (o *Output) fetch(ctx context.Context, h *remote.Host, dir string) error {
	there := path.Join(dir, "files", o.Name())
	err := o.download(ctx, h, there)
	if exit, ok := errors.AsType[*remote.ExitError](err); ok && exit.Code == absent {
		return nil
	} else if err != nil {
		code := exitcode.Of(err) // not wrapped: it is not the command's failure
		return exitcode.Errorf(code, "copy %s from %s: %s", o.Path, h.Name(), err.Error()).WithHint("it is still on %s, as %s", h.Name(), plain.Word(there))
	}
	remove(ctx, h, dir)
	return nil
}

const absent = 66

func (o *Output) download(ctx context.Context, h *remote.Host, there string) error {
	f, err := o.temporary()
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	script := fmt.Sprintf(`[ -e "$1" ] || exit %d; exec cat "$1"`, absent)
	if err := h.Run(ctx, remote.Command{Args: []string{"sh", "-c", script, "sh", there}, Stdout: f}); err != nil {
		return err
	}
	if err := errors.Join(f.Chmod(o.Perm), f.Sync(), f.Close()); err != nil {
		return err
	}
	if o.Replace {
		return os.Rename(f.Name(), o.Path)
	}
	return atomicfile.RenameNoReplace(f.Name(), o.Path)
}

// prepare makes j's directory on h, with its inputs; empty: it has no files.
func (j Job) prepare(ctx context.Context, h *remote.Host) (dir string, err error) {
	parent := "/run" // manifests may contain secrets, and stay in memory
	if j.Output != nil {
		parent = "/var/tmp" // a backup is too large for that
	} else if len(j.Inputs) == 0 {
		return "", context.Cause(ctx)
	}
	out, err := h.Output(ctx, "sh", "-c", `mktemp -d "${TMPDIR:-$1}/`+dirPattern+`"`, "sh", parent)
	dir = strings.TrimSpace(string(out))
	if err != nil {
		return "", named(h, err)
	}
	g, uploads := errgroup.WithContext(ctx)
	g.SetLimit(6)
	for name, data := range j.Inputs {
		g.Go(func() error {
			return h.Run(uploads, remote.Command{
				Args: []string{"sh", "-c", `mkdir -p "${1%/*}" && cat >"$1"`, "sh", path.Join(dir, "files", name)}, Stdin: bytes.NewReader(data),
			})
		})
	}
	if err := g.Wait(); err != nil {
		remove(ctx, h, dir)
		return "", named(h, err)
	}
	return dir, nil
}

// remove deletes a directory on h, if h can still be reached.
func remove(ctx context.Context, h *remote.Host, dir string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	_, _ = h.Output(ctx, "rm", "-rf", "--", dir)
}

// named adds h's name to an error that is not the failure of a Job's command.
func named(h *remote.Host, err error) error {
	if errors.As(err, new(*remote.ExitError)) {
		return fmt.Errorf("%s: copy the command's files: %s", h.Name(), err.Error())
	}
	return fmt.Errorf("%s: %w", h.Name(), err)
}

// Manifests reads what the paths of hactl addon name. It returns the files for Job.Inputs, and their names
// in order. A relative path keeps its name, so that the master's messages name the right file and line.
func Manifests(paths []string, stdin io.Reader) (inputs map[string][]byte, names []string, err error) {
	set, err := manifest.Read(paths, stdin)
	if err != nil {
		return nil, nil, exitcode.Errorf(exitcode.Usage, "the manifests are refused, and nothing was changed:\n%w", err)
	}
	inputs = map[string][]byte{}
	for i, s := range set.Sources {
		name := filepath.Clean(s.Name)
		if _, taken := inputs[name]; taken || !filepath.IsLocal(name) || name == "-" {
			name = fmt.Sprintf("@%d/%s", i+1, filepath.Base(name))
		}
		inputs[name], names = s.Text, append(names, name)
	}
	return inputs, names, nil
}
