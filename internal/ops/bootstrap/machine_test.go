package bootstrap

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/hosttest"
)

type machine struct{ *hosttest.Machine }

func newMachines(t *testing.T, n int) (all []*machine) {
	for _, m := range hosttest.NewMachines(t, n) {
		all = append(all, &machine{m})
	}
	return all
}

const m1, m2, m3 = "m1", "m2", "m3"

var errCut = errors.New("cut")

// run runs a command until it writes this journal entry; empty: to the end.
func (m *machine) run(ctx context.Context, req membership.Request, until string) (*converge.Result, error) {
	return m.runWith(ctx, converge.Config{}, req, until)
}

func (m *machine) runWith(ctx context.Context, cfg converge.Config, req membership.Request, until string) (result *converge.Result, err error) {
	err = hosttest.Interrupt(until, func(hook func(step, state string)) (err error) {
		cfg.Journaled = hook
		result, err = RunWith(ctx, m.config(cfg), req, converge.Wanted{})
		return err
	})
	return result, err
}

// config completes cfg with this machine.
func (m *machine) config(cfg converge.Config) converge.Config {
	bin := m.Cluster.Kubernetes.BinDir
	cfg.Layout, cfg.Name, cfg.Hactl, cfg.Podmaster = m.Layout, m.Name, filepath.Join(bin, "hactl"), filepath.Join(bin, "podmaster")
	cfg.Host, cfg.Progress = m, m.T.Output()
	cfg.Report = func(context.Context, *config.Cluster) (*status.Report, error) { return nil, errCut }
	return cfg
}
