package bootstrap

import (
	"context"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// refuseInMaintenance refuses to start units that this master's agent would stop again. It only asks the cluster
// if the agent runs and the API server does not.
func (r *run) refuseInMaintenance(ctx context.Context) error {
	is := func(unit, active string) bool {
		s, err := r.cfg.Host.State(ctx, unit)
		return err == nil && s.Active == active
	}
	if r.cfg.Restore != nil || !is(systemd.FileName(master.Agent), units.Active) || !is(apiServerUnit, units.Inactive) {
		return nil
	}
	if report, err := r.cfg.Report(ctx, r.cluster); err == nil && report.Withdrawn(r.self.Name) {
		return exitcode.Errorf(exitcode.Refused, "%s is in maintenance", r.self.Name).
			WithHint("hactl maintenance end %s; then run the same command again", r.self.Name)
	}
	return nil
}

// refuseBesideMaintenance refuses to remove a member while another one may go down at any time.
func (r *leaving) refuseBesideMaintenance(ctx context.Context) error {
	client, err := r.etcdClient()
	if err != nil {
		return err
	}
	defer client.Close()
	all, err := downtime.Read(ctx, client)
	if name := all.Master(); name != "" {
		return exitcode.Errorf(exitcode.Refused, "%s is in maintenance", name).WithHint("hactl maintenance end %s; then run the same command again", name)
	}
	return err
}
