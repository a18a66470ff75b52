package member

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	command "github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
)

// startWait is how long an order waits for the member, which goes on starting until it has a quorum.
const startWait = 2 * time.Second

// Control stops and starts this master's member for another master that bumps the revision.
type Control struct {
	StateDir string
	Manager  units.Manager

	mu     sync.Mutex
	holder string // the master for which the member is reserved
	until  time.Time
}

// Do answers POST /v1/etcd/control.
func (c *Control) Do(ctx context.Context, order api.Control) error {
	in, err := etcddata.ReadIntent(c.StateDir)
	if err != nil {
		return err
	}
	if in.MemberID != order.MemberID {
		return fmt.Errorf("%w: the order is for %q, this is %s", etcddata.ErrOtherMember, order.MemberID, in.MemberID)
	}
	if err := c.reserve(order.By); err != nil {
		return err
	}
	switch order.Action {
	case api.ReserveMember:
		return c.checkIdle()
	case api.StopMember:
		return c.Manager.Stop(ctx, master.Etcd)
	case api.StartMember:
		ctx, cancel := context.WithTimeout(ctx, startWait)
		defer cancel()
		if err := c.Manager.Start(ctx, master.Etcd); ctx.Err() == nil {
			return err
		}
		return nil
	}
	return fmt.Errorf("unknown action %q", order.Action)
}

// reserve is like a vote: a bump needs a majority of the members, so two masters cannot both go on.
func (c *Control) reserve(by string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.holder != by && time.Now().Before(c.until) {
		return fmt.Errorf("%s is bumping the revision", c.holder)
	}
	c.holder, c.until = by, time.Now().Add(api.ReservedFor)
	return nil
}

// checkIdle returns an error while something runs that would start a stopped member again.
func (c *Control) checkIdle() error {
	if etcddata.Rejoining(c.StateDir) != "" {
		return errors.New("its member is still joining")
	}
	if command.Locked(c.StateDir) {
		return errors.New("a command of hactl still runs there")
	}
	return nil
}
