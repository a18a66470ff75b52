package etcdadmin

import (
	"context"
	"errors"
	"io/fs"

	"github.com/hactl/hactl/internal/base/exitcode"
)

var (
	// ErrRefused is wrapped by the errors of Guard and RemovalsBeforeAdd for a change that would put the
	// quorum at risk.
	ErrRefused = errors.New("refused")
	// ErrNoMember is returned if no member has the given name or ID.
	ErrNoMember = errors.New("no such member")
	// ErrUnreachable is returned if no member of the cluster answers.
	ErrUnreachable = errors.New("no etcd member responds")
)

// Explain gives an error from an operation on etcd its exit code and a hint, unless it has them.
func Explain(err error) error {
	var coded *exitcode.Error
	var refused *RefusedError
	switch {
	case err == nil, errors.As(err, &coded):
		return err
	case errors.As(err, &refused):
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("%s", refused.Safe)
	case errors.Is(err, context.DeadlineExceeded):
		return exitcode.Errorf(exitcode.TimedOut, "%w", err).
			WithHint("hactl etcd member list; then run the same command again to continue, with a longer --timeout if needed")
	case errors.Is(err, ErrUnreachable):
		return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status")
	case errors.Is(err, ErrNoMember):
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("hactl etcd member list")
	case errors.Is(err, fs.ErrExist):
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("use another file name, or remove that file first")
	}
	return err
}
