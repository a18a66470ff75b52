package restart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status/downtime"
)

const (
	quorumTimeout = 5 * time.Second // for etcd to show that it has a quorum
	pollInterval  = 300 * time.Millisecond
	// patience is how long a command keeps the lock, and so its place in the queue, while May refuses.
	patience = 10 * time.Second
)

var errSilent = errors.New("etcd does not respond")

// Request is a command's request for a planned restart.
type Request struct {
	Client  *clientv3.Client
	Self    string // this master's name, which others print while they wait
	Part    Part
	Look    func(context.Context) (View, error) // need not fill in Quorum
	Waiting func(why string)                    // is called repeatedly

	patience time.Duration // replaces the constant, in tests
}

// Await waits until this master has the lock and May agrees. The same command often runs on all masters
// simultaneously. Without a quorum there is no lock, and a restart may be what brings the quorum back:
// then the returned Lock is nil. If ctx ends, the error says what Await was waiting for.
//
// What May waits for may need the lock, too: the repair of another master. So if May keeps refusing, Await
// releases the lock and steps aside. Once May agrees, it begins anew, and asks again under the lock.
func Await(ctx context.Context, r Request) (*Lock, error) {
	var lock *Lock
	var locked time.Time
	aside := false
	why := errSilent
	for {
		quorum := hasQuorum(ctx, r.Client)
		if quorum && lock == nil && !aside {
			var err error
			if lock, err = r.lock(ctx); err != nil {
				return nil, err
			}
			locked = time.Now()
		}
		var v View
		var err error
		if lock != nil || aside || r.Part == Etcd { // without a quorum no API server is ready
			v, err = r.Look(ctx)
		}
		if quorum && err == nil { // under the lock, nobody begins a master's maintenance
			var all downtime.Roster
			all, err = downtime.Read(ctx, r.Client)
			v.Maintenance = all.Master()
		}
		v.Quorum = quorum
		if err == nil {
			err = May(v, r.Part, Planned)
		}
		if err == nil && lock == nil && !quorum && !locked.IsZero() && v.ownMemberUp() {
			err = errSilent // those who stepped aside return together, and one of them may have the lock
		}
		if ctx.Err() == nil { // otherwise everything seems to be down
			if err == nil && aside {
				aside = false
				continue
			}
			why = err
			if why == nil {
				return lock, nil
			}
			if lock != nil && quorum && time.Since(locked) >= cmp.Or(r.patience, patience) {
				lock.Release()
				lock, aside = nil, true
			}
			r.Waiting(why.Error())
		}
		if !sleep.For(ctx, pollInterval) {
			lock.Release()
			return nil, why
		}
	}
}

func hasQuorum(ctx context.Context, client *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	_, err := client.Get(ctx, layout.KeyProbe, clientv3.WithCountOnly())
	return err == nil
}

// lock waits for the lock, and says who has it.
func (r Request) lock(ctx context.Context) (*Lock, error) {
	why := "it needs the cluster's restart lock"
	asked, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	if name := holder(asked, r.Client); name != "" {
		why += fmt.Sprintf(", which %s holds", name)
	}
	r.Waiting(why)
	lock, err := Wait(ctx, r.Client)
	switch {
	case err == nil:
		lock.setHolder(ctx, r.Client, r.Self)
	case ctx.Err() != nil:
		err = ErrTaken
	}
	return lock, err
}
