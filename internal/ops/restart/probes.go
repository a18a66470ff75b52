package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/watchdog"
)

// othersTimeout is how long the other masters may take to show that they work. Working ones need
// less than othersSoon, and our own unit may not answer at all.
const (
	othersTimeout = time.Second
	othersSoon    = 200 * time.Millisecond
)

// checkNotNeeded returns an error if this restart would cost the cluster its quorum or its last
// API server. A hung unit serves nobody, but we must not restart a unit that we wrongly consider
// hung if no other can do its work.
func (a *Agent) checkNotNeeded(ctx context.Context, ask watchdog.Ask) error {
	ctx, cancel := context.WithTimeout(ctx, othersTimeout)
	defer cancel()
	switch {
	case ask.Unit == master.Etcd:
		quorum := make(chan error, 1)
		go func() { quorum <- a.etcd.quorum(ctx) }() // at the same time, since one of them may take all the time
		without := a.etcd.withoutOurs(ctx, a.index())
		if with := <-quorum; without != nil && (ask.Gentle || with == nil) {
			return errNeededBy("etcd would have no quorum without it", without)
		}
		return nil // the others have one, or there is none even with it
	case ask.Unit == master.APIServer && ask.Gentle:
		if err := a.probes.others(ctx, a.probes.ready); err != nil {
			return errNeededBy("no other API server is ready", err)
		}
	}
	return nil
}

// withoutOurs returns nil if the other members have a quorum without ours. It counts etcd's
// actual members, not the configured ones.
func (a *etcdAccess) withoutOurs(ctx context.Context, ours int) error {
	var urls []string
	for _, m := range a.members {
		urls = append(urls, m.Endpoints()[0])
	}
	soon, cancel := context.WithTimeout(ctx, othersSoon)
	defer cancel()
	if ok, _, _ := etcdadmin.QuorumWithout(etcdadmin.Observe(soon, urls, a.tls), urls[ours]); ok {
		return nil
	}
	if ok, well, all := etcdadmin.QuorumWithout(etcdadmin.Observe(ctx, urls, a.tls), urls[ours]); !ok {
		return fmt.Errorf("only %d of the other members work, of %d voters in total", well, all)
	}
	return nil
}
