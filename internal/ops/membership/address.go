package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
)

// announceTime is how long the other members may take to learn a member's new address once it
// serves there.
const announceTime = 30 * time.Second

// announceQuietly is how long to wait before reporting why that takes so long: the member has to
// start first.
const announceQuietly = 20 * time.Second

// whyNotAnnounced says why the cluster has not learned this master's new address.
func whyNotAnnounced(err error) string {
	text := "waiting: the other members still expect this one at its old address"
	if refused, ok := errors.AsType[*etcdadmin.RefusedError](err); ok {
		return fmt.Sprintf("%s, and refuse the new one: %s; %s", text, refused.Why, refused.Safe)
	}
	return text + ", and no quorum responds; if all masters got new addresses at the same time, give one its old address back until the others have changed"
}

// announceAddress tells the cluster this member's current address. It retries in the background:
// before the member starts, the others may have no quorum, and afterwards the member may need them
// in order to serve. The returned func waits until it has succeeded or, if the member did not
// start, stops trying.
func (c *Candidate) announceAddress(ctx context.Context) (finish func(memberStarted bool) error) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- c.announceUntilKnown(ctx) }()
	return func(memberStarted bool) error {
		defer cancel()
		if !memberStarted {
			cancel()
			if err := <-done; err != nil { // the reason why the member did not start is reported already
				c.Logger.Debug("the cluster was not told of the address", "err", err)
			}
			return nil
		}
		limit := time.AfterFunc(announceTime, cancel)
		defer limit.Stop()
		return <-done
	}
}

// announceUntilKnown tries until the cluster has this member's configured address.
func (c *Candidate) announceUntilKnown(ctx context.Context) error {
	own, err := local.ReadState(c.Layout, c.Cluster)
	if err != nil || !own.HasIntent || own.Intent.State != etcddata.Used {
		return err // the cluster has the right address of a member that was never started
	}
	admin, err := c.Admin()
	if err != nil {
		return err
	}
	began, said := time.Now(), false
	err = steps.Wait{Every: pauseTime}.Retry(ctx, func(ctx context.Context) error {
		err := admin.Move(ctx, own.Intent.MemberID, c.Self.EtcdPeerURL())
		if err == nil {
			return nil
		}
		if !said && time.Since(began) > announceQuietly && ctx.Err() == nil {
			c.Say("%s", whyNotAnnounced(err))
			said = true
		}
		c.Logger.Debug("the others do not know this member's address yet", "err", err)
		return err
	})
	if err != nil {
		return exitcode.Errorf(exitcode.TimedOut, "the other members still expect this one at its old address: %w", err).
			WithHint("hactl status; then run the same command again to continue")
	}
	return nil
}
