package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/devcluster"
	"github.com/hactl/hactl/test/firewall"
)

// inside are faults in the middle of hactl's additions to etcd. Each makes one of them work, and then
// takes away the member that it depends on. Two faults at random would hardly ever meet that moment.
func inside() []fault {
	return []fault{
		{"kill the member that stands in", true, anywhere, loseHelper(stopMember, syscall.SIGKILL)},
		{"stop the member that stands in", true, anywhere, loseHelper(stopMember, syscall.SIGTERM)},
		{"kill the helper of a detour", true, anywhere, loseHelper(defragment, syscall.SIGKILL)},
		{"stop the helper of a detour", true, anywhere, loseHelper(defragment, syscall.SIGTERM)},
		{"kill the next leader during a repeat", true, []seat{leader}, loseNextLeader},
	}
}

// unanswered is how long a helper applies writes whose answers do not arrive. A balancer needs longer to
// give the API server up.
const unanswered = 500 * time.Millisecond

// loseHelper causes a fault after which another member answers the master's API server, and ends that
// member with sig while it owes answers. Its supervisor starts it again.
func loseHelper(first harm, sig syscall.Signal) harm {
	return func(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
		heal, err := first(ctx, c, masters)
		if err != nil {
			return heal, err
		}
		helper, err := c.helper(ctx, masters[0])
		if err != nil {
			return heal, err
		}
		// Shorter packets are TCP's own, so calls still arrive.
		answer, err := firewall.Apply(ctx, firewall.Arriving, fmt.Sprintf(
			"ct direction reply ct mark %d ct original ip daddr %s meta l4proto tcp ct original proto-dst %d meta length > 80 drop",
			c.group(masters[0]), c.address(helper), config.EtcdClientPort))
		if err != nil {
			return heal, err
		}
		sleep.For(ctx, unanswered)
		_, err = signalAll(c, []string{helper}, etcd, sig)
		sleep.For(ctx, unanswered)
		return heal, errors.Join(err, answer(context.WithoutCancel(ctx)))
	}
}

func stopMember(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	units := c.Manager(masters[0])
	return func(ctx context.Context) error { return units.Start(ctx, master.Etcd) }, units.Stop(ctx, master.Etcd)
}

// defragment keeps a member in a defragmentation, by delaying its last step.
func defragment(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	cl, err := c.etcdClient(masters[0])
	if err != nil {
		return nothing, err
	}
	release, err := onDisk("?rename,?renameat,renameat2", "delay_enter=60000000")(ctx, c, masters)
	if err != nil {
		return nothing, errors.Join(err, cl.Close())
	}
	stop := again(ctx, func(ctx context.Context) error {
		sleep.For(ctx, time.Second)                  // strace may not have begun
		_, _ = cl.Defragment(ctx, cl.Endpoints()[0]) // helper reports if none ever works
		return nil
	})
	return func(ctx context.Context) error { return errors.Join(stop(ctx), release(ctx), cl.Close()) }, nil
}

// loseNextLeader freezes the leader, so that the followers propose their writes again, and kills the
// leader to which they do that.
func loseNextLeader(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	cl, err := c.etcdClient(c.next(masters[0]))
	if err != nil {
		return nothing, err
	}
	defer cl.Close()
	thaw, err := freeze(etcd)(ctx, c, masters)
	if err != nil {
		return thaw, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	asked := etcdserverpb.NewMaintenanceClient(cl.ActiveConnection()) // cl.Status would connect each time
	for ; ctx.Err() == nil; sleep.For(ctx, time.Millisecond) {
		if s, err := asked.Status(ctx, &etcdserverpb.StatusRequest{}); err == nil && s.Leader != 0 && c.masterOf(s.Leader) != masters[0] {
			_, err = signalAll(c, []string{c.masterOf(s.Leader)}, etcd, syscall.SIGKILL)
			return thaw, err
		}
	}
	return thaw, fmt.Errorf("wait for the next leader: %w", ctx.Err())
}

// helper waits until another member has answered a master's API server twice in a row, and returns its master.
func (c *cluster) helper(ctx context.Context, of string) (helper string, err error) {
	cl, err := c.etcdClient(of)
	if err != nil {
		return "", err
	}
	defer cl.Close()
	err = devcluster.WaitUntil(ctx, "another member to answer for "+of, func() error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		r, err := cl.Get(ctx, "hactl")
		if err != nil {
			return err
		}
		before := helper
		if helper = c.masterOf(r.Header.MemberId); helper == of || helper != before {
			return fmt.Errorf("%q answers", helper)
		}
		return nil
	})
	return helper, err
}

// masterOf returns the master that has the member with this ID.
func (c *cluster) masterOf(id uint64) string {
	for _, m := range c.status.Etcd.Members {
		if its, err := strconv.ParseUint(m.ID, 16, 64); err == nil && its == id {
			return m.Name
		}
	}
	return ""
}

// etcdClient returns a client that uses etcd as a master's API server does.
func (c *cluster) etcdClient(of string) (*clientv3.Client, error) {
	dir := layout.Layout{Root: filepath.Join(c.Dir, of)}.PKI()
	conf, err := pki.ClientTLS(pki.Files{
		Cert: filepath.Join(dir, "apiserver-etcd-client.crt"), Key: filepath.Join(dir, "apiserver-etcd-client.key"), CA: filepath.Join(dir, "etcd", "ca.crt"),
	})
	if err != nil {
		return nil, err
	}
	address := config.Default().EtcdLocalAddress(config.Master{Address: c.address(of)})
	return clientv3.New(clientv3.Config{Endpoints: []string{"https://" + address}, TLS: conf, Logger: zap.NewNop()})
}
