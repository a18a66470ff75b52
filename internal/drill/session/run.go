package session

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
)

const (
	// recoveryTimeout is how long the cluster may take to be healthy again, and bootTimeout if a machine
	// must boot first.
	recoveryTimeout = 3 * time.Minute
	bootTimeout     = 15 * time.Minute
	// margin is how much longer than asked a failure lasts if this process cannot end it: then the
	// master repairs itself.
	margin = 10 * time.Second
	// judgeTimeout is how long the clients may take to read everything once more.
	judgeTimeout = 30 * time.Second
)

// run causes one failure while clients work, and repairs it whatever happens. If there was a failure, it returns
// a report, even with an error.
func (d session) run(ctx context.Context, f drill.Fault, on string, lasts time.Duration, before *status.Report) (*drill.Report, error) {
	k, err := pki.ReadKubeconfig(d.Cluster.Layout.Kubeconfig("admin"))
	if err != nil {
		return nil, pki.WithHint(err)
	}
	conf, err := k.TLS()
	if err != nil {
		return nil, err
	}
	cluster := d.Cluster.Config
	noSharedAddress := d.Cluster.Dev || cluster.FrontDoor.Endpoint() == ""
	switch {
	case f.BreaksBalancer() && noSharedAddress:
		m, _ := cluster.MasterByName(on)
		k.Server = "https://" + cluster.BalancerAddress(m)
	case d.Cluster.Endpoint != "":
		k.Server = "https://" + d.Cluster.Endpoint
	case cluster.FrontDoor.Endpoint() != "":
		k.Server = "https://" + cluster.EndpointAddress(config.Master{})
	}
	requests, within := f.Requests(before, on), recoveryTimeout
	if f.Action == drill.CutPower {
		within = bootTimeout
	}
	clients := &drill.Clients{Server: k.Server, TLS: conf}
	switch err := clients.Begin(ctx, lasts+2*within+time.Minute); {
	case errors.Is(err, drill.ErrUnderWay):
		return nil, exitcode.Errorf(exitcode.Refused, "no drill: %w", err)
	case err != nil:
		return nil, fmt.Errorf("start the clients: %w", err)
	}
	fmt.Fprintf(d.Progress, "clients use %s\n", k.Server)
	r := &drill.Report{
		Cluster: before.Cluster, Drill: f.Name, What: f.What, Master: on, By: d.By, Reason: d.Reason, MaxGap: d.MaxGap.Seconds(),
	}
	caused := false
	err = drill.Run{
		Work: clients.Run, Lasts: lasts, Within: within,
		Check: func(ctx context.Context) error {
			if _, err := drill.Judge(d.report(ctx), f, on, d.here); err != nil && ctx.Err() == nil {
				return d.refuse(err)
			}
			return nil
		},
		Harm: func(ctx context.Context) error {
			err := d.order(ctx, requests, r, lasts)
			caused = err == nil
			if caused {
				fmt.Fprintf(d.Progress, "%s: %s. This will be repaired in %v\n", on, f.What, lasts)
			}
			return err
		},
		Heal: func(ctx context.Context) error {
			err := d.heal(ctx, requests, within)
			if err == nil && caused {
				fmt.Fprintf(d.Progress, "%s: repaired; the cluster may need a moment to be healthy again\n", on)
			}
			return err
		},
		Well: func(ctx context.Context) bool {
			now := d.report(ctx)
			return now.ControlPlaneHealthy() && !now.Failover.IsSilent(strings.ToLower(on))
		},
	}.Do(ctx, r)
	if !r.Harmed.IsZero() {
		d.conclude(ctx, r, clients, err)
	}
	if cerr := clients.End(ctx); cerr != nil {
		fmt.Fprintf(d.Progress, "the clients' namespace was not deleted: %v\n", cerr)
	}
	if r.Harmed.IsZero() {
		return nil, err
	}
	return r, err
}

// conclude completes and keeps the report of a drill that has ended with this error, even if ctx has ended: then
// it matters most whether something is lost.
func (d session) conclude(ctx context.Context, r *drill.Report, clients *drill.Clients, failed error) {
	if failed != nil {
		r.Error = strings.ReplaceAll(failed.Error(), "\n", "; ")
	}
	if ctx.Err() != nil {
		fmt.Fprintln(d.Progress, "interrupted; checking that no write is lost")
	}
	ctx = context.WithoutCancel(ctx)
	judging, cancel := context.WithTimeout(ctx, judgeTimeout)
	defer cancel()
	r.Writes = clients.Judge(judging)
	told, err := d.Cluster.Events(r.Harmed.Add(-time.Second), "").Next(ctx)
	if err != nil {
		fmt.Fprintf(d.Progress, "the report lacks the masters' events: %v\n", err)
	}
	r.Events = told.Events
	r.Measure()
	r.Judge()
	if err := drill.AppendToLedger(ledger(d.Cluster.Layout), *r); err != nil {
		fmt.Fprintf(d.Progress, "hactl drill report will not show this one: %v\n", err)
	}
}

func (d session) order(ctx context.Context, requests map[string]drill.Request, r *drill.Report, lasts time.Duration) error {
	for name, o := range requests {
		o.Seconds, o.By, o.Reason = (lasts + margin).Seconds(), r.By, r.Reason
		if err := d.ask(ctx, name, http.MethodPost, o); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// heal retries until it succeeds: an agent that was killed is back soon.
func (d session) heal(ctx context.Context, requests map[string]drill.Request, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var errs []error
	for name := range requests {
		err := d.ask(ctx, name, http.MethodDelete, nil)
		for err != nil && sleep.For(ctx, time.Second) {
			err = d.ask(ctx, name, http.MethodDelete, nil)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s could not be repaired from here, and will repair itself: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

func (d session) ask(ctx context.Context, name, method string, in any) error {
	ctx, cancel := context.WithTimeout(ctx, 90*time.Second) // a unit may take a long time to stop
	defer cancel()
	m, _ := d.Cluster.Config.MasterByName(name)
	client, err := api.ClientOf(d.Cluster.Layout, d.Cluster.Config, m)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ask(ctx, method, drill.Path, in)
}
