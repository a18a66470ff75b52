package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restartlock"
	"github.com/hactl/hactl/internal/watchdog"
)

// restartLog has a key for each restart under the lock. etcd deletes it after the budget's
// window, so that no master's clock matters.
const restartLog = layout.KeyRestartLog

// Reasons for which a rule refuses a permit, as opposed to missing answers.
var (
	errBudget = errors.New("the cluster's budget of restarts is used up")
	errNeeded = errors.New("the cluster cannot do without it now")
)

// permits ensures that two masters never restart an API server or an etcd member at the same
// time, and that there are not too many restarts in total.
type permits struct {
	client *clientv3.Client
	self   string
	turns  watchdog.Turns // for when etcd does not answer
	lone   func() bool    // reports whether our member is the only voter; nil: it never is
	shared map[string]bool

	window time.Duration // the time to which the budget applies
	budget int           // the number of restarts of shared units, by all masters
	alone  aloneBudget   // for when etcd does not answer

	// checkNotNeeded returns an error if the others cannot do without our unit.
	checkNotNeeded func(ctx context.Context, ask watchdog.Ask) error
}

// Permit implements watchdog.Permit.
func (p *permits) Permit(ctx context.Context, ask watchdog.Ask) (func(), error) {
	if !p.shared[ask.Unit] && !ask.Gentle {
		return func() {}, nil
	}
	if p.checkNotNeeded != nil {
		if err := p.checkNotNeeded(ctx, ask); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	release, err := p.lock(ctx, ask)
	switch {
	case err == nil:
		return release, nil
	case errors.Is(err, errBudget):
		return nil, err
	case errors.Is(err, restartlock.ErrTaken):
		return nil, err
	case ask.Gentle:
		return nil, fmt.Errorf("it can wait until etcd answers: %w", err)
	default:
		// Without etcd nobody can be asked, but all masters have clocks.
		return p.withoutEtcd(ctx, ask)
	}
}

// withoutEtcd is the rule while etcd does not answer: the clock says whose turn it is, and each
// master has a share of the budget.
func (p *permits) withoutEtcd(ctx context.Context, ask watchdog.Ask) (func(), error) {
	release, err := p.currentTurns().Permit(ctx, ask)
	if err != nil {
		return nil, err
	}
	if err := p.spendAlone(); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// currentTurns returns the turns. The only voter does not wait for masters that have not joined, or are lost.
func (p *permits) currentTurns() watchdog.Turns {
	if p.lone != nil && p.lone() {
		return watchdog.Turns{Masters: 1}
	}
	return p.turns
}

// spendAlone counts a restart that cannot be recorded in etcd now.
func (p *permits) spendAlone() error {
	return p.alone.spend(time.Now(), p.window, max(1, p.budget/max(1, p.currentTurns().Masters)))
}

// lock takes the lock and counts the restart.
func (p *permits) lock(ctx context.Context, ask watchdog.Ask) (func(), error) {
	lock, err := restartlock.Try(ctx, p.client)
	if err != nil {
		return nil, err
	}
	err = p.count(ctx, lock, ask)
	if errors.Is(err, rpctypes.ErrNoSpace) && !ask.Gentle {
		err = p.spendAlone()
	}
	if err != nil {
		lock.Release()
		return nil, err
	}
	return lock.Release, nil
}

// restartRecord is the value of a key in restartLog.
type restartRecord struct {
	Master string          `json:"master"`
	Unit   string          `json:"unit"`
	Reason watchdog.Reason `json:"reason"`
	Time   time.Time       `json:"time"`
}

// count adds the restart to the log if the budget allows it. The caller holds the lock, so that
// nobody else counts at the same time.
func (p *permits) count(ctx context.Context, lock *restartlock.Lock, ask watchdog.Ask) error {
	if p.budget <= 0 {
		return nil
	}
	now := time.Now()
	for _, t := range p.alone.pending(now, p.window) { // restarts that etcd does not know yet
		if err := p.write(ctx, lock, restartRecord{p.self, "unknown", watchdog.NoAnswer, t}, p.window-now.Sub(t)); err != nil {
			return err
		}
		p.alone.markRecorded(t)
	}
	spent, err := p.client.Get(ctx, restartLog, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return fmt.Errorf("count restarts: %w", err)
	}
	if spent.Count >= int64(p.budget) {
		return fmt.Errorf("%w: %d restarts by all masters within %v", errBudget, spent.Count, p.window)
	}
	return p.write(ctx, lock, restartRecord{p.self, ask.Unit, ask.Reason, now}, p.window)
}

func (p *permits) write(ctx context.Context, lock *restartlock.Lock, r restartRecord, ttl time.Duration) error {
	value, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("count a restart: %w", err)
	}
	lease, err := p.client.Grant(ctx, max(1, int64(ttl.Seconds())))
	if err != nil {
		return fmt.Errorf("count a restart: %w", err)
	}
	key := fmt.Sprintf("%s%s/%d", restartLog, r.Master, r.Time.UnixNano())
	resp, err := p.client.Txn(ctx).If(lock.Held()).Then(clientv3.OpPut(key, string(value), clientv3.WithLease(lease.ID))).Commit()
	if err != nil {
		return fmt.Errorf("count a restart: %w", err)
	}
	if !resp.Succeeded {
		return fmt.Errorf("count a restart: the lock is lost: %w", restartlock.ErrTaken)
	}
	return nil
}

// aloneBudget counts restarts of this master while etcd did not answer, in a file that survives
// the agent.
type aloneBudget struct {
	file string // empty: keep the count in memory only

	mu     sync.Mutex
	loaded bool
	times  []aloneRestart
}

type aloneRestart struct {
	Time     time.Time `json:"time"`
	Recorded bool      `json:"told"` // it has been recorded in etcd
}

// spend adds a restart, unless there were already share within window.
func (b *aloneBudget) spend(now time.Time, window time.Duration, share int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recent(now, window)
	if len(b.times) >= share {
		return fmt.Errorf("%w: %d restarts by this master within %v, and etcd cannot be asked", errBudget, len(b.times), window)
	}
	b.times = append(b.times, aloneRestart{Time: now.Round(0)})
	if err := b.save(); err != nil { // an unrecorded restart would not count after the agent's next start, so do not restart
		b.times = b.times[:len(b.times)-1]
		return fmt.Errorf("count a restart: %w", err)
	}
	return nil
}

// pending returns the restarts within window that etcd does not know.
func (b *aloneBudget) pending(now time.Time, window time.Duration) []time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recent(now, window)
	var out []time.Time
	for _, r := range b.times {
		if !r.Recorded {
			out = append(out, r.Time)
		}
	}
	return out
}

// markRecorded records that etcd knows the restart at t. If that cannot be written, the restart is
// counted twice.
func (b *aloneBudget) markRecorded(t time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.times {
		if b.times[i].Time.Equal(t) {
			b.times[i].Recorded = true
		}
	}
	_ = b.save()
}

// errNeededBy wraps errNeeded with what would be lost.
func errNeededBy(what string, err error) error { return fmt.Errorf("%w: %s: %w", errNeeded, what, err) }

// sharedUnits are the units of which never two are restarted at once.
func sharedUnits() map[string]bool { return map[string]bool{master.Etcd: true, master.APIServer: true} }
