package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	etcdversion "go.etcd.io/etcd/api/v3/version"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/plan"
	"github.com/hactl/hactl/internal/ops/upgrade/rollout"
	"github.com/hactl/hactl/internal/units/systemd"
)

// applyHactl upgrades all masters to the hactl that runs this command, and returns when they have it.
func (t upgradeTool) applyHactl(ctx context.Context, c *cli.Context, window upgrade.Window) error {
	p, pkg, err := t.planHactl(ctx, c)
	if err != nil {
		return err
	}
	if err := errors.Join(p.Table(t.env.stderr), p.Err()); err != nil || c.Bool("dry-run") || len(p.Steps) == 0 {
		return err
	}
	if c.String("root") != "" {
		return exitcode.Errorf(exitcode.Usage, rootNeedsDryRun).WithHint("hactl dev up, with the new program")
	}
	self, err := hactlProgram()
	if err != nil {
		return err
	}
	shelf, r := t.shelf(), paced(*p.Record, c, window)
	if err := shelf.Keep(ctx, r.To, map[string]string{"hactl": self, "podmaster": filepath.Join(filepath.Dir(self), "podmaster")}); err != nil {
		return exitcode.Errorf(exitcode.Failed, "store the programs for the other masters: %w", err).WithHint("put podmaster of the same release beside hactl")
	}
	if r.Sums, err = shelf.Sums(r.To); err != nil {
		return err
	}
	if r.Packages, err = pkg.keep(shelf, r.To); err != nil {
		return err
	}
	if err := t.write(ctx, r); err != nil {
		return err
	}
	return t.follow(ctx, c.Duration("timeout"))
}

// shelf is where this master stores hactl's programs: beside Kubernetes', where programs may be
// executed.
func (t upgradeTool) shelf() rollout.Shelf { return rollout.ShelfIn(t.cluster.Kubernetes.BinDir) }

// planHactl checks the upgrade of all masters to this program, and finds the package from which the
// program was installed.
func (t upgradeTool) planHactl(ctx context.Context, c *cli.Context) (*plan.Plan, ownPackage, error) {
	pkg, err := findPackage(ctx, c.String("package"))
	if err != nil {
		return nil, pkg, err
	}
	ignore := c.StringSlice("ignore")
	if err := plan.CheckIgnoreHactl(ignore); err != nil {
		return nil, pkg, exitcode.Errorf(exitcode.Usage, "--ignore: %w", err).WithHint("hactl upgrade plan --help")
	}
	report, err := api.ClusterReport(ctx, t.cluster, t.layout)
	if err != nil {
		return nil, pkg, err
	}
	f := plan.Facts{Cluster: t.cluster, Time: time.Now(), Report: report}
	f.Hactl = plan.Hactl{To: version.Build().ID(), Runs: map[string]string{}, EtcdTo: etcdversion.Version, Package: pkg.withheld()}
	for _, m := range t.cluster.Masters {
		runs, err := t.hactlOf(ctx, m)
		f.Servers = append(f.Servers, plan.Server{Master: m.Name, AgentErr: err})
		if err == nil {
			f.Hactl.Runs[m.Name] = runs
		}
	}
	for _, endpoint := range t.Client.Endpoints() {
		asked, cancel := context.WithTimeout(ctx, 5*time.Second)
		if s, err := t.Client.Status(asked, endpoint); err == nil { // otherwise the status says what is wrong
			f.Hactl.Etcd = append(f.Hactl.Etcd, s.Version)
		}
		cancel()
	}
	return plan.NewHactl(f, ignore), pkg, ctx.Err()
}

// hactlOf asks a master's agent for its version of hactl.
func (t upgradeTool) hactlOf(ctx context.Context, m config.Master) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	answer, err := api.Opener(t.layout, t.cluster, m)(ctx, rollout.PathHactl)
	var refused *api.Error
	if errors.As(err, &refused) && refused.Code == http.StatusNotFound {
		return "", errors.New("it is an older release, which cannot upgrade itself")
	}
	if err != nil {
		return "", err
	}
	defer answer.Close()
	var own rollout.HactlInfo
	err = json.NewDecoder(io.LimitReader(answer, 1<<16)).Decode(&own)
	return own.Version, err
}

// hactlWork is how this master upgrades hactl.
func (w upgradeWorker) hactlWork(others map[string]func(context.Context, string) (io.ReadCloser, error)) (rollout.Work, error) {
	agent, err := w.running(context.Background(), master.Agent)
	if err != nil {
		return nil, err
	}
	path, err := os.Readlink(agent)
	if err != nil {
		return nil, fmt.Errorf("find the programs that this master runs: %w", err)
	}
	shelf := w.shelf()
	shelf.Others = others
	in := filepath.Dir(strings.TrimSuffix(path, " (deleted)"))
	return rollout.Hactl{
		Shelf: shelf, In: in, Manager: rollout.ManagerOf(context.Background(), filepath.Join(in, "hactl")), Say: w.say,
		Running: func(ctx context.Context) (map[string]string, error) {
			hactl, err := w.running(ctx, master.Agent)
			if err != nil || w.spare { // a spare runs no podmaster yet
				return map[string]string{"hactl": hactl, "podmaster": filepath.Join(in, "podmaster")}, err
			}
			podmaster, err := w.running(ctx, master.Podmaster+w.cluster.Singletons[0].Name)
			return map[string]string{"hactl": hactl, "podmaster": podmaster}, err
		},
		Try: func(ctx context.Context, file string) error { return w.exec(ctx, file, "config", "validate") },
		Bootstrap: func(ctx context.Context, file string) error {
			for err := w.occupied(); err != nil; err = w.occupied() { // that command would refuse to run
				if pauseFor(ctx, time.Second) != nil {
					return err
				}
			}
			if !w.spare {
				if err := bootstrap.CheckMaster(w.layout, w.cluster); err != nil {
					return err
				}
			}
			return w.exec(ctx, file, "bootstrap", "--name", w.self.Name, "--allow-even", "--ignore-preflight", "all")
		},
		Prove: func(ctx context.Context, version string) error {
			for {
				is, err := w.hactlOf(ctx, w.self)
				if err == nil && is == version {
					return nil
				}
				if pauseFor(ctx, time.Second) != nil {
					return errors.Join(fmt.Errorf("its agent reports version %s, not %s", dash(is), version), err)
				}
			}
		},
	}, nil
}

// running is the program of a unit's process, even if its file has been replaced.
func (w upgradeWorker) running(ctx context.Context, unit string) (string, error) {
	s, err := w.units.State(ctx, systemd.FileName(unit))
	if err == nil && s.MainPID == 0 {
		err = fmt.Errorf("%s is not running", unit)
	}
	return fmt.Sprintf("/proc/%d/exe", s.MainPID), err
}

// exec runs a command with another hactl program, and passes its output on to stderr.
func (w upgradeWorker) exec(ctx context.Context, file string, args ...string) error {
	cmd := exec.CommandContext(ctx, file, args...)
	last := &lastLine{w: w.env.stderr}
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
