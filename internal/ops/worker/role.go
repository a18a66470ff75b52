package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/jointoken"
	"github.com/hactl/hactl/internal/ops/journal"
)

// useOwnMaster lets a master that becomes a node use its own control-plane endpoint, and issue its own
// token. It does nothing on other machines.
func (cfg *Config) useOwnMaster(ctx context.Context) error {
	self, cluster, err := ownMaster(cfg.Layout)
	if err != nil || cluster == nil {
		return err
	}
	cfg.master = &asMaster{cluster, self}
	if cfg.Ticket != nil || cfg.DryRun {
		return nil
	}
	return cfg.issueTicket(ctx)
}

func (cfg *Config) issueTicket(ctx context.Context) error {
	m := cfg.master
	t, err := jointoken.NewTicket(ctx, cfg.Layout, m.cluster, time.Now().Add(time.Hour), "master "+m.self.Name+" became a node")
	if err == nil {
		cfg.Ticket = &t
		cfg.ownToken, _, _ = strings.Cut(t.Token, ".")
	}
	return err
}

// ownMaster returns the master that this machine is; a nil cluster means that it is none. It
// returns an error if that is not certain, since a worker gets a different configuration and
// balancer.
func ownMaster(l layout.Layout) (config.Master, *config.Cluster, error) {
	if journal.ReadSpare(l) != nil {
		return config.Master{}, nil, exitcode.Errorf(exitcode.Refused, "this machine is a spare, ready to become a master").
			WithHint("to make it a worker instead: hactl reset; then run the same command again")
	}
	intent, err := etcddata.ReadIntent(l.State())
	if removed := err == nil && intent.State == etcddata.Removed; removed || errors.Is(err, fs.ErrNotExist) {
		return config.Master{}, nil, nil
	}
	if err != nil {
		return config.Master{}, nil, err
	}
	cluster, err := config.Load(l)
	if err != nil {
		return config.Master{}, nil, fmt.Errorf("this machine is master %s: %w", intent.Member, err)
	}
	self, ok := cluster.MasterByName(intent.Member)
	if !ok {
		return self, nil, exitcode.Errorf(exitcode.Refused, "this machine is master %s, but its configuration has no master with that name", intent.Member).
			WithHint("correct cluster.yaml or, to make this machine a worker instead: hactl leave, then hactl reset; then run the same command again")
	}
	return self, cluster, nil
}

// RefuseAsMaster refuses to turn a worker into a master: the worker's automatic updates would overwrite
// the master's configuration, and leave and reset would treat the machine as a worker.
func RefuseAsMaster(l layout.Layout) error {
	here, err := Here(l)
	if err != nil || here == nil || here.Master {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "this machine is a worker of cluster %s, or was one", here.Cluster).
		WithHint("hactl reset; then run the same command again, and hactl join --worker if it should also run pods")
}

// Here is this machine's record as a worker; nil if it is none.
func Here(l layout.Layout) (*Record, error) {
	r, err := Read(l)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return &r, err
}

// IsOnlyWorker reports whether this machine is a worker and not a master. Any user can tell that by
// the configuration, which the masters have written.
func IsOnlyWorker(l layout.Layout) bool {
	text, err := os.ReadFile(l.ConfigFile())
	if err != nil || !strings.HasPrefix(string(text), joining.Mark) {
		return false
	}
	r, err := Read(l)
	isWorker := err == nil && !r.Master
	return isWorker || errors.Is(err, fs.ErrPermission)
}
