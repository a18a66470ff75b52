//go:build lab

package masters

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/whole"
)

// While clients write, a cluster grows from one master to three. Then a master leaves and returns, and one
// is replaced by another machine.
func TestGrowLeaveReplace(t *testing.T) {
	m := up(t, 4)
	m.configure(t, "m1")
	m.bootstrap(t, []string{"m1"})
	m.healthy(t, "m1")
	m.refused(t, "m1", 3, "last master", "leave")
	w := m.writer(t, "m1")

	// Grow: the new configuration is copied to all, the new masters join, and the old one applies
	// it.
	m.configure(t, three...)
	m.bootstrap(t, []string{"m2", "m3"})
	m.bootstrap(t, []string{"m1"})
	m.healthy(t, three...)
	w.progress(t, "while the cluster has grown")

	// A master leaves, stays out, and comes back as a new one.
	m.must(t, "m3", "leave")
	if v := m.voters(t, "m1"); !slices.Equal(v, []string{"m1", "m2"}) {
		t.Errorf("voters %v after m3 has left", v)
	}
	m.refused(t, "m3", 3, "cannot return as the same member", "bootstrap")
	m.powerOff(t, "m3")
	m.powerOn(t, "m3")
	if o := m.command(t.Context(), "m3", "systemctl", "is-active", "hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-lb.socket", "hactl-agent", "kubelet"); strings.Contains(strings.ReplaceAll(o.stdout, "inactive", ""), "active") {
		t.Errorf("a master that left runs something after its boot: %v", o)
	}
	m.must(t, "m3", "reset", "--yes")
	m.must(t, "m3", "reset", "--yes") // there is nothing left
	m.bootstrapJoin(t, "m3")
	m.healthy(t, three...)

	m.refused(t, "m3", 3, "hactl leave first", "reset", "--yes")

	// A dead machine is replaced by another one.
	m.powerOff(t, "m3")
	m.refused(t, "m2", 3, "would be healthy", "leave")
	m.configure(t, "m1", "m2", "m4")
	m.bootstrap(t, []string{"m4"})
	m.bootstrap(t, []string{"m1", "m2"})
	m.healthy(t, "m1", "m2", "m4")
	w.lost(t)
	t.Run("the replaced master comes back", m.replacedComesBack)
}

// bootstrapJoin makes one machine join.
func (m *masters) bootstrapJoin(t *testing.T, host string) {
	t.Helper()
	o := m.must(t, host, "join")
	t.Logf("measure: join of %s: %.1fs", host, o.took.Seconds())
}

// empty is wipe for a host on which nobody writes cluster.yaml and the token again.
func (m *masters) empty(t *testing.T, host string) {
	t.Helper()
	m.wipe(t, host)
	m.shell(t, host, "rm /etc/hactl/cluster.yaml /etc/hactl/token")
}

// wipe gives a host a new disk, with only cluster.yaml and the token on it.
func (m *masters) wipe(t *testing.T, host string) {
	t.Helper()
	const token = "/etc/hactl/token"
	text, secret := m.read(t, host, whole.ConfigFile), m.read(t, host, token)
	h := must.Get(m.Named(host))(t)
	must.Do(t, h.Erase(t.Context()))
	m.powerOn(t, host)
	if m.whole != nil {
		must.Do(t, node.Adapt(t.Context(), h))
	}
	m.write(t, host, whole.ConfigFile, string(text), 0o644)
	m.write(t, host, token, string(secret), 0o600)
}

// knock opens one connection after the other to an address, until the returned func is called,
// which reports those that were refused.
func (m *masters) knock(t *testing.T, address string) (stop func()) {
	return m.untilStopped(t, func(ctx context.Context) error {
		conn, err := m.DialContext(ctx, "tcp", address)
		if err == nil {
			hangUp(conn)
		}
		return err
	})
}

// ask connects to a master's balancer again and again, which has to answer with an API server's
// certificate.
func (m *masters) ask(t *testing.T, host string) (stop func()) {
	return m.untilStopped(t, func(ctx context.Context) error {
		conn, err := m.DialContext(ctx, "tcp", host+":6443")
		if err != nil {
			return err
		}
		defer hangUp(conn)
		return tls.Client(conn, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13}).HandshakeContext(ctx)
	})
}

// hangUp resets a connection. A closed one would keep its port for another minute, and there are
// only 28,000.
func hangUp(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
}

// untilStopped calls do again and again, until the returned func is called, which reports errors
// and the longest wait.
func (m *masters) untilStopped(t *testing.T, do func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	var faults []error
	var longest time.Duration
	times := 0
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			began := time.Now()
			err := do(ctx)
			if ctx.Err() != nil {
				return
			}
			times, longest = times+1, max(longest, time.Since(began))
			if err != nil {
				faults = append(faults, err)
			}
			sleep.For(ctx, 10*time.Millisecond) // leave some processor time to the hosts
		}
	}()
	return func() {
		t.Helper()
		cancel()
		<-done
		if times == 0 || len(faults) > 0 {
			t.Errorf("%d of %d connections failed: %v", len(faults), times, errors.Join(faults[:min(len(faults), 8)]...))
		}
		t.Logf("measure: the longest of %d connections took %.2f s", times, longest.Seconds())
	}
}
