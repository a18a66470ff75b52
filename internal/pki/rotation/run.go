package rotation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Rotation is the command that replaces one key or CA.
type Rotation struct {
	Store *Store
	// Masters lists the masters that must confirm each stage.
	Masters func() ([]string, error)
	By      string // the name of this master
	// Begin returns the first spec of a new rotation.
	Begin func() (Spec, error)
	// StartOver replaces an interrupted rotation by a new one, which is safe only if masters keep all earlier keys.
	StartOver bool
	// Pause changes Spec.Pause; nil: it stays as it is.
	Pause *time.Duration
	// Renew replaces what still depends on the old key, and returns what is left. It is called
	// again until nothing is left, or until it returns a PostponedError.
	Renew func(context.Context, Spec) (left string, err error)
	// Say reports progress: each stage, and what Run is waiting for.
	Say func(string)

	retryEvery time.Duration // default 1s; shorter in tests
	said       string        // the last report, which is not repeated
}

// PostponedError is returned by Run if the rotation cannot continue soon, because of a long pause or
// because Renew returned it: the old key will be needed for a long time. Call Run again later.
type PostponedError struct{ Why string }

func (p *PostponedError) Error() string { return p.Why }

// Run completes an interrupted rotation, or begins one. It reports errors, and tries again until
// ctx ends. It returns ErrTakenOver, wrapped, if another command now continues the rotation.
func (r Rotation) Run(ctx context.Context) error {
	r.retryEvery = cmp.Or(r.retryEvery, time.Second)
	o, revision, err := r.open(ctx)
	renewed := false
	for err == nil {
		s, obstacle := r.step(ctx, o, revision, renewed)
		switch {
		case s.do == giveUp:
			return ErrTakenOver
		case obstacle != "": // reported below
		case s.do == finish:
			return nil
		case s.do == awaitOthers && o.Used.IsZero(), s.do == renew && o.Used.IsZero():
			o.Used = time.Now().UTC()
			revision, err = r.put(ctx, &o, revision)
			continue
		case s.do == awaitOthers:
			until := o.pauseEnd()
			obstacle = pauseText[o.Stage] + until.UTC().Format(time.RFC3339)
			if end, limited := ctx.Deadline(); limited && end.Before(until) {
				return &PostponedError{obstacle + ". Then run the same command again"}
			}
		case s.do == renew:
			left, renewErr := r.Renew(ctx, o)
			if postponed := (*PostponedError)(nil); errors.As(renewErr, &postponed) {
				return renewErr
			}
			if renewErr != nil {
				left = renewErr.Error()
			}
			renewed = left == ""
			if renewed {
				continue
			}
			obstacle = left
		case s.do == advance:
			o, renewed = o.Advance(), false
			revision, err = r.put(ctx, &o, revision)
			continue
		}
		if ctx.Err() == nil { // otherwise the obstacle is only that ctx has ended
			r.say(obstacle)
		}
		err = r.pause(ctx)
	}
	return err
}

// step returns the next step, or the obstacle that prevents one now.
func (r *Rotation) step(ctx context.Context, o Spec, revision int64, renewed bool) (_ step, obstacle string) {
	masters, err := r.Masters()
	if err != nil {
		return step{}, err.Error()
	}
	now, err := r.Store.spec.Get(ctx)
	if err != nil {
		return step{}, err.Error()
	}
	if now.Revision != revision {
		return step{do: giveUp}, ""
	}
	reports, err := r.Store.reports(ctx)
	if err != nil {
		return step{}, err.Error()
	}
	s := next(state{o, masters, reports, renewed, time.Now()})
	if s.do == awaitMasters {
		return s, waitingFor(o, s.masters, reports)
	}
	return s, ""
}

// open writes the first spec of this run to etcd, that of an interrupted rotation or a new one,
// and returns it.
func (r *Rotation) open(ctx context.Context) (Spec, int64, error) {
	last, err := r.Store.spec.Get(ctx)
	if err != nil {
		return Spec{}, 0, err
	}
	var o Spec
	if last.Value != nil && last.Value.Stage != Done && !r.StartOver {
		o = last.Value.reopened(last.Cluster)
		r.say(fmt.Sprintf("continuing the rotation that %s was running at %s", last.Value.By, last.Value.At.Format(time.RFC3339)))
	} else if o, err = r.Begin(); err != nil {
		return Spec{}, 0, err
	}
	o.Cluster = last.Cluster
	if r.Pause != nil {
		o.Pause = *r.Pause
	}
	revision, err := r.put(ctx, &o, last.Revision)
	return o, revision, err
}

// put replaces the spec that has the revision old, and returns the new revision. It tries until
// ctx ends.
func (r *Rotation) put(ctx context.Context, o *Spec, old int64) (int64, error) {
	o.At, o.By = time.Now().UTC(), r.By
	for {
		revision, err := r.Store.put(ctx, *o, old)
		if err != nil { // etcd may have written it all the same
			now, getErr := r.Store.spec.Get(ctx)
			switch {
			case getErr == nil && now.Value != nil && now.Value.Round == o.Round && now.Value.Used.Equal(o.Used):
				revision, err = now.Revision, nil
			case errors.Is(err, ErrTakenOver) && getErr == nil:
				return 0, err
			}
		}
		if err == nil {
			r.say(stageText[o.Stage])
			return revision, nil
		}
		r.say(err.Error())
		if err := r.pause(ctx); err != nil {
			return 0, err
		}
	}
}

func (r *Rotation) say(text string) {
	if text != r.said {
		r.said = text
		r.Say(text)
	}
}

// pause waits before the next attempt. If ctx ends, it returns an error with the last report.
func (r *Rotation) pause(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", r.said, context.Cause(ctx))
	case <-time.After(r.retryEvery):
		return nil
	}
}

// stageText describes each stage to the user.
var stageText = map[Stage]string{
	Trust: "trust: every master trusts both keys, and uses the old one",
	Issue: "issue: every master uses the new key, and still accepts the old one",
	Serve: "serve: every master serves with the new key",
	Alone: "alone: every master stops accepting the old key",
	Done:  "done: only the new key is left",
}

// pauseText describes a pause, and is followed by the time of its end.
var pauseText = map[Stage]string{
	Trust: "every master knows both keys; the new one is not used before ",
	Issue: "every master uses the new key; replace what the old one has signed, which is accepted until ",
}

// waitingFor describes which masters have not confirmed o, grouped by reason.
func waitingFor(o Spec, masters []string, reports []Report) string {
	var groups []string // at first only the reasons, in the order of the masters
	byReason := map[string][]string{}
	for _, m := range masters {
		why := "no response yet"
		i := slices.IndexFunc(reports, func(r Report) bool { return r.Master == m && r.Round == o.Round })
		if i >= 0 {
			why = reports[i].Why
		}
		if byReason[why] == nil {
			groups = append(groups, why)
		}
		byReason[why] = append(byReason[why], m)
	}
	for i, why := range groups {
		groups[i] = strings.Join(byReason[why], ", ") + ": " + why
	}
	return "waiting for " + strings.Join(groups, "; ")
}
