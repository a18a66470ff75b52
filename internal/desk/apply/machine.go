package apply

import (
	"bytes"
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
)

// Paths on the machines, as in the scripts.
const (
	scratch = "/run/hactl-apply/"
	uploads = "/var/cache/hactl/uploads/"
)

// machine runs commands, and has a line of progress.
type machine struct {
	host     remote.Runner
	progress io.Writer
}

func (m machine) say(format string, args ...any) { fmt.Fprintf(m.progress, format+"\n", args...) }

// call runs a script. With an input, it finishes even if the connection ends.
func (m machine) call(ctx context.Context, stdin io.Reader, args ...string) ([]byte, error) {
	return remote.Output(ctx, m.host, remote.Command{Args: shell(args...), Stdin: stdin})
}

// scripts each define the shell function of their name.
//
//go:embed scripts/*.sh
var scripts embed.FS

// shell returns the command for the script args[0]. The command holds no other script, because sudo logs all of it.
func shell(args ...string) []string {
	common, _ := scripts.ReadFile("scripts/common.sh")
	script, _ := scripts.ReadFile("scripts/" + args[0] + ".sh") // TestEachScriptDefinesItsFunction has the names
	return append([]string{"sh", "-c", string(common) + string(script) + `"$@"`, "sh"}, args...)
}

// hactl runs a command of hactl, shows its progress, and returns its output.
func (m machine) hactl(ctx context.Context, secret string, args ...string) ([]byte, error) {
	return remote.Hactl(ctx, m.host, remote.Command{Args: args, Secret: secret, Lease: commandLease, Stderr: m.progress})
}

func (m machine) do(ctx context.Context, args ...string) error {
	_, err := m.hactl(ctx, "", args...)
	return err
}

// finish is do for a command that stops something. It goes on if this machine or the connection is lost, and
// the next run waits for it (survivors.go).
func (m machine) finish(ctx context.Context, args ...string) error {
	_, err := remote.Hactl(ctx, m.host, remote.Command{Args: args, Outlives: true, Scratch: scratch, Stderr: m.progress})
	return err
}

// quiet returns m without its progress.
func (m machine) quiet() machine { return machine{m.host, io.Discard} }

func (m machine) output(ctx context.Context, args ...string) ([]byte, error) {
	return remote.Output(ctx, m.host, remote.Command{Args: args})
}

// put writes a small file.
func (m machine) put(ctx context.Context, path, mode string, data []byte) error {
	_, err := m.call(ctx, bytes.NewReader(data), "put", path, mode, strconv.Itoa(len(data)))
	return err
}

// putFile copies a local file, for root only.
func (m machine) putFile(ctx context.Context, f plan.File, to string) error {
	file, err := os.Open(f.Path)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = m.call(ctx, file, "put", to, "600", strconv.FormatInt(f.Size, 10))
	return err
}

// uploaded is where a machine has a file.
func uploaded(f plan.File) string { return uploads + filepath.Base(f.Path) }

// upload sends a file, unless the machine has it from an earlier run.
func (m machine) upload(ctx context.Context, f plan.File) error {
	holds := func() error { _, err := m.call(ctx, nil, "holds", uploaded(f), f.SHA256); return err }
	var exit *remote.ExitError
	if err := holds(); !errors.As(err, &exit) {
		return err
	}
	m.say("uploading %s (%d MB)", filepath.Base(f.Path), f.Size/1e6)
	if err := m.putFile(ctx, f, uploaded(f)); err != nil {
		return err
	}
	err := holds()
	if errors.As(err, &exit) {
		return fmt.Errorf("%s has arrived with another checksum", f.Path)
	}
	return err
}

func (m machine) install(ctx context.Context, packages []plan.Package) error {
	if len(packages) == 0 {
		return nil
	}
	args, names := []string{"install"}, []string(nil)
	for _, p := range packages {
		args, names = append(args, uploaded(p.File)), append(names, p.Name)
	}
	m.say("installing %s", strings.Join(names, ", "))
	_, err := m.call(ctx, strings.NewReader(""), args...)
	return err
}

// withChecksum completes a file of which only the path is known.
func withChecksum(f plan.File) (plan.File, error) {
	file, err := os.Open(f.Path)
	if err != nil {
		return f, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	defer file.Close()
	sum := sha256.New()
	if f.Size, err = io.Copy(sum, file); err != nil {
		return f, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	f.SHA256 = hex.EncodeToString(sum.Sum(nil))
	return f, nil
}
