package singleton

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/ops/steps"
)

var errNoSingleton = errors.New("no singleton of this name")

// Admin gives orders about the singletons in one etcd. Its errors carry an exit code and a hint.
type Admin struct {
	Client  *etcdlock.Client
	Timeout time.Duration // for the result of an order
	By      string        // who gives the orders
	DryRun  bool
	Confirm steps.Confirm
	// Command returns the `hactl singleton` command with these words for this etcd, for hints.
	Command func(words ...string) string
	// Out gets the result of an order, and Notes why there was nothing to do.
	Out, Notes io.Writer
}

// List returns the named singletons, or all. If only some of them exist, it returns those and an
// error. stale accepts the answer of an etcd member without a quorum.
func (a Admin) List(ctx context.Context, names []string, stale bool) (infos []etcdlock.Info, missing error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if len(names) == 0 {
		infos, err := etcdlock.List(ctx, a.Client, stale)
		if err != nil {
			return nil, a.unreachable(err)
		}
		return infos, nil
	}
	for _, name := range names {
		switch info, err := a.get(ctx, name, stale); {
		case errors.Is(err, errNoSingleton):
			missing = cmp.Or(missing, err)
		case err != nil:
			return nil, err
		default:
			infos = append(infos, info)
		}
	}
	return infos, missing
}

// get returns an error if there is no singleton with this name.
func (a Admin) get(ctx context.Context, name string, stale bool) (etcdlock.Info, error) {
	if _, err := etcdlock.Prefix(name); err != nil {
		return etcdlock.Info{}, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	info, err := etcdlock.Get(ctx, a.Client, name, stale)
	if err != nil {
		return info, a.unreachable(err)
	}
	if info.Name == "" {
		return info, exitcode.Errorf(exitcode.Failed, "%q: %w", name, errNoSingleton).WithHint("%s", a.Command("ls"))
	}
	return info, nil
}

// with calls f for a singleton that exists and can take orders.
func (a Admin) with(ctx context.Context, name string, f func(ctx context.Context, lock *etcdlock.Lock, info etcdlock.Info) error) error {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	info, err := a.get(ctx, name, false)
	if err != nil {
		return err
	}
	if err := etcdlock.Usable(info.Name); err != nil {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("%s", a.Command("rm", info.Name))
	}
	lock, err := a.Client.Lock(info.Name)
	if err != nil {
		return err
	}
	if info.Unreadable != "" {
		prefix, _ := etcdlock.Prefix(info.Name) // cannot fail: Lock accepted the name
		return exitcode.Errorf(exitcode.Failed, "%s: no podmaster can read its record: %s", info.Name, info.Unreadable).
			WithHint("stop its podmasters, then: etcdctl del --prefix %s", plain.Word(prefix))
	}
	return f(ctx, lock, info)
}

const askEvery = 50 * time.Millisecond

// await asks until good returns true, or until ctx ends (false).
func (a Admin) await(ctx context.Context, name string, good func(etcdlock.Info) bool) (etcdlock.Info, bool) {
	var last etcdlock.Info
	came := steps.Wait{Every: askEvery}.For(ctx, func(ctx context.Context) bool {
		info, err := etcdlock.Get(ctx, a.Client, name, false)
		if err == nil {
			last = info
		}
		return err == nil && good(info)
	})
	return last, came
}

// unreachable adds an exit code and a hint to an error of etcd.
func (a Admin) unreachable(err error) error {
	return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("%s", a.Command("ls", "--stale"))
}
