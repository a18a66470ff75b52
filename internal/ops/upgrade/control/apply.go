package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/artifacts"
	"github.com/hactl/hactl/internal/ops/upgrade/plan"
)

// Apply starts an upgrade, or continues one that was paused or has failed, and shows its progress.
func Apply(ctx context.Context, o Options) error {
	if err := local.RefuseDuringAdoption(o.Layout); err != nil {
		return err
	}
	s, err := connect(o)
	if err != nil {
		return err
	}
	defer s.store.Close()
	now, err := s.current(ctx)
	if err != nil {
		return err
	}
	if now.UnderWay() {
		if err := s.resume(ctx, now); err != nil {
			return err
		}
		s.kubernetesNext = o.asksForMoreThan(now)
		if err := s.follow(ctx); err != nil || !s.kubernetesNext {
			return err
		}
	} else if o.Hactl {
		s.kubernetesNext = o.From != ""
		err = s.run(ctx, s.beginHactl)
	}
	onlyHactl := o.Hactl && o.From == ""
	if err == nil && !onlyHactl {
		err = s.run(ctx, s.beginKubernetes)
	}
	if errors.Is(err, errDeclined) {
		return nil
	}
	return err
}

// asksForMoreThan reports whether r only comes before the upgrade of Kubernetes that o asks for.
func (o Options) asksForMoreThan(r upgrade.Record) bool {
	comesFirst := r.Kind() == upgrade.KindFinalization || r.Kind() == upgrade.KindHactl
	return o.From != "" && comesFirst
}

// errDeclined ends Apply when the user has answered no.
var errDeclined = errors.New("declined")

// run follows an upgrade if begin starts one.
func (s *session) run(ctx context.Context, begin func(context.Context) (begun bool, err error)) error {
	if begun, err := begin(ctx); err != nil || !begun {
		return err
	}
	return s.follow(ctx)
}

// rootNeedsDryRun refuses to upgrade masters under a root directory, such as those of hactl dev.
const rootNeedsDryRun = "--root needs --dry-run: systemd cannot run a master from another root directory"

// beginKubernetes stores the binaries where the other masters fetch them, and writes the record.
func (s *session) beginKubernetes(ctx context.Context) (begun bool, err error) {
	if s.Offline && !s.DryRun {
		return false, exitcode.Errorf(exitcode.Usage, rootNeedsDryRun).WithHint("hactl dev up --kube-bin DIR")
	}
	dir, done, err := s.openBinaries(ctx)
	if err != nil {
		return false, err
	}
	defer done()
	p, err := s.planKubernetes(ctx, dir, plan.Request{TwoSteps: s.TwoSteps})
	if err != nil {
		return false, err
	}
	if proceed, err := s.show(p); !proceed {
		return false, err
	}
	r := *p.Record
	if err := s.confirm(r); err != nil {
		return false, err
	}
	store := artifacts.NewKubeStore(s.cluster.Kubernetes.BinDir, nil, s.Progress)
	if r.Sums, err = store.Keep(ctx, r.To, dir); err != nil {
		return false, err
	}
	if p.First != nil {
		s.kubernetesNext = true
		if err := s.run(ctx, func(ctx context.Context) (bool, error) { return true, s.write(ctx, *p.First) }); err != nil {
			return false, err
		}
	}
	s.kubernetesNext = false
	return true, s.write(ctx, r)
}

// beginHactl is beginKubernetes for the hactl that runs this command, and for its package.
func (s *session) beginHactl(ctx context.Context) (begun bool, err error) {
	p, manager, err := s.planHactl(ctx)
	if err != nil {
		return false, err
	}
	if proceed, err := s.show(p); !proceed {
		return false, err
	}
	if s.Offline {
		return false, exitcode.Errorf(exitcode.Usage, rootNeedsDryRun).WithHint("hactl dev up, with the new binary")
	}
	r := *p.Record
	if err := s.confirm(r); err != nil {
		return false, err
	}
	store := artifacts.HactlStoreIn(s.cluster.Kubernetes.BinDir)
	files := map[string]string{"hactl": s.Executable, "podmaster": filepath.Join(filepath.Dir(s.Executable), "podmaster")}
	if err := store.Keep(ctx, r.To, files); err != nil {
		return false, exitcode.Errorf(exitcode.Failed, "store the binaries for the other masters: %w", err).
			WithHint("put podmaster of the same release in hactl's directory")
	}
	if r.Sums, err = store.Sums(r.To); err != nil {
		return false, err
	}
	if s.Package != "" {
		sum, err := store.KeepPackage(r.To, manager.Package(), s.Package)
		if err != nil {
			return false, fmt.Errorf("store the package for the other masters: %w", err)
		}
		r.Packages = map[string]string{manager.Package(): sum}
	}
	return true, s.write(ctx, r)
}

// show prints a plan, and reports whether it is to be carried out.
func (s *session) show(p *plan.Plan) (proceed bool, err error) {
	err = errors.Join(p.Table(s.Progress), p.Err())
	return err == nil && !s.DryRun && len(p.Steps) > 0, err
}

func (s *session) confirm(r upgrade.Record) error {
	question := fmt.Sprintf("Upgrade %s to %s on all masters?", r.Of(), r.To)
	if r.Kind() == upgrade.KindFinalization {
		question = fmt.Sprintf("Finalize Kubernetes %s, and give up the rollback to %s?", r.To, r.From)
	}
	yes, err := s.Confirm(question)
	if err == nil && !yes {
		return errDeclined
	}
	return err
}

// write writes a new upgrade's record to etcd, unless another upgrade has begun in the meantime.
func (s *session) write(ctx context.Context, r upgrade.Record) error {
	r.By, r.Began = s.By, time.Now().UTC()
	r.Canary, r.Between, r.Window = upgrade.In(s.Canary), upgrade.In(s.Between), s.Window
	_, err := s.store.Change(ctx, func(now *upgrade.Record) error {
		if now.UnderWay() {
			return exitcode.Errorf(exitcode.Refused, "%s started an upgrade to %s in the meantime", now.By, now.To).WithHint("hactl upgrade status")
		}
		*now = r
		return nil
	})
	return err
}

// resume continues the upgrade that is in progress, unless the options ask for another one.
func (s *session) resume(ctx context.Context, now upgrade.Record) error {
	ofHactl := now.Kind().OfHactl()
	wantsHactlInstead := s.Hactl && !ofHactl
	wantsKubernetesInstead := s.From != "" && !s.Hactl && ofHactl
	if wantsHactlInstead || wantsKubernetesInstead {
		return exitcode.Errorf(exitcode.Refused, "an upgrade of %s to %s is in progress", now.Of(), now.To).
			WithHint("hactl upgrade apply without arguments continues it; hactl upgrade rollback undoes it")
	}
	// The old hactl may continue, too: a master that has failed runs it again.
	if own := version.Build().ID(); s.Hactl && !now.HasHactl(own) {
		return exitcode.Errorf(exitcode.Refused, "the %s of hactl to %s is in progress, but this is hactl %s", now.Kind().Noun(), now.To, own).
			WithHint("first end it with hactl upgrade rollback, or with hactl upgrade apply without arguments; then install this hactl again, and repeat the command")
	}
	if s.From != "" && !ofHactl && now.Kind() != upgrade.KindFinalization {
		dir, done, err := s.openBinaries(ctx)
		if err != nil {
			return err
		}
		found := binaries.Look(ctx, dir).Version()
		done()
		if found != now.To {
			return exitcode.Errorf(exitcode.Refused, "an upgrade to %s is in progress, but %s has %s", now.To, s.From, cmp.Or(plain.Text(found), "-")).
				WithHint("hactl upgrade apply continues it, hactl upgrade rollback undoes it")
		}
	}
	if s.DryRun {
		return exitcode.Errorf(exitcode.Refused, "an upgrade to %s is in progress", now.To).WithHint("hactl upgrade status")
	}
	if now.Paused != nil || now.Failed != nil {
		fmt.Fprintf(s.Progress, "continuing the upgrade from %s to %s\n", now.From, now.To)
	}
	_, err := s.store.Change(ctx, func(r *upgrade.Record) error {
		r.Resume(s.cluster.MasterNames(), time.Now().UTC())
		if s.Given.Canary {
			r.Canary = upgrade.In(s.Canary)
		}
		if s.Given.Between {
			r.Between = upgrade.In(s.Between)
		}
		if s.Given.Window {
			r.Window = s.Window
		}
		return nil
	})
	return err
}

// Pause keeps further masters from starting. One that has started finishes its part.
func Pause(ctx context.Context, o Options) error {
	s, err := connect(o)
	if err != nil {
		return err
	}
	defer s.store.Close()
	return s.hold(ctx)
}

func (s *session) hold(ctx context.Context) error {
	none := exitcode.Errorf(exitcode.Refused, "no upgrade is in progress").WithHint("hactl upgrade status")
	if s.DryRun {
		r, err := s.current(ctx)
		if err != nil {
			return err
		}
		if !r.UnderWay() {
			return none
		}
		fmt.Fprintf(s.Progress, "would pause the upgrade of %s to %s\n", r.Of(), plain.Text(r.To))
		return nil
	}
	r, err := s.store.Change(ctx, func(r *upgrade.Record) error {
		if !r.UnderWay() {
			return none
		}
		s.pause(r)
		return nil
	})
	if err != nil {
		return err
	}
	if d := r.Doing; d != nil {
		fmt.Fprintf(s.Progress, "%s finishes its part (%s); ", d.Master, d.Part)
	}
	fmt.Fprintln(s.Progress, "no other master starts. hactl upgrade apply continues")
	return nil
}

func (s *session) pause(r *upgrade.Record) {
	if r.UnderWay() && r.Paused == nil {
		r.Paused = &upgrade.Pause{By: s.By, At: time.Now().UTC()}
	}
}
