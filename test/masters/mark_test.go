//go:build lab

package masters

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	// damage makes a member's data unusable.
	damage = "systemctl stop hactl-etcd; dd if=/dev/urandom of=/var/lib/hactl/etcd/member/snap/db bs=64k count=4 conv=notrunc; systemctl start --no-block hactl-etcd"
	// spoil makes the member fail for good although its data are intact: only a person can repair
	// it.
	spoil = "mkdir -p /etc/systemd/system/hactl-etcd.service.d; printf '[Service]\\nExecStartPre=/bin/false\\n' >/etc/systemd/system/hactl-etcd.service.d/spoilt.conf; " +
		"systemctl daemon-reload; systemctl restart --no-block hactl-etcd"
	heal = "rm /etc/systemd/system/hactl-etcd.service.d/spoilt.conf; systemctl daemon-reload; systemctl reset-failed hactl-etcd; systemctl restart --no-block hactl-etcd"
)

// A member whose data are damaged is rebuilt by its master's agent, while clients write.
func TestADamagedMemberIsMadeAnew(t *testing.T) {
	m := controlPlane.Copy(t) // a member is rebuilt at most once a day
	w := m.writer(t, "m1", "m2")
	began := time.Now()
	m.shell(t, "m3", damage)
	m.awaitEvent(t, "m3", "the member to be made anew", began, "hactl-etcd", func(e event.Event) bool { return e.Action == "rejoin" && e.Result == "ok" })
	m.healthy(t, three...)
	w.progress(t, "with all members again")
	w.lost(t)
}

// A host whose etcd member fails for good gives up: balancers drain it, singletons leave it, and
// status and events say so. It reboots only if that is allowed and no other host is rebooting. Once
// repaired, it is a master like the others again.
func TestAHostBeyondHelp(t *testing.T) {
	m := controlPlane.Copy(t)
	w := m.writer(t, "m1", "m2")

	// It may reboot, but m1 did so a moment ago, and only one host may.
	m.configureAt(t, nil, "watchdog: {reboot: allowed}\n", three...)
	m.shell(t, "m3", "systemctl restart hactl-agent")
	m.healthy(t, three...)
	etcd := m.etcdClient(t, "m1")
	m.put(t, etcd, rebootKey, "m1")
	boots, others := m.boots(t, "m3"), m.boots(t, "m1")+m.boots(t, "m2")
	began := time.Now()
	m.giveAll(t, "m3")
	m.shell(t, "m3", spoil)
	m.givenUp(t, "m3", began)
	w.progress(t, "with a host beyond help")
	refused := m.awaitEvent(t, "m1", "a reboot that is refused", began, "host", func(e event.Event) bool { return e.Master == "m3" && e.Action == "reboot" })
	if !strings.Contains(refused.Result, "m1 rebooted less than") || m.boots(t, "m3") != boots {
		t.Errorf("while m1 reboots: %+v, %d boots, before %d", refused, m.boots(t, "m3"), boots)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must.Get(etcd.Delete(ctx, rebootKey))(t)
	testwait.For(t, "the reboot of m3", patience, func() error {
		if n := m.boots(t, "m3"); n != boots+1 {
			return fmt.Errorf("%d boots, before %d", n, boots)
		}
		return nil
	})
	m.awaitEvent(t, "m1", "the reboot as an event", refused.Time, "host", func(e event.Event) bool {
		return e.Master == "m3" && e.Action == "reboot" && e.Result == "ok"
	})
	if got := m.boots(t, "m1") + m.boots(t, "m2"); got != others {
		t.Errorf("m1 and m2 were booted %d times, before %d", got, others)
	}
	// It is repaired while it boots: systemd considers a boot complete only when no unit is
	// starting any more.
	m.shell(t, "m3", heal)
	m.takenBack(t, "m3", began)
	m.healthy(t, three...)
	w.lost(t)
}

// rebootKey exists in etcd as long as no other host may reboot (package agent).
const rebootKey = "/hactl/watchdog/reboot"

// givenUp waits until a host has given up, and every host reports that.
func (m *masters) givenUp(t *testing.T, host string, after time.Time) {
	t.Helper()
	asked := time.Now()
	mark := m.awaitEvent(t, "m1", "the mark as an event", after, "host", func(e event.Event) bool { return e.Master == host && e.Action == "mark" })
	if !strings.Contains(mark.Reason, "hactl-etcd: hold (ends again and again") {
		t.Errorf("the mark's reason: %+v", mark)
	}
	for _, n := range []string{"m1", "m2"} {
		testwait.For(t, host+" to be drained by the balancer of "+n, patience, func() error { return m.drained(t, n, host, true) })
	}
	testwait.For(t, "the singletons to leave "+host, patience, func() error {
		for _, s := range m.report(t, "m1").Singletons {
			if s.Holder == "" || s.Holder == host || slices.Contains(s.Waiting, host) {
				return fmt.Errorf("%+v", s)
			}
		}
		return nil
	})
	m.oneOfEach(t)
	o := m.run(t.Context(), "m2", "status")
	if o.code != 4 || !strings.Contains(o.stdout, host+" is quarantined") {
		t.Errorf("status: %v", o)
	}
	t.Logf("measure: given up after %.0fs: %s", time.Since(asked).Seconds(), mark.Reason)
}

// takenBack waits until a repaired host is treated like the others again.
func (m *masters) takenBack(t *testing.T, host string, after time.Time) {
	t.Helper()
	m.awaitEvent(t, "m1", "the end of the mark as an event", after, "host", func(e event.Event) bool { return e.Master == host && e.Action == "unmark" })
	for _, n := range []string{"m1", "m2"} {
		testwait.For(t, host+" to be used by the balancer of "+n, patience, func() error { return m.drained(t, n, host, false) })
	}
}

// drained returns an error unless the balancer of a host has drained a master's API server (want),
// or uses it (not want).
func (m *masters) drained(t *testing.T, host, backend string, want bool) error {
	t.Helper()
	o := m.run(t.Context(), host, "lb", "status", "-o", "json")
	var s struct {
		Backends []struct {
			Name            string
			Drained, Usable bool
		}
	}
	if err := o.decode(&s); err != nil {
		return err
	}
	for _, b := range s.Backends {
		if b.Name == backend && b.Drained == want && b.Usable != want {
			return nil
		}
	}
	return fmt.Errorf("want %s drained = %v: %v", backend, want, o)
}

// boots returns how often a host was booted.
func (m *masters) boots(t *testing.T, host string) int {
	t.Helper()
	h := must.Get(m.Named(host))(t)
	return must.Get(h.Status(t.Context()))(t).Boots
}

func (m *masters) put(t *testing.T, c *clientv3.Client, key, value string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must.Get(c.Put(ctx, key, value))(t)
}
