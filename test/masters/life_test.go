//go:build lab

package masters

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/whole"
)

// While clients write, a cluster grows from one master to three. Then a master leaves and returns, one
// loses its disk, and one is replaced by another machine.
func TestGrowLeaveReplace(t *testing.T) {
	m := up(t, 4)
	all := []string{"m1", "m2", "m3"}
	m.configure(t, "m1")
	m.bootstrap(t, []string{"m1"})
	m.healthy(t, "m1")
	m.refused(t, "m1", 3, "last master", "leave")
	w := m.writer(t, "m1")

	// Grow: the new configuration is copied to all, the new masters join, and the old one applies
	// it.
	m.configure(t, all...)
	m.bootstrap(t, []string{"m2", "m3"})
	m.bootstrap(t, []string{"m1"})
	m.healthy(t, all...)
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
	m.healthy(t, all...)

	// A machine loses its disk and comes back under its old name.
	m.wipe(t, "m3")
	m.bootstrapJoin(t, "m3")
	m.healthy(t, all...)
	m.refused(t, "m3", 3, "hactl leave first", "reset", "--yes")

	// A dead machine is replaced by another one.
	m.powerOff(t, "m3")
	m.refused(t, "m2", 3, "would be healthy", "leave")
	m.configure(t, "m1", "m2", "m4")
	m.bootstrap(t, []string{"m4"})
	m.bootstrap(t, []string{"m1", "m2"})
	m.deleteNode(t, "m1", "m3")
	m.healthy(t, "m1", "m2", "m4")
	w.lost(t)
	m.addonsReady(t)
}

// bootstrapJoin makes one machine join.
func (m *masters) bootstrapJoin(t *testing.T, host string) {
	t.Helper()
	o := m.must(t, host, "join")
	t.Logf("measure: join of %s: %.1fs", host, o.took.Seconds())
}

// wipe erases a host as if it had a new disk, except for the files that its user would write again.
func (m *masters) wipe(t *testing.T, host string) {
	t.Helper()
	if m.whole != nil {
		m.replaceDisk(t, host)
		return
	}
	o := m.command(t.Context(), host, "sh", "-c", "rm -rf /etc/systemd/system/*hactl* /etc/systemd/system/kube-apiserver* /etc/systemd/system/podmaster* /etc/kubernetes /var/lib/hactl/*")
	if o.code != 0 {
		t.Fatal(o)
	}
	m.powerOff(t, host)
	// Boot, and remove what the dying processes wrote meanwhile.
	m.powerOn(t, host)
	if o := m.command(t.Context(), host, "sh", "-c", "rm -rf /etc/kubernetes /var/lib/hactl/*"); o.code != 0 {
		t.Fatal(o)
	}
}

// empty is wipe for a host on which nobody writes cluster.yaml and the token again.
func (m *masters) empty(t *testing.T, host string) {
	t.Helper()
	m.wipe(t, host)
	m.shell(t, host, "rm /etc/hactl/cluster.yaml /etc/hactl/token")
}

// replaceDisk gives a node a new disk, with only cluster.yaml and the token on it.
func (m *masters) replaceDisk(t *testing.T, host string) {
	t.Helper()
	const token = "/etc/hactl/token"
	text, secret := m.read(t, host, whole.ConfigFile), m.read(t, host, token)
	h, err := m.Named(host)
	succeeds(t, err)
	succeeds(t, h.Erase(t.Context()))
	m.powerOn(t, host)
	succeeds(t, node.Adapt(t.Context(), h))
	m.write(t, host, whole.ConfigFile, string(text), 0o644)
	m.write(t, host, token, string(secret), 0o600)
}

// Masters are rebooted one by one, then one loses its power, then all at once; nothing that was
// acknowledged is lost.
func TestPower(t *testing.T) {
	m := shared(t)
	all := []string{"m1", "m2", "m3"}
	w := m.writer(t, all...)

	for _, h := range m.Hosts() {
		if err := h.Reboot(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.healthy(t, all...)
	}
	m.powerOff(t, "m2")
	w.progress(t, "with one master off")
	m.powerOn(t, "m2")
	m.healthy(t, all...)

	// All at once; they return in random order, and one stays off for a while.
	m.powerOff(t, all...)
	order := slices.Clone(all)
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	rand.New(rand.NewPCG(seed, 0)).Shuffle(3, func(i, j int) { order[i], order[j] = order[j], order[i] })
	began := time.Now()
	m.powerOn(t, order[:2]...)
	w.progress(t, "with two of three masters back: "+strings.Join(order[:2], ", "))
	t.Logf("measure: from power to the first writes: %.1fs", time.Since(began).Seconds())
	m.oneOfEach(t)
	m.powerOn(t, order[2])
	m.healthy(t, all...)
	t.Logf("measure: all back and healthy: %.1fs", time.Since(began).Seconds())
	m.frontDoors(t, all...)
	w.lost(t)
	m.addonsReady(t)
}

// Each unit is restarted and the others do not notice; the front door refuses no client. The
// kubelet runs too, and systemd has no complaint about the units.
func TestUnits(t *testing.T) {
	m := up(t, 1)
	m.configure(t, "m1")
	m.bootstrap(t, []string{"m1"})
	m.healthy(t, "m1")
	if o := m.command(t.Context(), "m1", "sh", "-c", "systemctl is-enabled kubelet && systemctl is-active kubelet"); o.code != 0 {
		t.Errorf("the kubelet: %v", o)
	}
	for _, unit := range []string{"hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-agent", "podmaster@kube-scheduler"} {
		before := m.pids(t, "m1")
		knocks := m.knock(t, "m1:6443")
		if o := m.command(t.Context(), "m1", "systemctl", "restart", unit); o.code != 0 {
			t.Fatal(o)
		}
		after := m.pids(t, "m1")
		knocks()
		for i, l := range strings.Split(before, "\n\n") {
			same := l == strings.Split(after, "\n\n")[i]
			if mine := strings.Contains(l, "Id="+unit+"."); same == mine {
				t.Errorf("%s was restarted: before %q, after %q", unit, l, strings.Split(after, "\n\n")[i])
			}
		}
		m.healthy(t, "m1")
	}
	before := m.pids(t, "m1")
	if o := m.command(t.Context(), "m1", "systemctl", "restart", "hactl.target"); o.code != 0 {
		t.Fatal(o)
	}
	m.healthy(t, "m1")
	after := strings.Split(m.pids(t, "m1"), "\n\n")
	for i, l := range strings.Split(before, "\n\n") {
		if l == after[i] {
			t.Errorf("the target's restart left %q alone", l)
		}
	}
	// The node's programs, and a backup that has begun, are not part of the target.
	const left = "pgrep -a '^(hactl|podmaster|kube-)' | grep -v -e ' lb pods ' -e ' config fetch' -e '/kube-proxy ' -e ' backup save '"
	if o := m.command(t.Context(), "m1", "sh", "-c", "systemctl stop hactl.target && ! "+left+" && systemctl start hactl.target"); o.code != 0 {
		t.Errorf("left running by the target's stop: %v", o)
	}
	m.healthy(t, "m1")
	if o := m.command(t.Context(), "m1", "sh", "-c", "systemd-analyze verify --man=no /etc/systemd/system/hactl*.service /etc/systemd/system/hactl-lb.socket /etc/systemd/system/hactl.target /etc/systemd/system/kube-apiserver.service /etc/systemd/system/podmaster@*.service"); o.code != 0 || strings.Contains(o.stderr, "/etc/systemd/system/") {
		t.Errorf("systemd-analyze verify: %v", o)
	}
	for _, unit := range []string{"hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-agent", "podmaster@kube-scheduler", "podmaster@kube-controller-manager"} {
		limit := "--threshold=20"
		if unit == "hactl-agent" {
			limit = "--threshold=21" // it is root, and handles the other users' files
		}
		if o := m.command(t.Context(), "m1", "systemd-analyze", "security", "--no-pager", limit, unit+".service"); o.code != 0 {
			t.Errorf("too exposed: %v", o)
		}
	}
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
			select {
			case <-ctx.Done():
			case <-time.After(time.Millisecond): // leave some processor time to the hosts
			}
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
