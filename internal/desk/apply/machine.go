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

// Host runs commands as root on a machine, like a *remote.Host.
type Host interface {
	Run(context.Context, remote.Command) error
}

// machine is a Host, and its line of progress.
type machine struct {
	host     Host
	progress io.Writer
}

func (m machine) say(format string, args ...any) { fmt.Fprintf(m.progress, format+"\n", args...) }

// call runs a script. With an input, it finishes even if the connection ends.
func (m machine) call(ctx context.Context, stdin io.Reader, args ...string) ([]byte, error) {
	var out bytes.Buffer
	err := m.host.Run(ctx, remote.Command{Args: shell(args...), Stdin: stdin, Stdout: &out})
	return out.Bytes(), err
}

// scripts each define the shell function of their name.
//
//go:embed scripts/*.sh
var scripts embed.FS

// shell returns the command for the script args[0]. It has no others, because sudo logs it.
func shell(args ...string) []string {
	common, _ := scripts.ReadFile("scripts/common.sh")
	script, _ := scripts.ReadFile("scripts/" + args[0] + ".sh") // TestEachScriptDefinesItsFunction has the names
	return append([]string{"sh", "-c", string(common) + string(script) + `"$@"`, "sh"}, args...)
}

// hactl runs a command of hactl, shows its progress, and returns its output.
func (m machine) hactl(ctx context.Context, secret string, args ...string) ([]byte, error) {
	var out bytes.Buffer
	err := m.host.Run(ctx, remote.Command{
		Args: append([]string{"env", exitcode.FormatEnv + "=json", "hactl"}, args...), Secret: secret, Lease: commandLease, Stdout: &out, Stderr: m.progress,
	})
	if exit := (*remote.ExitError)(nil); errors.As(err, &exit) {
		err = exitcode.Parse(exit.Code, []byte(exit.Stderr))
	}
	return out.Bytes(), err
}

func (m machine) do(ctx context.Context, args ...string) error {
	_, err := m.hactl(ctx, "", args...)
	return err
}

// quiet returns m without its progress.
func (m machine) quiet() machine { return machine{m.host, io.Discard} }

func (m machine) output(ctx context.Context, args ...string) ([]byte, error) {
	var out bytes.Buffer
	err := m.host.Run(ctx, remote.Command{Args: args, Stdout: &out})
	return out.Bytes(), err
}

// put writes a small file.
func (m machine) put(ctx context.Context, path, mode string, data []byte) error {
	_, err := m.call(ctx, bytes.NewReader(data), "put", path, mode, strconv.Itoa(len(data)))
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
	file, err := os.Open(f.Path)
	if err != nil {
		return err
	}
	defer file.Close()
	m.say("uploading %s (%d MB)", filepath.Base(f.Path), f.Size/1e6)
	if _, err := m.call(ctx, file, "put", uploaded(f), "600", strconv.FormatInt(f.Size, 10)); err != nil {
		return err
	}
	if err = holds(); errors.As(err, &exit) {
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
