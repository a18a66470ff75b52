package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/bindings"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/status"
)

// settle is how long all balancers may take to use an API server that has just become ready. After
// that time, the status with which the command ends will not change a moment later.
const settle = 5 * time.Second

// serve waits until this machine's API server and balancer serve, and every singleton has a
// holder, unless etcd is out of space. Then it records the built-in add-ons.
func (m *Master) serve(ctx context.Context) (string, error) {
	report, obstacle, err := m.awaitServing(ctx)
	if err != nil {
		return "", err
	}
	m.awaitOthers(ctx, report)
	addons, err := m.recordAddons(ctx, outOfSpace(report))
	switch {
	case err != nil:
		return "", err
	case outOfSpace(report):
		return "API server and balancer serve; etcd is out of space: " +
			"once every master has the larger quota, run hactl etcd alarm disarm" + addons, nil
	case obstacle != nil:
		return "API server, balancer and singletons serve" + addons + "; but " + obstacle.Error(), nil
	}
	return "API server, balancer and singletons serve" + addons, nil
}

// awaitServing returns the report in which this master serves. If something keeps the administrators from getting
// their rights, awaitServing returns that obstacle and does not wait, because the agent goes on trying.
func (m *Master) awaitServing(ctx context.Context) (report *status.Report, obstacle *apiclient.Obstacle, err error) {
	var ready time.Time
	var waits string
	watch := unitwatch.New(m.Host, m.Say)
	ended := func(ctx context.Context, reason error) error {
		if waits == "" { // this master serves, and only waited to be used
			return nil
		}
		return TimedOut(ctx, reason.Error(), "hactl status")
	}
	err = steps.Wait{Every: pauseTime, Adaptive: true, Ended: ended}.Until(ctx, func(ctx context.Context) (_ string, err error) {
		if report, err = m.Report(ctx, m.Cluster); err != nil {
			return "", err
		}
		waits = strings.Join(notServing(report, m.Self.Name), "; ")
		if waits == "" && !outOfSpace(report) && obstacle == nil {
			// Users who copy admin.conf after this get the final file.
			_, err := m.master.Bind(ctx)
			obstacle = apiclient.ObstacleOf(err)
			if err != nil && obstacle == nil && !errors.Is(err, bindings.ErrNoRight) {
				waits = err.Error()
			}
		}
		if waits != "" {
			m.SayWaiting(waits)
			return waits, watch.Check(ctx, m.order...)
		}
		ready = cmp.Or(ready, time.Now())
		unused := notUsedYet(report, m.Self.Name) || vipOnItsWay(report)
		if unused && time.Since(ready) < settle {
			return "this master is not in use yet", nil
		}
		return "", nil
	})
	return report, obstacle, err
}

// notUsedYet reports whether any balancer does not use the API server of self yet.
func notUsedYet(r *status.Report, self string) bool {
	return slices.ContainsFunc(r.Balancers, func(b status.Balancer) bool {
		return slices.ContainsFunc(b.Backends, func(k status.Backend) bool {
			return k.Name == self && !slices.Contains([]string{status.BackendReady, status.BackendDrained, status.BackendRemoved}, k.State)
		})
	})
}

// notServing lists what this master still lacks. It ignores the other masters, which may come
// later.
func notServing(r *status.Report, self string) []string {
	var waits []string
	add := func(why, format string, args ...any) {
		text := fmt.Sprintf(format, args...)
		if why != "" {
			text += " (" + why + ")"
		}
		waits = append(waits, text)
	}
	i := slices.IndexFunc(r.APIServers, func(a status.APIServer) bool { return a.Master == self })
	switch {
	case i < 0:
		add("", "the status of %s's API server is not known", self)
	case r.APIServers[i].Ready != status.Yes:
		add(r.APIServers[i].Why, "the API server is not ready")
		for _, reason := range r.Reasons {
			if reason.Code == status.CodeAdmissionBlocked && reason.Object == status.TaskStart {
				add("", "%s", reason.Text)
			}
		}
	}
	j := slices.IndexFunc(r.Balancers, func(b status.Balancer) bool { return b.Name == self })
	switch {
	case j < 0:
		add("", "the status of %s's balancer is not known", self)
	case r.Balancers[j].Serving != status.Yes:
		add(r.Balancers[j].Why, "the balancer does not serve")
	}
	if len(r.Singletons) == 0 {
		add("", "the status of the singletons is not known")
	}
	for _, s := range r.Singletons {
		if s.Holder == "" && !s.Paused && !s.Extra && !outOfSpace(r) {
			add("", "nobody runs %s yet", s.Name)
		}
	}
	return waits
}

// outOfSpace reports whether etcd refuses all writes, so that no singleton can get a lease. That
// lasts until every master has a larger quota: waiting for a lease here would keep the next master
// from getting the larger quota.
func outOfSpace(r *status.Report) bool { return r.Etcd.OutOfSpace() }
