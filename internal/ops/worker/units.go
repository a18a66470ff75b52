package worker

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/lb/pods"
	"github.com/hactl/hactl/internal/units"
	volumenode "github.com/hactl/hactl/internal/volumes/node"
)

// podsName is the unit that leads pods through the node's balancer, and filters VXLAN (package lb/pods).
const (
	podsName = "hactl-pods"
	podsUnit = podsName + ".service"
)

func wantsPodsUnit(s *joining.Settings) bool {
	if s == nil {
		return false
	}
	return s.Service.IsValid() || s.FilterVXLAN
}

// servePods starts that unit if the cluster wants it, and else removes it. Its rules end with it.
func (r *run) servePods(ctx context.Context) error {
	if !wantsPodsUnit(r.settings) {
		return r.removeUnit(ctx, podsUnit)
	}
	service := "none"
	if r.settings.Service.IsValid() {
		service = r.settings.Service.String()
	}
	exec := []string{r.cfg.Hactl, "lb", "pods", "--service", service, "--balancer", r.endpoint()}
	if r.settings.FilterVXLAN {
		if err := r.keepSenders(); err != nil {
			return err
		}
		exec = append(exec, "--filter-vxlan")
	}
	for _, p := range r.settings.Pods {
		exec = append(exec, "--from", p.String())
	}
	return r.keepUnit(ctx, units.Unit{
		Name: podsName, Description: "hactl: the pods' way to the API of cluster " + r.cluster.Name,
		Exec:   append(exec, r.cfg.Layout.RootArgs()...),
		Notify: true, WatchdogSec: 10 * time.Second, StopTimeout: 10 * time.Second,
	})
}

// keepSenders writes the file without which VXLAN stays open. If the masters have not published it yet, a node that
// may have traffic waits for Fetch, and a new one begins with an empty list.
func (r *run) keepSenders() error {
	senders := r.data[joining.KeySenders]
	if senders == "" && r.wasNode {
		return nil
	}
	_, err := keepSettings(r.cfg.Layout.VXLANSendersFile(), cmp.Or(senders, "[]"), false)
	return err
}

// podsFault returns why that unit does not work on the node with the record r; empty if it does, or is not wanted.
func podsFault(ctx context.Context, r Record, all Units) string {
	if !wantsPodsUnit(r.Settings) {
		return ""
	}
	ctx, cancel := pressure.WithTimeout(ctx, statusTimeout)
	defer cancel()
	state, err := all.State(ctx, podsUnit)
	switch why, failed := pods.Failure(state.Status); {
	case err != nil:
		return fmt.Sprintf("%s: %v", podsUnit, err)
	case state.Active != units.Active:
		return podsUnit + " is " + state.Active
	case failed:
		return podsUnit + ": " + why
	}
	return ""
}

const volumesUnit = volumenode.Unit

// keepVolumeAgent starts that unit if the cluster wants it, and else removes it.
func (r *run) keepVolumeAgent(ctx context.Context) error {
	if r.settings == nil || !r.settings.VolumeAgent {
		return r.removeUnit(ctx, volumesUnit)
	}
	files := map[string][]byte{volumesUnit: volumenode.UnitFile(r.cfg.Hactl, r.record.Node, version.String())}
	return r.keepFiles(ctx, volumesUnit, files, func() error { return r.cfg.Host.Restart(ctx, volumesUnit, false) })
}

// keepUnit installs and starts a unit, or restarts it if it is out of date.
func (r *run) keepUnit(ctx context.Context, u units.Unit) error {
	files, err := r.cfg.Host.Render(ctx, units.Plan{Layout: r.cfg.Layout, Services: []units.Service{{Fingerprint: version.String(), Unit: u}}})
	if err != nil {
		return err
	}
	name := u.Name + ".service"
	return r.keepFiles(ctx, name, units.ByName(files), func() error { return r.cfg.Host.Restart(ctx, name, false) })
}

// keepFiles is keepUnit for a unit that is already rendered, and that has its own way to restart.
func (r *run) keepFiles(ctx context.Context, name string, files map[string][]byte, restart func() error) error {
	host := r.cfg.Host
	outdated, err := host.Outdated(files)
	if err != nil {
		return err
	}
	if err := r.installEnabled(ctx, files, name); err != nil {
		return err
	}
	if len(outdated) > 0 {
		return restart()
	}
	return host.Start(ctx, name)
}

// enablingHost is a units.Host that installs and enables units in one step. That saves systemd a reload.
type enablingHost interface {
	InstallEnabled(ctx context.Context, files map[string][]byte, enable ...string) error
}

// installEnabled installs the files, and enables the named units.
func (r *run) installEnabled(ctx context.Context, files map[string][]byte, enable ...string) error {
	if host, ok := r.cfg.Host.(enablingHost); ok {
		return host.InstallEnabled(ctx, files, enable...)
	}
	if err := r.cfg.Host.Install(ctx, files); err != nil {
		return err
	}
	return r.cfg.Host.Enable(ctx, enable...)
}

func (r *run) removeUnit(ctx context.Context, name string) error {
	if text, err := r.cfg.Host.Installed(name); err != nil || len(text) == 0 {
		return err
	}
	if err := units.StopInstalled(ctx, r.cfg.Host, name); err != nil {
		return err
	}
	return r.cfg.Host.Remove(ctx, name)
}
