package member

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// memberUnit runs a real member in this process, in place of the unit hactl-etcd.
type memberUnit struct {
	units.Manager
	cfg   etcdconf.Config
	stop  context.CancelFunc
	ended chan error
}

func (u *memberUnit) Start(_ context.Context, unit string) error {
	if u.stop != nil || unit != master.Etcd {
		return nil
	}
	m, err := etcdcluster.New(u.cfg)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	u.stop, u.ended = stop, make(chan error, 1)
	go func() { u.ended <- m.Run(ctx) }()
	return nil
}

func (u *memberUnit) Stop(_ context.Context, unit string) error {
	if u.stop != nil && unit == master.Etcd {
		u.stop()
		<-u.ended
		u.stop = nil
	}
	return nil
}

// startRejoiners starts n members, and returns the rejoiners of their agents.
func startRejoiners(t *testing.T, n int) []*Rejoiner {
	t.Helper()
	var rs []*Rejoiner
	var peers []etcddata.Peer
	var endpoints []string
	for i := range n {
		address, dir := etcdtest.Address(t), t.TempDir()
		cfg := etcdconf.Config{
			Name: fmt.Sprint("m", i+1), Cluster: "prod", StateDir: dir, DataDir: filepath.Join(dir, "etcd"),
			ClientURL: "http://" + address + ":2379", PeerURL: "http://" + address + ":2380", NoFsync: true,
		}
		peers, endpoints = append(peers, etcddata.Peer{Name: cfg.Name, URL: cfg.PeerURL}), append(endpoints, cfg.ClientURL)
		self := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{cfg.ClientURL}, Logger: zap.NewNop()}))(t)
		t.Cleanup(func() { _ = self.Close() })
		rs = append(rs, &Rejoiner{
			Cluster: config.Default(), Etcd: cfg, Self: self, Manager: &memberUnit{cfg: cfg}, Logger: logging.Discard(),
			Generations: func(context.Context) []etcddata.ReportedGeneration { return nil },
			Record:      func(e event.Event) { t.Logf("%s: %s: %s; %s", cfg.Name, e.Action, e.Reason, e.Detail) },
		})
	}
	for _, r := range rs {
		r.Admin = etcdadmin.New(etcdadmin.Config{Endpoints: endpoints})
		err := etcddata.WriteIntent(r.Etcd.StateDir, r.Etcd.DataDir, etcddata.NewIntent("prod", r.Etcd.Name, peers))
		if err = errors.Join(err, r.Manager.Start(t.Context(), master.Etcd)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = r.Manager.Stop(context.Background(), master.Etcd) })
	}
	return rs
}

// However the damage is noticed, and whoever is blamed at first, the agents replace the damaged members
// and no others.
func TestAgentsRepairDamage(t *testing.T) {
	t.Parallel()
	raise := func(t *testing.T, r *Rejoiner, id uint64) {
		etcdtest.Raise(t, r.Self, etcdserverpb.AlarmType_CORRUPT, id)
	}
	for name, c := range map[string]struct {
		members, damaged int
		notice           func(t *testing.T, rs []*Rejoiner)
	}{
		"at its start": {3, 1, func(t *testing.T, rs []*Rejoiner) {
			must.Do(t, errors.Join(rs[0].Manager.Stop(t.Context(), master.Etcd), rs[0].Manager.Start(t.Context(), master.Etcd)))
		}},
		"the alarm names a healthy member": {3, 1, func(t *testing.T, rs []*Rejoiner) {
			st := must.Get(rs[1].Self.Status(t.Context(), rs[1].Etcd.ClientURL))(t)
			raise(t, rs[1], st.Header.MemberId)
		}},
		"two of five, and the alarm names nobody": {5, 2, func(t *testing.T, rs []*Rejoiner) { raise(t, rs[2], 0) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rs := startRejoiners(t, c.members)
			testwait.For(t, "a write", 2*time.Minute, func() error { return put(t, rs[0].Self, "k", "good value") })
			for _, r := range rs[:c.damaged] {
				etcdtest.Rot(t, r.Self, r.Etcd.DataDir, "k", "good value", "evil value")
			}
			c.notice(t, rs)
			testwait.For(t, "the repair", 5*time.Minute, func() error {
				var errs []error
				for _, r := range rs {
					errs = append(errs, r.check(t.Context()))
				}
				return errors.Join(append(errs, promoteAndRead(t, rs))...)
			})
			for i, r := range rs {
				if replaced := etcdadmin.RebuiltSince(r.Etcd, time.Time{}); replaced != (i < c.damaged) {
					t.Errorf("%s was replaced: %v", r.Etcd.Name, replaced)
				}
			}
		})
	}
}

func put(t *testing.T, client *clientv3.Client, key, value string) error {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	_, err := client.Put(ctx, key, value)
	return err
}

// promoteAndRead promotes a learner, as the leader's agent would. It returns nil once every member
// votes, accepts writes, and has the right value.
func promoteAndRead(t *testing.T, rs []*Rejoiner) error {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	ms, err := rs[0].Admin.Members(ctx)
	if err != nil {
		return err
	}
	if step, due := new(learnerRules).next(ms, respondingOf(ms), time.Now()); due {
		_, err = rs[0].Admin.Do(ctx, step)
	}
	if healthy, _ := etcdadmin.Voters(ms); err != nil || healthy < len(rs) {
		return errors.Join(err, fmt.Errorf("%d healthy voters; alarms: %v", healthy, etcdadmin.Alarms(ms)))
	}
	for _, r := range rs {
		short, cancel := context.WithTimeout(ctx, 2*time.Second) // the member may have just stopped
		got, err := r.Self.Get(short, "k")
		cancel()
		if err != nil {
			return err
		}
		if value := string(got.Kvs[0].Value); value != "good value" {
			return fmt.Errorf("%s has %q", r.Etcd.Name, value)
		}
	}
	return put(t, rs[0].Self, "other", "v")
}

func respondingOf(ms []etcdadmin.MemberStatus) map[string]bool {
	responding := map[string]bool{}
	for _, m := range ms {
		responding[m.IDText] = m.Reachable
	}
	return responding
}

// An alarm outlasts the member that raised it.
func TestAgentsEndTheAlarmOfAFormerMember(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 1, etcdtest.Options{})
	client := c.Client()
	etcdtest.Raise(t, client, etcdserverpb.AlarmType_NOSPACE, 0xdead)
	ks, _ := keepers(t, c)
	testwait.For(t, "a write", 2*time.Minute, func() error { return errors.Join(ks[0].check(t.Context()), put(t, client, "k", "v")) })
}
