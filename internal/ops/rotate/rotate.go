package rotate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// Options is what a rotation needs.
type Options struct {
	Layout layout.Layout
	CA     string // for CA: kubernetes, etcd or front-proxy
	KMS    string // for Secrets: unix:///PATH of a KMS v2 plugin; empty: a key in a file
	// Pause is how long others get to learn the new key; nil: the default, or that with which the
	// rotation began.
	Pause *time.Duration
	// AtOnce, for ServiceAccounts and All, drops the old key without waiting for its tokens to be replaced.
	AtOnce  bool
	Timeout time.Duration

	// Command is the command line that continues this rotation, without --root and --yes. Hints name it.
	Command  string
	DryRun   bool
	Confirm  steps.Confirm // called after the plan was shown; no: as DryRun
	Progress io.Writer

	committed bool // the adoption on this machine is not finished, but can no longer be undone
}

// Report is what the commands that change a shared key print with -o json: a contract, see
// docs/reference/json.md.
type Report struct {
	Rotation    string         `json:"rotation"` // what is changed
	Cluster     string         `json:"cluster"`
	Masters     []string       `json:"masters"`
	DryRun      bool           `json:"dryRun"`
	Stage       rotation.Stage `json:"stage"` // empty: the key was never changed
	Renewed     int            `json:"renewed"`
	TookSeconds float64        `json:"tookSeconds"`
	// Steps and Left are only set by All.
	Steps []Step   `json:"steps,omitempty"`
	Left  []string `json:"left,omitempty"` // to the user, in words
}

// key is what differs between the rotations.
type key struct {
	what  string // the rotation's name in etcd
	plan  string // what will happen, and what users have to do
	begin func(*session) (rotation.Spec, error)
	renew func(context.Context, *session, rotation.Spec) (left string, err error)
	done  string
	pause *time.Duration // see rotation.Rotation
	// oneCall says that exit code 0 means a finished rotation, so a pause beyond the timeout is an error.
	oneCall bool
	afresh  bool   // see rotation.Rotation
	batch   string // see rotation.Spec
}

// run shows the plan and, if it is confirmed, does the rotation.
func (k key) run(ctx context.Context, o Options) (Report, error) {
	r, err := open(o, k.what)
	if err != nil {
		return Report{}, err
	}
	defer r.close()
	again := o.Command + o.Layout.RootFlag() + " --yes"
	yes, err := k.propose(ctx, r)
	if err != nil {
		return Report{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout) // the user may have taken a while to answer
	defer cancel()
	if !yes {
		r.report.DryRun = true
		fmt.Fprintf(o.Progress, "\nNothing was changed. To do it: %s\n", again)
	} else if err := k.move(ctx, r); err != nil {
		return Report{}, withResumeHint(err, again)
	}
	if last, err := r.store.Get(ctx); err == nil && last != nil {
		r.report.Stage = last.Stage
	}
	r.report.TookSeconds = time.Since(r.began).Seconds()
	return r.report, nil
}

// propose checks that the rotation is possible, shows its plan, and reports whether it is to be done.
func (k key) propose(ctx context.Context, r *session) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	o, resumed, err := k.spec(ctx, r)
	if err != nil {
		return false, err
	}
	fmt.Fprintln(r.Progress, k.plan)
	if resumed {
		fmt.Fprintf(r.Progress, "A rotation is already in progress, at the stage %q since %s: the command will continue it.\n", o.Stage, o.At.Format(time.RFC3339))
	}
	if r.DryRun {
		return false, nil
	}
	return r.Confirm("Go ahead?")
}

// spec returns the spec of the rotation in progress, or else the first of a new one. It writes nothing,
// and refuses while a master is unavailable.
func (k key) spec(ctx context.Context, r *session) (o rotation.Spec, resumed bool, err error) {
	last, err := r.store.Get(ctx)
	if err != nil {
		return o, false, exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status%s; then the same command again", r.Layout.RootFlag())
	}
	if err := r.ready(ctx); err != nil {
		return o, false, err
	}
	if last != nil && last.Stage != rotation.Done && !k.afresh {
		return *last, true, nil
	}
	o, err = k.begin(r)
	o.Batch = k.batch
	return o, false, err
}

// move takes the rotation to its end, or as far as is possible today.
func (k key) move(ctx context.Context, r *session) error {
	o, _, err := k.spec(ctx, r) // again: the cluster may have changed while the user read the plan
	if err != nil {
		return err
	}
	if err := r.connect(&o); err != nil {
		return err
	}
	err = rotation.Rotation{
		Store: r.store, Masters: r.participants, By: r.self, Say: r.say, Pause: k.pause, StartOver: k.afresh,
		Begin: func() (rotation.Spec, error) { return o, nil },
		Renew: func(ctx context.Context, o rotation.Spec) (string, error) { return k.renew(ctx, r, o) },
	}.Run(ctx)
	return k.outcome(err, r.say)
}

// outcome reports how a run of the rotation has ended, and returns the command's error.
func (k key) outcome(err error, say func(string)) error {
	later, postponed := errors.AsType[*rotation.PostponedError](err)
	switch {
	case err == nil:
		say(k.done)
	case postponed && k.oneCall:
		return exitcode.Errorf(exitcode.TimedOut, "the rotation is not finished, because its pause outlasts --timeout: %w", err).
			WithHint("a longer --timeout, a shorter --pause-between, or --at-once; meanwhile both keys are accepted")
	case postponed: // everything that can be done now is done
		say(later.Why)
		return nil
	}
	return err
}

// withResumeHint adds the command that continues an interrupted rotation to its error.
func withResumeHint(err error, again string) error {
	if _, coded := errors.AsType[*exitcode.Error](err); coded {
		return err
	}
	if errors.Is(err, rotation.ErrTakenOver) {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("wait for it; or take over with %s", again)
	}
	return exitcode.Errorf(exitcode.Of(err), "%w", err).WithHint("to continue, on any master: %s; meanwhile both keys are accepted", again)
}
