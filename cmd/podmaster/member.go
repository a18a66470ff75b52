package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/lease/singleton"
	"github.com/hactl/hactl/internal/mesh/clusterid"
)

const (
	// memberEvery is how often to ask whether this machine is still a member, and awaitEvery
	// whether it has become one.
	memberEvery = 5 * time.Second
	awaitEvery  = 500 * time.Millisecond
	// memberGrace is how long a member must be missing before its podmaster ends. A member that
	// is being replaced is missing until the record names the new one.
	memberGrace = 10 * time.Second
	// memberTimeout limits one request to etcd.
	memberTimeout = 3 * time.Second
)

// errOutside is why a podmaster does not campaign.
var errOutside = errors.New("this machine is not a member of the etcd cluster")

// memberRecord is what podmaster reads of hactl's record of this machine's member.
type memberRecord struct {
	MemberID  string `json:"memberID"`
	ClusterID string `json:"clusterID"`
}

// membership checks whether this machine is a member of the etcd cluster.
type membership struct {
	file   string // hactl's record of this machine's member
	client *etcdlock.Client
}

// runAsMember runs podmaster only while the machine's etcd member, which --etcd-member names,
// belongs to the cluster that has the lock. A master that was replaced while it was off still has
// valid certificates and the addresses of running members, but must not even be a candidate. Only a
// linearizable answer that lacks the member counts.
func runAsMember(c *cli.Context, e *env) error {
	file := c.String("etcd-member")
	if file == "" {
		return run(c, e, "")
	}
	o, err := parse(c)
	if err != nil {
		return err
	}
	pin := clusterid.Pin{ID: func() string { return clusterIn(file) }}
	client, err := dial(o.tls, etcdlock.Config{Endpoints: o.endpoints, Pin: &pin})
	if err != nil {
		return usage("%w", err)
	}
	defer client.Close()
	m := membership{file, client}
	if err := m.await(c.Context, e, c.Duration("start-timeout")); err != nil || c.Err() != nil {
		return explain(o, err)
	}
	ctx, cancel := context.WithCancelCause(c.Context)
	defer cancel(nil)
	go m.watch(ctx, cancel)
	cluster := clusterIn(file)
	go watchGeneration(ctx, file, cluster, cancel)
	c.Context = ctx
	err = run(c, e, cluster)
	if errors.Is(context.Cause(ctx), errNewGeneration) {
		return errors.Join(errNewGeneration, err)
	}
	if errors.Is(context.Cause(ctx), errOutside) {
		return errors.Join(exitcode.Errorf(exitcode.Refused, "%w", errOutside).WithHint("hactl reset on this machine, then hactl join"), err)
	}
	return err
}

// await returns when the machine is a member, or ctx ends. It fails if etcd has not answered
// for limit.
func (m membership) await(ctx context.Context, e *env, limit time.Duration) error {
	told, asked := false, time.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for range sleep.Rounds(ctx, awaitEvery) {
		is, err := m.isMember(ctx)
		switch {
		case is || ctx.Err() != nil:
			return nil
		case err == nil:
			asked = time.Now()
			if !told {
				told = true
				fmt.Fprintf(e.stderr, "podmaster: %v, and takes no part\n  try: hactl reset on this machine, then hactl join\n", errOutside)
				_, _ = daemon.SdNotify(false, "READY=1\nSTATUS=takes no part: "+errOutside.Error())
				go pingWatchdog(ctx)
			}
		case time.Since(asked) >= limit:
			return fmt.Errorf("%w: %w", singleton.ErrUnreachable, err)
		}
	}
	return nil
}

// pingWatchdog pings the supervisor's watchdog, which READY=1 has started. There is no work
// that it would have to end, and etcd may take longer to answer than the watchdog waits.
func pingWatchdog(ctx context.Context) {
	for range sleep.Rounds(ctx, awaitEvery) {
		_, _ = daemon.SdNotify(false, "WATCHDOG=1")
	}
}

// watch ends the run with errOutside once the machine has not been a member for memberGrace.
func (m membership) watch(ctx context.Context, end context.CancelCauseFunc) {
	away := etcdlock.Absence{After: memberGrace}
	for sleep.For(ctx, memberEvery) {
		if is, err := m.isMember(ctx); err == nil && away.Confirmed(is, time.Now()) {
			end(errOutside)
			return
		}
	}
}

// isMember reports whether etcd lists the machine's member, and the member does not run on another
// machine, which would mean that this disk is a copy. A machine without a record counts as a
// member.
func (m membership) isMember(ctx context.Context) (bool, error) {
	record, err := jsonfile.Read[memberRecord](m.file)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return false, fmt.Errorf("--etcd-member: %w", err)
	case record.MemberID == "":
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	members, err := m.client.Members(ctx)
	at, listed := members[record.MemberID]
	return listed && etcdlock.RemotePeer(ctx, at, etcdlock.IsLocal) == "", err
}
