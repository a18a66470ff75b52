package rollout

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/artifacts"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units/systemd"
)

// kubernetesWork upgrades Kubernetes' binaries. Its effects on the machine are functions, which tests
// replace.
type kubernetesWork struct {
	Dir string // with the binaries in use: kubernetes.binDir

	// Fetch puts the binaries of a version into the directory where Dir keeps them. sums are
	// their SHA-256, by name; nil: unknown.
	Fetch func(ctx context.Context, version string, sums map[string]string) error
	// Ask returns an error if the binaries in dir, of that version, reject this master's flags while they
	// emulate another; empty: none.
	Ask func(ctx context.Context, version, emulates, dir string) error
	// SetVersion writes the version into the configuration.
	SetVersion func(version string) error
	// RestartAgent returns when the agent runs with the present configuration.
	RestartAgent func(context.Context)
	// Emulation and SetEmulation read and write what the units are rendered to emulate.
	Emulation    func() config.Emulation
	SetEmulation func(config.Emulation) error
	// Prepare makes sure that the part's binaries get their present flags whenever they start next.
	Prepare func(context.Context, upgrade.Record, upgrade.Part) error
	// Restart restarts the units that run the part's binaries, and returns when they serve.
	Restart func(context.Context, upgrade.Record, upgrade.Part) error
	// Verify returns an error if the part does not work.
	Verify func(context.Context, upgrade.Record, upgrade.Part) error
}

func (m *host) kubernetes() work {
	store := artifacts.NewKubeStore(m.cluster.Kubernetes.BinDir, m.peers, m.Progress)
	return kubernetesWork{
		Dir: store.Dir, Fetch: store.Gather, Ask: m.checkFlags, SetVersion: m.setVersion, Prepare: m.prepare, Restart: m.restart, Verify: m.verify,
		RestartAgent: m.restartAgent,
		Emulation:    func() config.Emulation { return config.ReadEmulation(m.Layout) },
		SetEmulation: func(e config.Emulation) error { return config.RecordEmulation(m.Layout, e) },
	}
}

// Gather implements work. It also deletes binaries that are older than both versions, and the emulated one.
func (k kubernetesWork) Gather(ctx context.Context, r upgrade.Record) error {
	if err := k.Fetch(ctx, r.From, nil); err != nil {
		return fmt.Errorf("keep the binaries of %s: %w", r.From, err)
	}
	if err := k.Fetch(ctx, r.To, r.Sums); err != nil {
		return fmt.Errorf("get the binaries of %s: %w", r.To, err)
	}
	_, emulates := r.Setup(r.To)
	if err := k.Ask(ctx, r.To, emulates, binaries.Kept(k.Dir, r.To)); err != nil {
		return err
	}
	oldest := r.From
	if r.Down() {
		oldest = r.To
	}
	if r.Emulates != "" && semver.Compare(r.Emulates, oldest) < 0 {
		oldest = r.Emulates
	}
	return binaries.Forget(k.Dir, oldest)
}

// Begun implements work.
func (k kubernetesWork) Begun(r upgrade.Record, part upgrade.Part) bool {
	if r.Kind() == upgrade.KindFinalization {
		e := k.Emulation()
		return *ofPart(&e, part) == ""
	}
	return binaries.Uses(k.Dir, r.To, namesOf(part)...)
}

// Change implements work.
func (k kubernetesWork) Change(ctx context.Context, r upgrade.Record, part upgrade.Part, version string) error {
	version, emulates := r.Setup(version)
	if r.Kind() != upgrade.KindFinalization {
		if err := k.switchTo(ctx, r, part, version, emulates); err != nil {
			return err
		}
	}
	if err := k.emulate(part, emulates); err != nil {
		return err
	}
	if part == r.Last() && r.Kind() != upgrade.KindFinalization { // by itself it would do so later, maybe under the user's next command
		k.RestartAgent(ctx)
	}
	if err := k.Restart(ctx, r, part); err != nil {
		return err
	}
	return k.Verify(ctx, r, part)
}

// switchTo replaces a part's binaries. A crash, a reboot or a failover may start them at any moment, so
// an emulation begins with the old ones, which can emulate their own version.
func (k kubernetesWork) switchTo(ctx context.Context, r upgrade.Record, part upgrade.Part, version, emulates string) error {
	if emulates != "" && !binaries.Uses(k.Dir, version, namesOf(part)...) {
		if err := k.emulate(part, emulates); err != nil {
			return err
		}
		if err := k.Prepare(ctx, r, part); err != nil {
			return err
		}
	}
	// The configuration names the version that all of a master's binaries have, so it
	// changes with the last part.
	if err := binaries.Use(k.Dir, version, namesOf(part)...); err != nil || part != r.Last() {
		return err
	}
	return k.SetVersion(version)
}

func (k kubernetesWork) emulate(part upgrade.Part, version string) error {
	e := k.Emulation()
	*ofPart(&e, part) = version
	return k.SetEmulation(e)
}

func ofPart(e *config.Emulation, part upgrade.Part) *string {
	if part == upgrade.APIServer {
		return &e.APIServer
	}
	return &e.Controllers
}

func namesOf(part upgrade.Part) []string {
	if part == upgrade.APIServer {
		return []string{"kube-apiserver"}
	}
	return []string{config.KubeControllerManager, config.KubeScheduler, "kubectl"}
}

// checkFlags tries this master's flags with the binaries in dir.
func (m *host) checkFlags(ctx context.Context, version, emulates, dir string) error {
	future := *m.cluster
	future.Kubernetes.Version, future.Kubernetes.BinDir, future.Kubernetes.Emulation = version, dir, config.Emulating(emulates)
	refusals, err := kube.Ask(ctx, &future, m.self.Name)
	errs := []error{err}
	for _, r := range refusals {
		errs = append(errs, fmt.Errorf("%s %s does not start with this configuration: %s", r.Program, version, r.Why))
	}
	return errors.Join(errs...)
}

func (m *host) setVersion(version string) error {
	m.Journaled("version", steps.Begun)
	defer m.Journaled("version", steps.Done)
	// A file that names no version stays so if this is its default. The agent then notices the record.
	return errors.Join(config.SetKubernetesVersion(m.Layout, version), config.RecordKubernetesVersion(m.Layout, version))
}

// restartAgent only reports a failure: Kubernetes works without the agent, and systemd keeps trying.
func (m *host) restartAgent(ctx context.Context) {
	if err := converge.Relaunch(ctx, m.units, master.Agent); err != nil {
		m.say("%s: the agent has not restarted: %v", m.self.Name, err)
	}
}

// prepare rewrites the API server's unit. A podmaster has its program's flags in memory, and must be restarted.
func (m *host) prepare(ctx context.Context, r upgrade.Record, part upgrade.Part) error {
	if part == upgrade.Controllers || m.spare {
		return m.restart(ctx, r, part)
	}
	return converge.Run(ctx, m.machine(nil), converge.Rendered(m.unitsOf(part)...))
}

// restart restarts the units of a part, and waits until this master serves, unless it is broken already.
// Only the API server needs the cluster's restart lock.
func (m *host) restart(ctx context.Context, r upgrade.Record, part upgrade.Part) error {
	journaled := func(step, state string) { m.Journaled(string(part)+"/"+step, state) }
	journaled("restart", steps.Begun)
	if m.spare {
		return nil
	}
	report, err := api.ClusterReport(ctx, m.cluster, m.Layout)
	if err != nil {
		return err
	}
	units := m.unitsOf(part)
	if part == upgrade.Controllers && slices.Contains(r.Broken(Down(report)), m.self.Name) {
		if err := converge.Run(ctx, m.machine(nil), converge.Rendered(units...)); err != nil {
			return err
		}
		return converge.Relaunch(ctx, m.units, units...) // this master serves again only after the next part
	}
	return converge.Run(ctx, m.machine(journaled), converge.Restarted(units...))
}

func (m *host) machine(journaled func(step, state string)) converge.Config {
	return converge.Config{
		Hactl: m.Hactl, Podmaster: filepath.Join(filepath.Dir(m.Hactl), "podmaster"),
		Layout: m.Layout, Name: m.self.Name, AllowEven: true, Host: m.units,
		Report: func(ctx context.Context, cluster *config.Cluster) (*status.Report, error) {
			return api.ClusterReport(ctx, cluster, m.Layout)
		},
		Journaled: journaled, Progress: m.Progress, Logger: logging.Discard(),
	}
}

func (m *host) unitsOf(part upgrade.Part) (units []string) {
	if part == upgrade.APIServer {
		return []string{systemd.FileName(master.APIServer)}
	}
	for _, name := range []string{config.KubeControllerManager, config.KubeScheduler} {
		if slices.ContainsFunc(m.cluster.Singletons, func(s config.Singleton) bool { return s.Name == name }) {
			units = append(units, systemd.FileName(master.Podmaster+name))
		}
	}
	return units
}

// verify returns an error if a part does not work. An API server is asked directly; the controllers are
// observed through this master's balancer.
func (m *host) verify(ctx context.Context, r upgrade.Record, part upgrade.Part) error {
	if m.spare {
		return nil
	}
	server := ""
	if part == upgrade.APIServer {
		server = "https://" + m.cluster.APIServerAddress(m.self)
	}
	client, err := kube.APIAt(m.Layout.Kubeconfig("admin"), server)
	if err != nil {
		return err
	}
	defer client.Close()
	if part == upgrade.APIServer {
		return verifyWrite(ctx, client, m.self.Name)
	}
	report, err := api.ClusterReport(ctx, m.cluster, m.Layout)
	if err != nil {
		return err
	}
	if r.Kind().IsRollback() && NoAPIServerReady(report) { // the API servers are rolled back next
		return nil
	}
	return verifyScheduling(ctx, client, m.self.Name)
}
