package upgrades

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

	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
)

// upgradeEvery is the pause between two checks whether it is this master's turn.
const upgradeEvery = 2 * time.Second

// upgrader follows the cluster's upgrade, and starts this master's part when it is its turn. A
// separate program does the work, since it also restarts the agent.
type upgrader struct {
	name   string
	read   func(context.Context) (upgrade.Record, error)
	start  func(context.Context) error // returns when the program has ended
	logger *slog.Logger

	news *news // about the record; nil: it is read at every check

	mu    sync.Mutex
	known upgrade.Record // the record as it was last read
	err   error          // of the last read
}

func (a *Agent) newUpgrader() *upgrader {
	store := upgrade.Store{Client: a.etcd.members[a.etcd.own]}
	if a.isSpare { // a spare has no member, but takes part anyway
		store.Client = a.etcd.cluster
	}
	return &upgrader{
		name: a.self.Name, read: store.Peek, start: a.startUpgrade, logger: a.cfg.Logger,
		news: &news{client: store.Client, prefix: upgrade.Key},
	}
}

// upgradeUnit survives this process, which restarts when the configuration changes.
const upgradeUnit = "hactl-upgrade.service"

// startUpgrade runs the command in its own unit, unless it is already running.
func (a *Agent) startUpgrade(ctx context.Context) error {
	if a.cfg.Layout.Root != "" { // a restored backup of a real cluster may contain its upgrade
		return errors.New("masters under a folder are not upgraded: the command would upgrade this machine itself")
	}
	if exec.CommandContext(ctx, "systemctl", "--quiet", "is-active", upgradeUnit).Run() == nil {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, "systemd-run", "--quiet", "--collect", "--wait", "--unit="+upgradeUnit,
		"--description=hactl: this master's part of an upgrade", self, "upgrade", "work", "--name", a.self.Name).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// Run checks until ctx ends.
func (u *upgrader) Run(ctx context.Context) error {
	return runEvery(ctx, upgradeEvery, u.check, func(why string) {
		u.logger.Warn("this master's part of the upgrade does not continue", "err", why)
	})
}

func (u *upgrader) check(ctx context.Context) error {
	if u.news.due(time.Now()) {
		r, err := u.read(ctx)
		u.mu.Lock()
		u.known, u.err = r, err
		u.mu.Unlock()
	}
	if errors.Is(u.err, upgrade.ErrNone) {
		return nil
	}
	if u.err != nil {
		u.news.readAgain()
		return u.err
	}
	if next := upgrade.Decide(u.known, time.Now()); next.Do != upgrade.Work || next.Master != u.name {
		return nil
	}
	defer u.news.readAgain() // the program has changed the record
	return u.start(ctx)
}

// underWay returns a notice about an upgrade that has not ended. Only the upgrade's first master
// does this.
func (u *upgrader) underWay(now time.Time) []status.WatchNotice {
	u.mu.Lock()
	defer u.mu.Unlock()
	r := u.known
	if u.err != nil || !r.UnderWay() || len(r.Masters) == 0 || r.Masters[0].Name != u.name {
		return nil
	}
	next := upgrade.Decide(r, now)
	text := fmt.Sprintf("%s becomes %s: %s is at work", r.Of(), r.To, next.Master)
	switch next.Do {
	case upgrade.Wait:
		text = fmt.Sprintf("%s becomes %s: %s waits until %s: %s", r.Of(), r.To, next.Master, next.Until.UTC().Format("Mon 15:04 UTC"), next.Why)
	case upgrade.Stop:
		text = fmt.Sprintf("the upgrade of %s to %s has stopped: %s", r.Of(), r.To, next.Why)
	}
	return []status.WatchNotice{{Name: strings.ToLower(r.Of()), Code: status.CodeUpgrade, Since: r.Began, Text: text}}
}
