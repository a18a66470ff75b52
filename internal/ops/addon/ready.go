package addon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/workload"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
)

// sayEvery is the pause between two lines about add-ons that are on their way.
const sayEvery = 30 * time.Second

// ready answers the step Wait for an enabled add-on, or for all.
func (s *session) ready(ctx context.Context, q Request, reply *Reply) error {
	api, err := connect.API(s.Layout)
	if err != nil {
		return err
	}
	defer api.Close()
	var last sighting
	awaited := func(o obstacle) bool {
		required := !q.Restored || isBuiltIn(o.addon)
		amongAll := q.All && required
		return o.addon == s.Name || amongAll
	}
	left, err := s.outwait(ctx, awaited, func(ctx context.Context) (_ []obstacle, err error) {
		last, err = s.sight(ctx, api, q)
		return last.obstacles, err
	})
	if err != nil {
		return err
	}
	var idle []string
	for _, a := range last.addons {
		if a.Name == s.Name {
			reply.Addon = new(infoOf(a))
		}
		if a.Status.State == addons.Waiting && !last.view.HasNodes() {
			idle = append(idle, a.Name)
		}
	}
	if !q.All {
		return nil
	}
	reply.Notes = append(reply.Notes, last.notes...)
	if len(idle) > 0 {
		reply.Notes = append(reply.Notes, "these add-ons wait for the cluster's first node: "+steps.List(idle))
	}
	stranded, err := last.view.Stranded(ctx)
	if err != nil {
		reply.Notes = append(reply.Notes, "not all workloads were checked: "+err.Error())
	}
	for _, w := range stranded {
		if !slices.ContainsFunc(left, func(o obstacle) bool { return strings.HasSuffix(o.text, w.String()) }) {
			left = append(left, obstacle{text: w.String(), hint: w.Hint()})
		}
	}
	for _, o := range left {
		reply.Notes = append(reply.Notes, o.String())
	}
	reply.Unready = new(len(left))
	return nil
}

// sighting is one look at the add-ons.
type sighting struct {
	addons    []addons.Addon
	view      *workload.View
	obstacles []obstacle
	notes     []string
}

func (s *session) sight(ctx context.Context, api *apiclient.Client, q Request) (x sighting, err error) {
	if x.addons, err = s.all(ctx); err != nil {
		return x, err
	}
	var cloud []workload.CloudFault
	if s.hasCloud { // before the workloads: a DaemonSet lacks no pods while the nodes are tainted
		if cloud, err = workload.CloudFaults(ctx, api); err != nil {
			return x, err
		}
	}
	if x.view, err = workload.Look(ctx, api); err == nil && q.Restored {
		err = x.view.AfterRestore(ctx, "")
	}
	if err != nil {
		return x, err
	}
	unready, err := x.view.Unready(ctx, addons.Label)
	if err != nil {
		return x, err
	}
	x.obstacles = obstacles(x.addons, x.view.HasNodes(), unready)
	if len(q.Releases) > 0 {
		unready, err = x.view.Unready(ctx, "app.kubernetes.io/managed-by=Helm")
		if err != nil {
			return x, err
		}
		x.obstacles = append(x.obstacles, releaseObstacles(q.Releases, unready)...)
	}
	for i, o := range x.obstacles { // a restore is done even if it brings back no volumes
		if q.Restored && o.patience == settleTime {
			x.obstacles[i].excused = true
		}
	}
	if x.addCloud(cloud) {
		return x, nil
	}
	hasIngress := slices.ContainsFunc(x.addons, func(a addons.Addon) bool { return a.Name == config.AddonIngress && a.BuiltIn && a.Wanted() })
	if !q.All || !hasIngress || slices.ContainsFunc(x.obstacles, func(o obstacle) bool { return !o.excused && isBuiltIn(o.addon) }) {
		return x, nil
	}
	more, err := ingress{api: api, port: "80", onNode: s.onNode}.obstacles(ctx, x.obstacles)
	x.obstacles = append(x.obstacles, more...)
	return x, err
}

// addCloud adds the nodes that wait for the cloud controller as the first obstacle, and notes what else nodes lack.
func (x *sighting) addCloud(faults []workload.CloudFault) (tainted bool) {
	for _, f := range faults {
		o := obstacle{text: f.Text, hint: f.Hint, patience: grace}
		if f.Kind == workload.Uninitialized {
			x.obstacles, tainted = slices.Insert(x.obstacles, 0, o), true
		} else {
			x.notes = append(x.notes, o.String())
		}
	}
	return tainted
}

// outwait looks until no awaited obstacle is left, or waiting does not help. It returns the remaining obstacles, or
// an error that names them all, unless the awaited ones are excused.
func (s *session) outwait(parent context.Context, awaited func(obstacle) bool, look func(context.Context) ([]obstacle, error)) (left []obstacle, err error) {
	ctx, cancel := context.WithTimeout(parent, s.Timeout)
	defer cancel()
	moved, said, warned := time.Now(), time.Time{}, map[string]bool{}
	fail := func(code int, why string) error {
		for _, o := range left {
			why += "\n" + o.String()
		}
		return exitcode.Errorf(code, "%s", why).WithHint("the same command, which waits again; the agents keep trying meanwhile")
	}
	ended := func(_ context.Context, reason error) error {
		return cmp.Or(parent.Err(), fail(exitcode.TimedOut, fmt.Sprintf("after %v, %v", s.Timeout, reason)))
	}
	const notAll = "not all add-ons are ready"
	err = steps.Wait{Every: time.Second, Adaptive: true, Limit: time.Minute, Passing: steps.Uncoded, Ended: ended}.Retry(ctx, func(ctx context.Context) error {
		found, err := look(ctx)
		if err != nil {
			moved = time.Now() // etcd may be electing a leader, and the applier gets its time afterwards
			return fmt.Errorf("the add-ons cannot be checked: %w", err)
		}
		left = found
		mine := slices.DeleteFunc(slices.Clone(left), func(o obstacle) bool { return !awaited(o) })
		excused, patience := !slices.ContainsFunc(mine, func(o obstacle) bool { return !o.excused }), patienceFor(left)
		if excused {
			patience = patienceFor(mine)
		}
		switch {
		case len(mine) == 0, excused && time.Since(moved) >= patience:
			return nil
		case patience == 0:
			moved = time.Now()
		case time.Since(moved) >= patience:
			return fail(exitcode.Unhealthy, notAll)
		}
		for _, o := range left {
			if o.urgent && !warned[o.addon] {
				warned[o.addon], said = true, time.Now()
				fmt.Fprintln(s.Progress, "warning:", o)
			}
		}
		if time.Since(said) >= sayEvery {
			said = time.Now()
			s.say("waiting: %s", plain.Text(mine[0].text))
		}
		return errors.New(notAll)
	})
	return left, err
}
