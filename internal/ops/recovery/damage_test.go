package recovery

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// Two of five masters are left, and one of them is damaged.
func TestTheSourceIsNotTheDamagedMember(t *testing.T) {
	t.Parallel()
	hosts, c := startHosts(t, 5)
	bad, good := hosts[0], hosts[1]
	cl := client(t, c, bad)
	var id uint64
	testwait.For(t, "a first write", patience, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		r, err := cl.Put(ctx, "k", "good value")
		if err == nil {
			id = r.Header.MemberId
			_, err = client(t, c, good).Get(ctx, "k")
		}
		return err
	})
	etcdtest.Rot(t, cl, bad.l.EtcdData(), "k", "good value", "evil value")
	store(t, c, good)
	cfg := Config{
		Cluster: c, Layout: bad.l, Self: bad.name, Locals: localsOf(hosts[:2]), Manager: bad,
		Lost: []string{"m3", "m4", "m5"}, Say: t.Logf,
	}
	find := func(cfg Config, newest, refusal string) {
		t.Helper()
		testwait.For(t, "the finding "+newest+refusal, patience, func() error {
			_, f, err := Find(t.Context(), cfg) // at first they still follow a leader
			if refusal == "" && err == nil && f.Newest == newest || refusal != "" && err != nil && strings.Contains(err.Error(), refusal) {
				return nil
			}
			return errors.Join(errors.New("the newest is "+f.Newest), err)
		})
	}

	t.Log("nobody has noticed the damage")
	kill(hosts[2:])
	find(cfg, "", "no majority can tell")

	t.Log("an alarm names it")
	hosts[2].start()
	etcdtest.Raise(t, cl, etcdserverpb.AlarmType_CORRUPT, id)
	kill(hosts[2:])
	find(cfg, good.name, "")

	t.Log("it is the only one left, and does not run")
	bad.end(syscall.SIGTERM)
	good.lose()
	if _, err := Run(t.Context(), cfg); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "damaged") {
		t.Fatalf("got %v, want a refusal", err)
	}
	if h := bad.data(); !h.Differs {
		t.Errorf("it is not remembered: %+v", h)
	}
	find(cfg, "", "the data of m1 is damaged")

	t.Log("the user has nothing better")
	cfg.UseDamaged = true
	must.Get(Run(t.Context(), cfg))(t)
	if _, err := client(t, c, bad).Put(t.Context(), "k", "repaired"); err != nil {
		t.Error(err)
	}
}
