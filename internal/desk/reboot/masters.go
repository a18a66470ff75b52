package reboot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/desk/roster"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
)

// ownReason begins the reason of each maintenance that this package begins.
const ownReason = "hactl reboot"

// renewLimit leaves time for another master, if the first master hangs.
const renewLimit = 12 * time.Second

// listing is what hactl maintenance ls prints.
type listing struct {
	Cluster  string
	Machines []status.Maintenance // all masters and nodes, each with its maintenance, if it is in one
	Revoked  []string             // an older hactl leaves them out, but their nodes are deleted, too
}

func (r *run) list(ctx context.Context) (*listing, error) {
	out, err := r.ask(ctx, "", r.lines(""), callLimit, "ls", "--all", "-o", "json")
	if err != nil {
		return nil, err
	}
	var l listing
	if err := json.Unmarshal(out, &l); err != nil {
		return nil, fmt.Errorf("read what hactl maintenance ls has printed: %w", err)
	}
	if l.Cluster != r.Cluster.Name {
		return nil, exitcode.Errorf(exitcode.Refused, "these are the masters of cluster %q, not of %s", l.Cluster, r.Cluster.Name).
			WithHint("correct the addresses in cluster.yaml")
	}
	return &l, nil
}

// maintenance begins or ends that of m. While no master reaches the cluster, as after the reboot of the only
// one, it tries again.
func (r *run) maintenance(ctx context.Context, m *machine, verb string) error {
	args := []string{verb, "--timeout=" + r.Timeout.String(), "--reason=" + strings.TrimSuffix(ownReason+": "+r.Reason, ": "), "-o", "json"}
	if verb == "begin" && r.Force {
		args = append(args, "--force")
	}
	if verb == "begin" && r.DeleteUnmanaged {
		args = append(args, "--delete-unmanaged")
	}
	var err error
	steps.Wait{Every: pause, Patience: max(r.Timeout, time.Nanosecond)}.For(ctx, func(ctx context.Context) bool {
		_, err = r.ask(ctx, m.Name, r.lines(m.Name), r.Timeout+callLimit, append(args, m.Name)...)
		return exitcode.Of(err) != exitcode.Unreachable
	})
	return err
}

// askQuietly is ask for a command whose failure does not matter. Its last argument is a machine.
func (r *run) askQuietly(ctx context.Context, args ...string) {
	_, _ = r.ask(ctx, args[len(args)-1], &lines{say: func(string) {}}, renewLimit, args...)
}

// ask runs hactl maintenance on the first master that reaches the cluster, and returns its output. Any master can
// continue what another has left half done. The machine that it is about is asked last.
func (r *run) ask(ctx context.Context, about string, progress *lines, limit time.Duration, args ...string) ([]byte, error) {
	masters := slices.DeleteFunc(r.Cluster.Machines(), func(m config.Machine) bool { return !m.Master })
	if i := slices.IndexFunc(masters, func(m config.Machine) bool { return m.Name == about }); i >= 0 {
		masters = slices.Concat(masters[i+1:], masters[:i+1])
	}
	var failures []error
	for _, m := range masters {
		out, err := r.askMaster(ctx, m, limit, args, progress)
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case errors.Is(err, context.DeadlineExceeded), exitcode.Of(err) == exitcode.Unreachable: // by ssh, or from there
			failures = append(failures, fmt.Errorf("%s: %w", m.Name, err))
		case err != nil:
			return nil, fmt.Errorf("hactl maintenance %s, on %s: %w", args[0], m.Name, err)
		default:
			return out, nil
		}
	}
	return nil, exitcode.Errorf(exitcode.Unreachable, "no master reaches the cluster:\n%w", errors.Join(failures...)).WithHint("hactl status")
}

// askMaster runs hactl maintenance on m, unless that is of another cluster, which may have machines of the same names.
func (r *run) askMaster(ctx context.Context, m config.Machine, limit time.Duration, args []string, progress *lines) ([]byte, error) {
	host := r.Host(m)
	if _, known := r.known.Load(m.Name); !known {
		if err := r.inspect(ctx, &machine{Machine: m, host: host}); err != nil {
			return nil, err
		}
		r.known.Store(m.Name, true)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	progress.except = `{"error":`
	c := remote.Command{Args: append([]string{"maintenance"}, args...), Outlives: args[0] == "end", Urgent: args[0] == "renew", Stderr: progress}
	// An older hactl would refuse the flag --wait-for-workloads, but ignores its variable.
	return remote.Hactl(ctx, host, c, "HACTL_WAIT_FOR_WORKLOADS=true", roster.LapseEnv)
}
