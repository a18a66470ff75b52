package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
)

// upgradeEvery is the pause between two checks whether this master is next.
const upgradeEvery = 2 * time.Second

// upgradeFollower follows the cluster's upgrade, and starts this master's part when it is next. A
// separate process does the work, since it also restarts the agent.
type upgradeFollower struct {
	Name   string
	Read   func(context.Context) (upgrade.Record, error)
	Start  func(context.Context) error // returns when the command has ended
	Logger *slog.Logger

	Kubernetes config.Kubernetes // of this master

	Changes *etcdconn.Changes // about the record; nil: it is read at every check

	mu    sync.Mutex
	known upgrade.Record // the record as it was last read
	err   error          // of the last read
}

func newUpgradeFollower(env part.Env) *upgradeFollower {
	name, store := env.Self.Name, upgrade.Store{Client: env.Etcd.Own()}
	if env.IsSpare {
		store.Client = env.Etcd.Cluster // a spare has no member, but is upgraded, too
	}
	return &upgradeFollower{
		Name: name, Kubernetes: env.Cluster.Kubernetes, Read: store.Peek, Changes: &etcdconn.Changes{Client: store.Client, Prefix: upgrade.Key},
		Start: func(ctx context.Context) error { return startUpgrade(ctx, env.UnderSystemd, env.Layout, name) }, Logger: env.Logger,
	}
}

// upgradeUnit survives this process, which restarts when the configuration changes.
const upgradeUnit = master.Upgrade + ".service"

// startUpgrade runs the command that upgrades the named master in its own unit, unless it is
// already running.
func startUpgrade(ctx context.Context, underSystemd bool, l layout.Layout, name string) error {
	// The command takes no --root, and a restored backup of a real cluster may contain its upgrade.
	if !underSystemd || len(l.RootArgs()) > 0 {
		return errors.New("masters without systemd or with --root are not upgraded: the command would upgrade this machine itself")
	}
	if exec.CommandContext(ctx, "systemctl", "--quiet", "is-active", upgradeUnit).Run() == nil {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, "systemd-run", "--quiet", "--collect", "--wait", "--unit="+upgradeUnit,
		"--description=hactl: this master's part of an upgrade", self, "upgrade", "work", "--name", name).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// Run checks until ctx ends.
func (u *upgradeFollower) Run(ctx context.Context) error {
	return supervise.Every(ctx, upgradeEvery, u.check, func(why string) {
		u.Logger.Warn("this master's part of the upgrade does not continue", "err", why)
	})
}

func (u *upgradeFollower) check(ctx context.Context) error {
	if u.Changes.Due(time.Now()) {
		r, err := u.Read(ctx)
		u.mu.Lock()
		u.known, u.err = r, err
		u.mu.Unlock()
	}
	if errors.Is(u.err, upgrade.ErrNone) {
		return nil
	}
	if u.err != nil {
		u.Changes.ReadAgain()
		return u.err
	}
	if next := upgrade.Decide(u.known, time.Now()); next.Do != upgrade.Work || next.Master != u.Name {
		return nil
	}
	defer u.Changes.ReadAgain() // the command has changed the record
	return u.Start(ctx)
}

// Notices returns a notice about an upgrade that has not ended. Only the upgrade's first master
// does this. Each master reports one that is not finalized.
func (u *upgradeFollower) Notices() []status.WatchNotice {
	now := time.Now()
	u.mu.Lock()
	defer u.mu.Unlock()
	r := u.known
	if emulated := u.Kubernetes.Emulated(); emulated != "" && !r.UnderWay() {
		text := fmt.Sprintf("Kubernetes %s emulates %s: the upgrade can be rolled back until it is finalized, and kubelets must wait", u.Kubernetes.Version, emulated)
		return []status.WatchNotice{{Name: "kubernetes", Code: status.CodeUpgradeNotFinal, Since: r.Ended, Text: text}}
	}
	if u.err != nil || !r.UnderWay() || len(r.Masters) == 0 || r.Masters[0].Name != u.Name {
		return nil
	}
	next := upgrade.Decide(r, now)
	text := fmt.Sprintf("%s becomes %s: %s is upgrading", r.Of(), r.To, next.Master)
	switch next.Do {
	case upgrade.Wait:
		text = fmt.Sprintf("%s becomes %s: %s waits until %s: %s", r.Of(), r.To, next.Master, next.Until.UTC().Format("Mon 15:04 UTC"), next.Why)
	case upgrade.Stop:
		text = fmt.Sprintf("the upgrade of %s to %s has stopped: %s", r.Of(), r.To, next.Why)
	}
	return []status.WatchNotice{{Name: strings.ToLower(r.Of()), Code: status.CodeUpgrade, Since: r.Began, Text: text}}
}
