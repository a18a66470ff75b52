package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/artifacts"
	"github.com/hactl/hactl/internal/units/systemd"
)

// hactlWork upgrades hactl's own binaries. After replacing them, it runs `hactl bootstrap` of
// the new version, as a user would, so that every unit runs that version.
type hactlWork struct {
	Store artifacts.HactlStore
	In    string // directory of the binaries that this master's units run
	// Running returns the files of the running binaries, which may have been replaced since, by name.
	Running func(context.Context) (map[string]string, error)
	// Try returns an error if the hactl in file rejects this master's configuration.
	Try func(ctx context.Context, file string) error
	// Bootstrap runs the hactl in file to bring this master's units up to date.
	Bootstrap func(ctx context.Context, file string) error
	// Verify returns an error unless the agent responds and has that version.
	Verify func(ctx context.Context, version string) error
	// Manager has installed the binaries in In; nil: they are not from a package.
	Manager *artifacts.PackageManager
	Say     func(format string, args ...any)
}

func (m *host) hactl(ctx context.Context) (work, error) {
	agent, err := m.executable(ctx, master.Agent)
	if err != nil {
		return nil, err
	}
	path, err := os.Readlink(agent)
	if err != nil {
		return nil, fmt.Errorf("find the binaries that this master runs: %w", err)
	}
	store := artifacts.HactlStoreIn(m.cluster.Kubernetes.BinDir)
	store.Others = m.peers
	in := filepath.Dir(strings.TrimSuffix(path, " (deleted)"))
	return hactlWork{
		Store: store, In: in, Manager: artifacts.PackageManagerOf(ctx, filepath.Join(in, "hactl")),
		Running: func(ctx context.Context) (map[string]string, error) { return m.running(ctx, in) },
		Try:     func(ctx context.Context, file string) error { return m.exec(ctx, file, "config", "validate") },
		Verify: func(ctx context.Context, version string) error {
			return m.awaitAgent(ctx, unitwatch.New(m.units, m.say), version)
		},
		Bootstrap: m.bootstrap, Say: m.say,
	}, nil
}

// Gather implements work.
func (h hactlWork) Gather(ctx context.Context, r upgrade.Record) error {
	if !h.Store.Has(r.From, nil) {
		if err := h.keep(ctx, r.From); err != nil {
			if h.Begun(r, upgrade.Programs) { // after a restore onto new disks, no master has more than what it runs
				return h.keep(ctx, r.To)
			}
			return fmt.Errorf("keep hactl %s: %w", r.From, err)
		}
	}
	if !h.Store.Has(r.To, r.Sums) {
		if err := h.Store.Fetch(ctx, r.To, r.Sums); err != nil {
			return fmt.Errorf("get hactl %s: %w", r.To, err)
		}
	}
	if h.Manager != nil && r.Packages[h.Manager.Package()] != "" {
		name := h.Manager.Package()
		if err := h.Store.FetchPackage(ctx, r.To, name, r.Packages[name]); err != nil {
			return err
		}
	}
	if err := h.Try(ctx, filepath.Join(h.Store.Path(r.To), "hactl")); err != nil {
		return err
	}
	return h.Store.Forget(r.From, r.To)
}

// keep stores the running binaries or, if they have another version, another master's.
func (h hactlWork) keep(ctx context.Context, version string) error {
	files, err := h.Running(ctx)
	if err == nil {
		err = h.Store.Keep(ctx, version, files)
	}
	if err != nil {
		if ferr := h.Store.Fetch(ctx, version, nil); ferr != nil {
			return fmt.Errorf("%w; %w", err, ferr)
		}
	}
	return nil
}

// Begun implements work. New binaries from a package do not count while the old ones still run.
func (h hactlWork) Begun(r upgrade.Record, _ upgrade.Part) bool {
	files, err := h.Running(context.Background())
	if err != nil {
		return false
	}
	is, err := artifacts.HactlVersion(context.Background(), files["hactl"])
	return err == nil && is == r.To
}

// Change implements work. If the package manager fails, Change replaces the binaries itself, so
// they have the right version in any case.
func (h hactlWork) Change(ctx context.Context, _ upgrade.Record, _ upgrade.Part, version string) error {
	if h.Manager != nil {
		err := h.Manager.Install(ctx, filepath.Join(h.Store.Path(version), h.Manager.Package()))
		if err != nil {
			h.Say("the package of hactl %s was not installed, so only its binaries are replaced: %v", version, err)
		}
	}
	if err := h.Store.Use(version, h.In); err != nil {
		return err
	}
	if err := h.Bootstrap(ctx, filepath.Join(h.In, "hactl")); err != nil {
		return err
	}
	return h.Verify(ctx, version)
}

// bootstrap runs `hactl bootstrap` with the binary in file, once no other command changes this machine.
func (m *host) bootstrap(ctx context.Context, file string) error {
	if err := (steps.Wait{Every: time.Second}).Retry(ctx, func(context.Context) error { return m.checkNotLocked() }); err != nil {
		return err
	}
	if !m.spare {
		if err := local.CheckMaster(m.Layout, m.cluster); err != nil {
			return err
		}
	}
	return m.exec(ctx, file, "bootstrap", "--name", m.self.Name, "--allow-even", "--ignore-preflight", "all")
}

// awaitAgent waits until this master's agent reports the version, or watch gives up on it.
func (m *host) awaitAgent(ctx context.Context, watch *unitwatch.Watcher, version string) error {
	return steps.Wait{Every: time.Second, Passing: unitwatch.Passing}.Retry(ctx, func(ctx context.Context) error {
		is, err := artifacts.AgentVersion(ctx, m.Layout, m.cluster, m.self)
		if err == nil && is == version {
			return nil
		}
		if err := watch.Check(ctx, master.Agent); err != nil {
			return err
		}
		return errors.Join(fmt.Errorf("its agent reports version %s, not %s", cmp.Or(plain.Text(is), "-"), version), err)
	})
}

// running returns the files of the running binaries, by name. Where no podmaster runs, that is the file in dir.
func (m *host) running(ctx context.Context, dir string) (map[string]string, error) {
	hactl, err := m.executable(ctx, master.Agent)
	podmaster := filepath.Join(dir, "podmaster")
	if unit := m.podmasterUnit(); err == nil && unit != "" {
		podmaster, err = m.executable(ctx, unit)
	}
	return map[string]string{"hactl": hactl, "podmaster": podmaster}, err
}

// podmasterUnit returns a unit that runs podmaster on this master, or "".
func (m *host) podmasterUnit() string {
	if m.spare || len(m.cluster.Singletons) == 0 {
		return ""
	}
	return master.Podmaster + m.cluster.Singletons[0].Name
}

// executable returns the binary of a unit's process, even if its file has been replaced.
func (m *host) executable(ctx context.Context, unit string) (string, error) {
	s, err := m.units.State(ctx, systemd.FileName(unit))
	if err == nil && s.MainPID == 0 {
		err = fmt.Errorf("%s is not running", unit)
	}
	return fmt.Sprintf("/proc/%d/exe", s.MainPID), err
}

// exec runs a command of another hactl binary, and passes its output on. The exit code decides; the
// last line is only quoted, for the upgrade's record.
func (m *host) exec(ctx context.Context, file string, args ...string) error {
	cmd := exec.CommandContext(ctx, file, args...)
	cmd.Env = append(os.Environ(), upgradeVariable+"=1")
	last := &lastLine{w: m.Progress}
	cmd.Stdout, cmd.Stderr = last, last
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", file, args[0], err, last.text)
	}
	return nil
}

// lastLine passes on what is written, and remembers the last line that is not empty.
type lastLine struct {
	w    io.Writer
	text string
}

func (l *lastLine) Write(p []byte) (int, error) {
	for line := range strings.Lines(string(p)) {
		if text := strings.TrimSpace(line); text != "" {
			l.text = text
		}
	}
	return l.w.Write(p)
}
