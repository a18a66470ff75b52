package restart

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/watchdog"
)

// errBudget is returned when there have been too many restarts.
var errBudget = errors.New("the cluster's budget of restarts is used up")

// PermitsConfig configures Permits.
type PermitsConfig struct {
	Client *clientv3.Client
	Self   string // this master's name
	Probes *Probes
	Turns  watchdog.Turns // the time slots, for when etcd is unreachable

	Window time.Duration // the time to which the budget applies
	Budget int           // the number of restarts under the lock, by all masters
	File   string        // counts restarts while etcd cannot; empty: in memory only
}

// Permits decide about the restarts that nobody has ordered: those of the watchdog. Besides the rule and
// the lock, they enforce a budget of restarts for the whole cluster.
type Permits struct {
	cfg   PermitsConfig
	local localBudget
}

// NewPermits returns the permits of one master.
func NewPermits(cfg PermitsConfig) *Permits {
	return &Permits{cfg: cfg, local: localBudget{file: cfg.File}}
}

// Permit implements watchdog.Permit.
func (p *Permits) Permit(ctx context.Context, ask watchdog.RestartRequest) (func(), error) {
	part, urgency := PartOf(ask.Unit), Hung
	if ask.Gentle {
		urgency = Optional
	} else if part != Etcd && part != APIServer {
		return func() {}, nil
	}
	// The watchdog asks every two seconds, so a refusal should cost etcd no writes: the lock comes second.
	if err := p.cfg.Probes.May(ctx, part, urgency); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	release, err := p.lock(ctx, ask)
	switch {
	case err == nil:
		return release, nil
	case errors.Is(err, errBudget), errors.Is(err, ErrTaken):
		return nil, err
	case ask.Gentle:
		return nil, fmt.Errorf("it can wait until etcd is reachable: %w", err)
	default:
		// Without etcd nobody can be asked, but all masters have clocks.
		return p.withoutEtcd(ctx, ask)
	}
}

// Reboot permits a reboot of this host. The caller calls release only if the host does not go down.
func (p *Permits) Reboot(ctx context.Context) (release func(), err error) {
	if err := p.cfg.Probes.may(ctx, Host, Optional); err != nil {
		return nil, err
	}
	return p.lock(ctx, watchdog.RestartRequest{Unit: "host", Reason: watchdog.BudgetUsed})
}

// withoutEtcd is the rule while etcd is unreachable: each master has a time slot, and a
// share of the budget.
func (p *Permits) withoutEtcd(ctx context.Context, ask watchdog.RestartRequest) (func(), error) {
	release, err := p.currentTurns().Permit(ctx, ask)
	if err != nil {
		return nil, err
	}
	if err := p.spendLocally(); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// currentTurns returns the time slots. The only voter does not wait for masters that have not joined, or are lost.
func (p *Permits) currentTurns() watchdog.Turns {
	if p.cfg.Probes.Lone() {
		return watchdog.Turns{Masters: 1}
	}
	return p.cfg.Turns
}

// spendLocally counts a restart that cannot be recorded in etcd now.
func (p *Permits) spendLocally() error {
	return p.local.spend(time.Now(), p.cfg.Window, max(1, p.cfg.Budget/max(1, p.currentTurns().Masters)))
}

// lock takes the lock and counts the restart.
func (p *Permits) lock(ctx context.Context, ask watchdog.RestartRequest) (func(), error) {
	lock, err := Try(ctx, p.cfg.Client)
	if err != nil {
		return nil, err
	}
	err = p.count(ctx, lock, ask)
	if errors.Is(err, rpctypes.ErrNoSpace) && !ask.Gentle {
		err = p.spendLocally()
	}
	if err != nil {
		lock.Release()
		return nil, err
	}
	return lock.Release, nil
}

// restartRecord is the value of a key in layout.KeyRestartLog. etcd deletes it after the budget's window, so
// that no master's clock matters.
type restartRecord struct {
	Master string          `json:"master"`
	Unit   string          `json:"unit"`
	Reason watchdog.Reason `json:"reason"`
	Time   time.Time       `json:"time"`
}

// count adds the restart to the log if the budget allows it. The caller holds the lock, so that
// nobody else counts at the same time.
func (p *Permits) count(ctx context.Context, lock *Lock, ask watchdog.RestartRequest) error {
	if p.cfg.Budget <= 0 {
		return nil
	}
	now := time.Now()
	for _, t := range p.local.pending(now, p.cfg.Window) { // restarts that etcd does not know yet
		if err := p.write(ctx, lock, restartRecord{p.cfg.Self, "unknown", watchdog.NoAnswer, t}, p.cfg.Window-now.Sub(t)); err != nil {
			return err
		}
		p.local.markRecorded(t)
	}
	spent, err := p.cfg.Client.Get(ctx, layout.KeyRestartLog, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return fmt.Errorf("count restarts: %w", err)
	}
	if spent.Count >= int64(p.cfg.Budget) {
		return fmt.Errorf("%w: %d restarts by all masters within %v", errBudget, spent.Count, p.cfg.Window)
	}
	return p.write(ctx, lock, restartRecord{p.cfg.Self, ask.Unit, ask.Reason, now}, p.cfg.Window)
}

func (p *Permits) write(ctx context.Context, lock *Lock, r restartRecord, ttl time.Duration) error {
	value, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("count a restart: %w", err)
	}
	lease, err := p.cfg.Client.Grant(ctx, max(1, int64(ttl.Seconds())))
	if err != nil {
		return fmt.Errorf("count a restart: %w", err)
	}
	key := fmt.Sprintf("%s%s/%d", layout.KeyRestartLog, r.Master, r.Time.UnixNano())
	resp, err := p.cfg.Client.Txn(ctx).If(lock.Held()).Then(clientv3.OpPut(key, string(value), clientv3.WithLease(lease.ID))).Commit()
	if err != nil {
		return fmt.Errorf("count a restart: %w", err)
	}
	if !resp.Succeeded {
		return fmt.Errorf("count a restart: the lock is lost: %w", ErrTaken)
	}
	return nil
}
