package remote

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/status/older"
)

// Runner runs commands as root on one machine. *Host implements it.
type Runner interface {
	Run(context.Context, Command) error
}

// Output runs c, and returns what it has printed, also if it fails. It ignores c.Stdout.
func Output(ctx context.Context, r Runner, c Command) ([]byte, error) {
	var out bytes.Buffer
	c.Stdout = &out
	err := r.Run(ctx, c)
	return out.Bytes(), err
}

// Hactl is Output for the machine's hactl, with the arguments c.Args and the variables env (NAME=value). If that
// fails, the error has its message, exit code and hint, as if it had run here.
func Hactl(ctx context.Context, r Runner, c Command, env ...string) ([]byte, error) {
	c.Args = slices.Concat([]string{"env", exitcode.FormatEnv + "=json"}, env, []string{"hactl"}, c.Args)
	out, err := Output(ctx, r, c)
	if exit, ok := errors.AsType[*ExitError](err); ok {
		return out, older.CompleteError(exitcode.Parse(exit.Code, []byte(exit.Stderr)))
	}
	return out, err
}
