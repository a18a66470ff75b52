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
	Kubernetes      string        // the cluster's version
	Timeout         time.Duration // for each hook, and for the objects to be ready
	// Warn gets helm's warnings and others that hold up nothing, perhaps several times.
	Warn func(text string)
}

// Do carries out a plan, and waits until the release is gone or, unless it has NoWait, ready.
func (c Client) Do(ctx context.Context, p *Plan) error {
	for _, step := range p.before {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if _, err := c.helm(ctx, p.id, append(p.args, "--timeout="+c.Timeout.String())...); err != nil && !recordsGone.MatchString(err.Error()) {
		return c.failure(p, err)
	}
	for _, step := range p.after {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// failure adds the way on to helm's error.
func (c Client) failure(p *Plan, err error) error {
	said, code := err.Error(), exitcode.Failed
	if timedOut.MatchString(said) {
		code = exitcode.TimedOut
	}
	failure := exitcode.Errorf(code, "the %s of release %s is not complete: %w", p.Release.Action, p.id, err)
	ways := []string{c.command("kubectl events", p.id), "correct the cause, and apply again"}
	switch {
	case p.Release.Action == Upgrade && fieldConflict.MatchString(said): // a rollback could meet it, too
		return failure.WithHint("put the current values of those fields into your files, and apply again; or, to overwrite them, apply with --take-over %s",
			p.Name)
	case code == exitcode.TimedOut && !inHook.MatchString(said):
		ways = append(ways, p.withoutWaiting)
	case immutable.MatchString(said):
		ways = append(ways, "to change an immutable field, delete its object with kubectl first")
	default:
		ways = append(ways, p.outdated...)
	}
	ways = slices.DeleteFunc(append(ways, p.wayBack), func(way string) bool { return way == "" })
	return failure.WithHint("%s", strings.Join(ways, "; "))
}

// command completes a command that the user is to type.
func (c Client) command(words string, id ID) string {
	return fmt.Sprintf("%s -n %s --kubeconfig %s", words, id.Namespace, plain.Word(c.UsersKubeconfig))
}

func (c Client) helm(ctx context.Context, id ID, args ...string) ([]byte, error) {
	if driver := os.Getenv("HELM_DRIVER"); !slices.Contains([]string{"", "secret", "secrets"}, driver) {
		return nil, exitcode.Errorf(exitcode.Refused, "HELM_DRIVER is %s, but hactl only knows releases that are stored in Secrets", plain.Word(driver)).
			WithHint("unset HELM_DRIVER")
	}
	file, err := c.Kubeconfig()
	if err != nil {
		return nil, err
	}
	out, warnings, err := Run(ctx, []string{"KUBECONFIG=" + file, "KUBECACHEDIR=" + filepath.Dir(file), "HELM_NAMESPACE=" + id.Namespace}, args...)
	for _, warning := range warnings {
		c.Warn(fmt.Sprintf("helm warns of release %s: %s", id, warning))
	}
	return out, err
}

var (
	timedOut     = regexp.MustCompile(`deadline exceeded|context deadline|timed out waiting`)
	quotedObject = regexp.MustCompile(`Invalid value: \\?"(\{|map\[).*[}\]]\\?"`) // a refused patch, which may be a Secret's
	// fieldConflict is the API server's answer if Helm 4 would change a field that kubectl or a controller has set.
	fieldConflict = regexp.MustCompile(`Apply failed with \d+ conflict`)
	inHook        = regexp.MustCompile(`failed (pre|post)-install|-upgrade hooks failed`)
	immutable     = regexp.MustCompile(`is immutable|updates to statefulset spec|cannot change roleRef`)
	// recordsGone ends an uninstall that has deleted the release's own namespace.
	recordsGone = regexp.MustCompile(`completed with 1 error\(s\): uninstall: Failed to purge the release: .*not found`)

	// warningLine matches a warning of Helm 3, of Helm 4, or of the API server, and leaves out the time and the like.
	warningLine = regexp.MustCompile(`(?im)^(?:level=warn msg=|.*?(?:warnings\.go:\d+\] (?:"warning: )?|warning: ))(.*)`)
	// quotedValue matches the end of a warning about the values' types.
	quotedValue = regexp.MustCompile(`(?m)(with non table for .*?|Ignoring non-table value) \((?s:.*?)\)("?)$`)
)

// withoutValues returns what helm has said, less the values that it quotes.
func withoutValues(stderr string) string {
	return quotedObject.ReplaceAllString(quotedValue.ReplaceAllString(stderr, "$1$2"), "Invalid value")
}

func warningsIn(stderr string) (all []string) {
	for _, m := range warningLine.FindAllStringSubmatch(withoutValues(stderr), -1) {
		text := m[1]
		if strings.Contains(m[0], ` msg="`) || strings.Contains(m[0], `] "`) { // a logger has quoted it
			text = strings.NewReplacer(`\"`, `"`, `"`, "").Replace(text)
		}
		all = append(all, text)
	}
	return all
}

// Run returns helm's output and warnings. It adds env to the user's variables, less those that choose a cluster or print values.
func Run(ctx context.Context, env []string, args ...string) (out []byte, warnings []string, err error) {
	cmd := exec.CommandContext(ctx, "helm", args...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "HELM_KUBE") || strings.HasPrefix(v, "HELM_DEBUG=")
	}), env...)
	// After SIGTERM, helm records the revision as failed. A killed helm leaves it pending.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, 20*time.Second
	var stderr bytes.Buffer // whole, or a cut would hide a quoted object from the pattern
	cmd.Stderr = &stderr
	out, err = cmd.Output()
	switch exit, failed := errors.AsType[*exec.ExitError](err); {
	case err != nil && ctx.Err() != nil:
		return nil, nil, context.Cause(ctx)
	case errors.Is(err, exec.ErrNotFound):
		return nil, nil, exitcode.Errorf(exitcode.Usage, "a chart needs helm on this machine").WithHint("install Helm 3 or 4, so that helm is in PATH")
	case failed && bytes.Contains(stderr.Bytes(), []byte("Error: unknown flag")):
		return nil, nil, exitcode.Errorf(exitcode.Usage, "this machine's helm is too old: %s", bytes.TrimSpace(stderr.Bytes())).
			WithHint("install Helm 3.19 or later")
	case failed:
		said := withoutValues(strings.TrimSpace(stderr.String()))
		return nil, nil, exitcode.Errorf(exitcode.Usage, "helm %s has failed:\n%s", args[0], cmp.Or(said, exit.Error()))
	}
	return out, warningsIn(stderr.String()), err
}

// ValuesFlags returns helm's flags for files of values. It reads each as CSV.
func ValuesFlags(files []string) (flags []string) {
	for _, file := range files {
		flags = append(flags, `--values="`+strings.ReplaceAll(file, `"`, `""`)+`"`)
	}
	return flags
}
