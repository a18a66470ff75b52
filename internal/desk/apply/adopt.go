package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
)

// adopt runs a step of hactl adopt.
func (r *run) adopt(ctx context.Context, m machine, t plan.Task) error {
	args := map[plan.Action][]string{
		plan.AdoptCheck:  {"apply", "-f", stagedConfig, "--dry-run"},
		plan.AdoptApply:  {"apply", "-f", stagedConfig},
		plan.AdoptUndo:   {"undo"},
		plan.AdoptCommit: {"commit"},
	}[t.Action]
	if t.Config != nil {
		if err := m.putConfig(ctx, stagedConfig, t.Config); err != nil {
			return err
		}
	}
	return m.finish(ctx, slices.Concat([]string{"adopt"}, args, []string{"--yes"}, r.Flags.Adopt)...)
}

// planAdoption puts the file that describes kubeadm's cluster into the result.
func (r *run) planAdoption(ctx context.Context, m machine) error {
	var p struct {
		Config      string
		Differences []string
		Refusals    []struct{ Problem, Fix string }
	}
	out, err := m.hactl(ctx, "", "adopt", "plan", "-o", "json")
	if unread := json.Unmarshal(out, &p); unread != nil {
		return cmp.Or(err, unread)
	}
	var refusals []error
	for _, no := range p.Refusals {
		refusals = append(refusals, exitcode.Errorf(exitcode.Refused, "%s", plain.Text(no.Problem)).WithHint("%s", plain.Text(no.Fix)))
	}
	if len(refusals) > 0 {
		return errors.Join(refusals...)
	}
	planned, err := config.Parse("the plan", []byte(p.Config))
	if err != nil {
		return err
	}
	text, err := config.BriefWithVersion(withLogins(planned, r.Cluster))
	for _, d := range p.Differences {
		r.result.Notes = append(r.result.Notes, plain.Text(d))
	}
	r.result.Config = string(text)
	return err
}

// withLogins gives a planned cluster the name and the ssh settings of the user's file.
func withLogins(planned, file *config.Cluster) *config.Cluster {
	planned.Name, planned.SSH = file.Name, file.SSH
	for i, m := range planned.Masters {
		if j := slices.IndexFunc(file.Masters, func(own config.Master) bool { return own.Address == m.Address }); j >= 0 {
			planned.Masters[i].SSH = file.Masters[j].SSH
		}
	}
	return planned
}
