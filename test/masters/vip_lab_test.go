//go:build lab

package masters

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	virtualIP = "10.245.1.100"
	withVIP   = "frontDoor: {vip: " + virtualIP + "}\n"
)

// A running cluster gets a virtual IP, which survives failures, and is removed. test/faults/vip has more
// failures, and IPv6.
func TestVirtualIP(t *testing.T) {
	m := up(t, 3)
	m.write(t, "m1", "/etc/hactl/cluster.yaml", m.configText(t, three...)+"frontDoor: {vip: 10.245.1.1}\n", 0o644) // the test's own
	if o := m.run(t.Context(), "m1", "preflight"); o.code == 0 || !strings.Contains(o.stdout+o.stderr, "another machine has frontDoor.vip 10.245.1.1: ") {
		t.Errorf("a foreign owner is not named: %v", o)
	}
	m.apply(t, "", three...)
	if o := m.must(t, "m1", "kubeconfig"); !strings.Contains(o.stderr, "depends on one master") {
		t.Errorf("without a virtual IP: %s", o.stderr)
	}
	m.apply(t, withVIP, three...)
	m.vipHolder(t, three)

	t.Run("an ordered move", func(t *testing.T) {
		to := except(m.vipHolder(t, three))[0]
		m.must(t, "m1", "singleton", "move", "vip", "--to", to)
		if now := m.vipHolder(t, three); now != to {
			t.Errorf("it was moved to %s, and is on %s", to, now)
		}
		for _, n := range three { // as when the sandbox lacks something
			if log := m.shell(t, n, "journalctl --no-pager -o cat -u hactl-vip").stdout; strings.Contains(log, "not announced") {
				t.Errorf("%s:\n%s", n, log)
			}
		}
	})

	t.Run("a drill", func(t *testing.T) {
		holder := m.vipHolder(t, three)
		o := m.run(t.Context(), "m1", "drill", "run", "freeze-vip", "--yes", "--for=5s", "--max-gap=1m", "-o=json")
		var r drill.Report
		if err := json.Unmarshal([]byte(o.stdout), &r); err != nil || !r.Passed || r.Master != holder {
			t.Fatalf("%s held it; %v: %v", holder, err, o)
		}
		for _, c := range r.Clients {
			t.Logf("measure: %s: longest gap %.2fs, %d of %d failed %s", c.Client, c.Gap, c.Failed, c.Sent, c.Why)
		}
	})

	t.Run("two power cuts", func(t *testing.T) {
		first, conf := m.vipHolder(t, three), m.adminTLS(t)
		began := time.Now()
		m.powerOff(t, first)
		for m.shakeHands(t.Context(), conf) != nil && time.Since(began) < patience {
			sleep.For(t.Context(), 10*time.Millisecond)
		}
		t.Logf("measure: the address answers %.2fs after a power cut", time.Since(began).Seconds())
		last := m.vipHolder(t, except(first))
		second := except(first, last)[0]
		m.powerOff(t, second)
		testwait.For(t, "no holder without a quorum", patience, func() error {
			if o := m.run(t.Context(), last, "status"); m.hasVIP(t, last) || !strings.Contains(o.stdout, "on no master, since etcd has no quorum") {
				return errors.New(o.String())
			}
			return nil
		})
		m.powerOn(t, first, second)
		m.healthy(t, three...)
		m.vipHolder(t, three)
	})

	m.apply(t, "", three...)
	for _, n := range three {
		m.shell(t, n, "test ! -e /etc/systemd/system/hactl-vip.service")
		if m.hasVIP(t, n) {
			t.Errorf("the address is still on %s", n)
		}
	}
	m.must(t, "m1", "singleton", "rm", "--yes", "vip")
}

// The holder of the virtual IP restarts, reboots, goes into maintenance and leaves, and no write fails.
func TestVirtualIPDuringPlannedWork(t *testing.T) {
	m := up(t, 3) // adding the address to a snapshot would take longer
	m.apply(t, withVIP, three...)
	during := func(name string, work func(t *testing.T, holder string)) {
		t.Run(name, func(t *testing.T) { m.movesVIP(t, func(holder string) { work(t, holder) }) })
	}
	during("a restart of both units", func(t *testing.T, holder string) {
		m.shell(t, holder, "systemctl restart hactl-vip kube-apiserver")
		if m.says(t, holder, "hactl-lb", "without the API server's GOAWAY") == nil {
			t.Error("the balancer has closed connections itself")
		}
		m.healthy(t, three...)
	})
	during("a reboot", func(t *testing.T, holder string) {
		h := must.Get(m.Named(holder))(t)
		must.Do(t, h.Reboot(t.Context()))
		m.healthy(t, three...)
	})
	during("maintenance", m.maintain)
	during("all reboot in turn", func(t *testing.T, _ string) { m.patchAndReboot(t) })
	during("leave and reset", func(t *testing.T, holder string) {
		m.must(t, holder, "leave")
		m.must(t, holder, "reset", "--yes")
		m.shell(t, holder, "test ! -e /etc/systemd/system/hactl-vip.service")
		if m.hasVIP(t, holder) {
			t.Errorf("the address is still on %s", holder)
		}
		m.vipHolder(t, except(holder))
	})
}

// movesVIP checks that the work moves the virtual IP, and that no write at it fails.
func (m *masters) movesVIP(t *testing.T, work func(holder string)) {
	t.Helper()
	holder := m.vipHolder(t, three)
	token := m.report(t, holder).VIP.Token
	end := m.writeAtVIP(t)
	work(holder)
	end()
	if m.report(t, except(holder)[0]).VIP.Token == token {
		t.Error("the address has not moved")
	}
}

func except(names ...string) []string {
	return slices.DeleteFunc(slices.Clone(three), func(n string) bool { return slices.Contains(names, n) })
}

func (m *masters) hasVIP(t *testing.T, host string) bool {
	return strings.Contains(m.shell(t, host, "ip -o address").stdout, virtualIP+"/")
}

// vipHolder waits until one of the hosts has the address, and the others hear it. Status, the metrics and a
// new kubeconfig must agree.
func (m *masters) vipHolder(t *testing.T, hosts []string) (name string) {
	t.Helper()
	const metrics = `exec 3<>/dev/tcp/127.0.0.1/9446; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3`
	testwait.For(t, "one holder", time.Minute, func() error {
		v := m.report(t, hosts[0]).VIP
		if name = v.HeldBy(); !slices.Contains(hosts, name) || len(v.Waiting) < len(hosts)-1 {
			return fmt.Errorf("status has %+v", v)
		}
		for _, n := range hosts {
			says, gauge := "stands by, and hears "+name, 0
			if n == name {
				says, gauge = "holding", 1
			}
			if got := m.shell(t, n, "systemctl show -P StatusText hactl-vip").stdout; !strings.HasPrefix(got, says) || m.hasVIP(t, n) != (n == name) {
				return fmt.Errorf("%s holds it; %s says %q, and has it: %v", name, n, got, m.hasVIP(t, n))
			}
			if want := `hactl_vip_present{address="` + virtualIP + `"} ` + strconv.Itoa(gauge); !strings.Contains(m.shell(t, n, metrics).stdout, want) {
				return fmt.Errorf("%s lacks %s", n, want)
			}
		}
		script := hactl + " kubeconfig >/run/vip.conf && grep -F https://" + virtualIP + ":6443 /run/vip.conf && " +
			kubectl + " --kubeconfig /run/vip.conf --request-timeout 5s get namespaces"
		if o := m.command(t.Context(), hosts[0], "bash", "-c", script); o.code != 0 || o.stderr != "" {
			return errors.New(o.String())
		}
		return nil
	})
	return name
}

func (m *masters) shakeHands(ctx context.Context, conf *tls.Config) error {
	dialing, cancel := context.WithTimeout(ctx, 30*time.Millisecond) // a SYN would be repeated only after a second
	defer cancel()
	c, err := m.DialContext(dialing, "tcp", virtualIP+":6443")
	if err != nil {
		return err
	}
	defer c.Close()
	return tls.Client(c, conf).HandshakeContext(ctx)
}

// writeAtVIP writes with client-go, which repeats no write: two writers share a connection,
// and one connects for each write. end waits for more writes, and wants none to have failed.
func (m *masters) writeAtVIP(t *testing.T) (end func()) {
	t.Helper()
	conf := m.adminTLS(t)
	cfg := &rest.Config{Host: "https://" + virtualIP + ":6443"}
	base, _, err := rest.DefaultServerUrlFor(cfg)
	must.Do(t, err)
	ctx, stop := context.WithCancel(t.Context())
	var (
		writers sync.WaitGroup
		written atomic.Int64
	)
	write := func(client *http.Client, pause time.Duration) {
		var slowest time.Duration
		for ok := true; ok; ok = sleep.For(ctx, pause) && ctx.Err() == nil {
			began := time.Now()
			_, err := rest.NewRequestWithClient(base, "", rest.ClientContentConfig{}, client).Verb(http.MethodPost).AbsPath("/api/v1/namespaces/default/configmaps").
				SetHeader("Content-Type", "application/json").Body([]byte(`{"metadata":{"generateName":"vip-"}}`)).DoRaw(ctx)
			if err != nil && ctx.Err() == nil {
				t.Errorf("a write with pauses of %v, sent at %s: %v", pause, began.Format("15:04:05.000"), err)
				sleep.For(ctx, time.Second)
			}
			slowest = max(slowest, time.Since(began))
			written.Add(1)
		}
		client.CloseIdleConnections()
		t.Logf("measure: the slowest write with pauses of %v took %.2fs", pause, slowest.Seconds())
	}
	client := func(kept bool) *http.Client {
		return &http.Client{Timeout: time.Minute, Transport: &http.Transport{
			DialContext: m.DialContext, TLSClientConfig: conf.Clone(), ForceAttemptHTTP2: true, DisableKeepAlives: !kept,
		}}
	}
	shared := client(true)
	writers.Go(func() { write(shared, 50*time.Millisecond) })
	writers.Go(func() { write(shared, 170*time.Millisecond) })
	writers.Go(func() { write(client(false), 200*time.Millisecond) })
	halt := func() { stop(); writers.Wait() }
	t.Cleanup(halt)
	more := func() {
		t.Helper()
		want := written.Load() + 20
		testwait.For(t, "more writes", patience, func() error {
			if n := written.Load(); n < want {
				return fmt.Errorf("%d of %d", n, want)
			}
			return nil
		})
	}
	more()
	return func() {
		t.Helper()
		more()
		halt()
		t.Logf("measure: %d writes", written.Load())
	}
}
