package helm

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
)

// Client manages the releases of one cluster.
type Client struct {
	// Kubectl runs on a master, so that listing releases needs neither helm nor a route to the API.
	Kubectl func(ctx context.Context, stdin []byte, args ...string) ([]byte, error)
	// Kubeconfig returns the file for helm, in a temporary directory.
	Kubeconfig      func() (string, error)
	UsersKubeconfig string        // for the commands in hints
	Timeout         time.Duration // for each hook, and for the objects to be ready
}

// Do carries out a plan, and waits until the release is ready, or gone.
func (c Client) Do(ctx context.Context, p *Plan) error {
	if p.Release.Action != Uninstall {
		marker := fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": %q}}`, p.id.marker())
		_, err := c.Kubectl(ctx, marker, "apply", inKubeSystem, "--server-side", "--validate=false", "--filename=-")
		if err != nil {
			return err
		}
	}
	_, err := c.helm(ctx, p.id, append(p.args, "--wait", "--timeout="+c.Timeout.String())...)
	if err != nil {
		code := exitcode.Failed
		if timedOut.MatchString(err.Error()) {
			code = exitcode.TimedOut
		}
		failure := exitcode.Errorf(code, "the %s of release %s is not complete: %w", p.Release.Action, p.id, err)
		if p.Release.Action == Upgrade && fieldConflict.MatchString(err.Error()) { // a rollback could meet it, too
			return failure.WithHint("put the current values of those fields into your files, and apply again; or, to overwrite them, apply with --take-over %s", p.id.Name)
		}
		return failure.WithHint("%s; correct the cause, and apply again%s", c.command("kubectl events", p.id), p.wayBack)
	}
	if p.Release.Action == Uninstall {
		_, err = c.Kubectl(ctx, nil, "delete", inKubeSystem, "configmap", p.id.marker())
	}
	return err
}

// command completes one that the user is to type.
func (c Client) command(words string, id ID) string {
	return fmt.Sprintf("%s -n %s --kubeconfig %s", words, id.Namespace, plain.Word(c.UsersKubeconfig))
}

func (c Client) helm(ctx context.Context, id ID, args ...string) ([]byte, error) {
	if driver := os.Getenv("HELM_DRIVER"); !slices.Contains([]string{"", "secret", "secrets"}, driver) {
		return nil, exitcode.Errorf(exitcode.Refused, "HELM_DRIVER is %s, but hactl only knows releases that are stored in Secrets", plain.Word(driver)).WithHint("unset HELM_DRIVER")
	}
	file, err := c.Kubeconfig()
	if err != nil {
		return nil, err
	}
	return Run(ctx, []string{"KUBECONFIG=" + file, "KUBECACHEDIR=" + filepath.Dir(file), "HELM_NAMESPACE=" + id.Namespace}, args...)
}

var (
	timedOut     = regexp.MustCompile(`deadline exceeded|context deadline|timed out waiting`)
	quotedObject = regexp.MustCompile(`Invalid value: \\?"(\{|map\[).*[}\]]\\?"`) // a refused patch, which may be a Secret's
	// fieldConflict is the API server's answer if Helm 4 would change a field that kubectl or a controller has set.
	fieldConflict = regexp.MustCompile(`Apply failed with \d+ conflict`)
)

// Run returns helm's output. It adds env to the user's variables, less those that choose a cluster or print values.
func Run(ctx context.Context, env []string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "helm", args...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "HELM_KUBE") || strings.HasPrefix(v, "HELM_DEBUG=")
	}), env...)
	// After SIGTERM, helm records the revision as failed. A killed helm leaves it pending.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, 20*time.Second
	var stderr bytes.Buffer // whole, or a cut would hide a quoted object from the pattern
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	switch exit, failed := errors.AsType[*exec.ExitError](err); {
	case err != nil && ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.Is(err, exec.ErrNotFound):
		return nil, exitcode.Errorf(exitcode.Usage, "a chart needs helm on this machine").WithHint("install Helm 3 or 4, so that helm is in PATH")
	case failed && bytes.Contains(stderr.Bytes(), []byte("Error: unknown flag")):
		return nil, exitcode.Errorf(exitcode.Usage, "this machine's helm is too old: %s", bytes.TrimSpace(stderr.Bytes())).WithHint("install Helm 3.19 or later")
	case failed:
		said := quotedObject.ReplaceAllString(string(bytes.TrimSpace(stderr.Bytes())), "Invalid value")
		return nil, exitcode.Errorf(exitcode.Usage, "helm %s has failed:\n%s", args[0], cmp.Or(said, exit.Error()))
	}
	return out, err
}

// ValuesFlags returns helm's flags for files of values. It reads each as CSV.
func ValuesFlags(files []string) (flags []string) {
	for _, file := range files {
		flags = append(flags, `--values="`+strings.ReplaceAll(file, `"`, `""`)+`"`)
	}
	return flags
}
