//go:build faults

package vip

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/vip/link"
	"github.com/hactl/hactl/test/must"
)

// The kernel removes what a killed or frozen process leaves behind (kube-vip/kube-vip#996).
func TestTheKernelRemovesIt(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	// holder also wants all others to be without it. On a busy machine it may move meanwhile; then a standby
	// is struck, which proves less, but nothing wrong.
	first := l.holder()
	first.kill("vip")
	second := l.holder(first)
	second.signal("vip", syscall.SIGSTOP)
	l.holder(first, second)
	second.signal("vip", syscall.SIGCONT)
	second.says("stands by")
	l.holder(first)
}

// A holder that is cut off gives the address up. Until then, the next one must not find it a duplicate
// (kube-vip/kube-vip#523). In the middle of that, the next one loses its power.
func TestPartitionThenPowerCut(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	first := l.settled()
	first.cutOff()
	second := l.holder(first)
	if !strings.Contains(l.read("log"), "the holder has fallen silent") {
		t.Error("the others waited for the lease to expire")
	}
	second.cutOff()
	second.kill("etcd", "lb", "vip")
	l.nobodyHolds() // one member is no quorum
	first.connect()
	l.holder(second)
}

// A client that only listens, like a watch, would not notice by itself that the address has gone. It reconnects
// at once, and must not reach the old holder again.
func TestAHolderThatIsCutOffResetsItsClients(t *testing.T) {
	l := newLab(t, "")
	taps := l.taps()
	l.startAll()
	first := l.settled()
	c := must.Get(tls.Dial("tcp", l.v4+":6443", l.trust()))(l)
	defer c.Close()
	l.sends(taps[first], 1, announcement) // the next one is due after the takeover
	// The other masters' API servers are on the test's own address.
	first.sh(fmt.Sprintf("nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; add rule ip t c iif eth0 ip saddr != %s drop; "+
		"add rule ip t c tcp sport %d-%d tcp sport != %d drop; "+
		"add table arp t; add chain arp t c { type filter hook input priority 0; }; add rule arp t c arp saddr ip != %[1]s drop'",
		l.ip4(1), firstAPIPort, firstAPIPort+2, firstAPIPort+slices.Index(l.masters, first)))
	must.Do(l, c.SetReadDeadline(time.Now().Add(10*time.Second))) // before its first keep-alive, which the next holder would reset
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client reads: %v", err)
	}
	again := must.Get(net.Dial("tcp", l.v4+":6443"))(l)
	defer again.Close()
	second := l.holder(first)
	if strings.Contains(first.sh("ss -Htan"), again.LocalAddr().String()) {
		t.Error("the client has reconnected to the old holder")
	}
	l.sends(taps[second], 1, announcement)
	if old := taps[first].times(announcement); old[len(old)-1].After(taps[second].times(announcement)[0]) {
		t.Error("the old holder has announced the address after the new one")
	}
}

// listening opens a connection that sends nothing more, not even keep-alives, and waits until the holder has listed it.
func (l *lab) listening(address string) net.Conn {
	l.Helper()
	conf := l.trust()
	conf.NextProtos = []string{"http/1.1"}
	c := must.Get(tls.DialWithDialer(&net.Dialer{KeepAlive: -1}, "tcp", net.JoinHostPort(address, "6443"), conf))(l)
	l.Cleanup(func() { _ = c.Close() })
	l.awaitListed(c, true)
	return c
}

func (l *lab) awaitListed(c net.Conn, want bool) {
	l.Helper()
	lock := must.Get(l.client.Lock(config.VIPSingleton))(l)
	l.await("the note", func() error {
		ctx, cancel := context.WithTimeout(l.Context(), 5*time.Second)
		defer cancel()
		note, err := lock.Note(ctx)
		if err != nil || strings.Contains(string(note), strconv.Quote(c.LocalAddr().String())) != want {
			return errors.Join(err, fmt.Errorf("it is %s", note))
		}
		return nil
	})
}

func (l *lab) awaitReset(c net.Conn) {
	l.Helper()
	must.Do(l, c.SetReadDeadline(time.Now().Add(patience/4)))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		l.Errorf("the client of %s reads: %v", c.RemoteAddr(), err)
	}
}

// The first packet to each client is lost.
func TestAPowerCutLeavesNoWatchHanging(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	first := l.settled()
	clients := []net.Conn{l.listening(l.v4), l.listening(l.v6)}
	l.sh(fmt.Sprintf("nft 'add table inet t%[1]d; add chain inet t%[1]d c { type filter hook input priority 0; }; "+
		"add rule inet t%[1]d c ip saddr %[2]s tcp sequence 0 numgen inc mod 1000 0 drop; "+
		"add rule inet t%[1]d c ip6 saddr %[3]s tcp sequence 0 numgen inc mod 1000 0 drop'", l.n, l.v4, l.v6))
	first.cutOff()
	first.kill("etcd", "lb", "vip")
	for _, c := range clients {
		l.awaitReset(c)
		l.awaitListed(c, false)
	}
}

// A holder that begins a new lease still has its connections, and tickles its own clients.
func TestATickleEndsNoConnectionThatWorks(t *testing.T) {
	l := newLab(t, "")
	l.masters[0].start("vip")
	l.holder()
	c := l.listening(l.v4)
	counter := fmt.Sprintf("inet t%d c", l.n)
	l.sh(fmt.Sprintf("nft 'add table inet t%d; add chain %s { type filter hook input priority 0; }; add rule %[2]s ip saddr %s tcp sequence 0 counter'",
		l.n, counter, l.v4))
	l.masters[0].kill("vip")
	l.masters[0].start("vip")
	l.await("two tickles", func() error {
		if rules := l.sh("nft list chain " + counter); regexp.MustCompile(`packets [01] `).MatchString(rules) {
			return errors.New(rules)
		}
		return nil
	})
	must.Get(c.Write([]byte("GET / HTTP/1.0\r\n\r\n")))(l)
	must.Get(c.Read(make([]byte, 1)))(l)
}

func TestANewHolderDetectsNoDuplicate(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	first := l.settled()
	first.signal("vip", syscall.SIGSTOP)
	first.sh(fmt.Sprintf("ip address replace %s/128 dev eth0 nodad valid_lft 600 preferred_lft 0", l.v6))
	l.await("another master to use the IPv6 address", func() error {
		for _, m := range l.others(first) {
			if have := strings.Join(m.virtual(), ""); strings.Contains(have, l.v6) && !strings.Contains(have, "tentative") {
				return nil
			}
		}
		return errors.New("none does")
	})
}

// A stall of etcd takes the address away, but costs no process (kube-vip/kube-vip#282). A balancer that
// hangs costs the address.
func TestStalls(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	l.holder()
	for _, m := range l.masters {
		m.signal("etcd", syscall.SIGSTOP)
	}
	l.nobodyHolds()
	for _, m := range l.masters {
		m.signal("etcd", syscall.SIGCONT)
	}
	holder := l.settled() // so all three processes are still there
	holder.signal("lb", syscall.SIGSTOP)
	l.holder(holder)
	holder.says("balancer")
}

func TestLinksRestart(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	// It is no source (kube-vip/kube-vip#1017), which is also how a node finds its address (#741), and it is
	// not the first address, which flannel takes (#1385).
	unobtrusive := func() {
		t.Helper()
		m := l.holder()
		for to, own := range map[string]string{l.ip4(1): l.ip4(m.host), l.ip6(1): l.ip6(m.host), l.ip6(8): l.ip6(m.host)} {
			if route := m.sh("ip route get " + to); !strings.Contains(route, "src "+own+" ") {
				t.Errorf("on %s: %s", m.name, route)
			}
		}
		if first, _, _ := strings.Cut(m.sh("ip -o -4 address show dev eth0"), "\n"); !strings.Contains(first, l.ip4(m.host)) {
			t.Errorf("the first address of %s: %s", m.name, first)
		}
	}
	unobtrusive()

	// networkd removes addresses that it does not know (acassen/keepalived#1385).
	m := l.holder()
	m.sh(fmt.Sprintf("ip address del %s/32 dev eth0; ip address del %s/128 dev eth0", l.v4, l.v6))
	unobtrusive()

	// The machine's own address comes back after it, before the process can react.
	m = l.holder()
	m.signal("vip", syscall.SIGSTOP)
	m.sh(fmt.Sprintf("ip address del %[1]s/24 dev eth0; ip address add %[1]s/24 dev eth0", l.ip4(m.host)))
	m.signal("vip", syscall.SIGCONT)
	l.await("the own address to be first", func() error {
		if list := m.sh("ip -o -4 address show dev eth0"); strings.Contains(list[:strings.Index(list, l.ip4(m.host))], l.v4) {
			return errors.New(list)
		}
		return nil
	})
	unobtrusive()

	// Every master's interface is created again, as a VLAN is with its bond (acassen/keepalived#2564).
	for _, m := range l.masters {
		m.sh("ip link del eth0")
	}
	for _, m := range l.masters {
		m.plug()
	}
	unobtrusive()
}

func TestAForeignOwnerIsNamed(t *testing.T) {
	l := newLab(t, "")
	stranger := l.machine("x", 99)
	stranger.sh(fmt.Sprintf("ip address add %s/24 dev eth0; ip address add %s/64 dev eth0 nodad", l.v4, l.v6))
	for _, address := range []string{l.v4, l.v6} { // as preflight asks
		here := must.Get(link.Place{Address: netip.MustParseAddr(address)}.Find())(l)
		l.await("the owner of "+address, func() error {
			if mac, err := here.Stranger(t.Context(), []string{l.ip4(11)}); mac.String() != stranger.mac() {
				return errors.Join(fmt.Errorf("it is %q", mac), err)
			}
			return nil
		})
		if mac, err := here.Stranger(t.Context(), []string{l.ip4(99)}); mac != nil || err != nil {
			t.Errorf("a known machine with %s: %s, %v", address, mac, err)
		}
	}
	// The record names a holder, as after a restore beside the original cluster.
	lock := must.Get(l.client.Lock(config.VIPSingleton))(l)
	l.await("a record", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		rec, err := lock.Read(ctx)
		if err == nil {
			_, err = lock.Take(ctx, rec, lease.Claim{ID: "old", Holder: "m1", Address: l.v4 + "," + l.v6, TTL: time.Second})
		}
		return err
	})
	l.startAll()
	for _, m := range l.masters {
		m.says(l.v4 + ": " + stranger.mac())
	}
	if strings.Contains(l.read("log"), "the lease begins") {
		t.Error("the address was taken from its owner")
	}
	stranger.cutOff()
	l.holder()
}

// awaitWrites waits until so many writes have arrived in all.
func (l *lab) awaitWrites(want int64) {
	l.Helper()
	l.await("writes", func() error {
		if got := l.writes.Load(); got < want {
			return fmt.Errorf("%d of %d have arrived", got, want)
		}
		return nil
	})
}

// A master shuts down while writes overlap on its connections, so that these never pause. None fails.
func TestAShutdownFailsNoWrite(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	first := l.settled()
	var writers sync.WaitGroup
	defer writers.Wait()
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	for _, address := range []string{l.v4, l.v6} {
		write := l.writer(address)
		for _, takes := range []time.Duration{time.Millisecond, 3 * time.Millisecond, 300 * time.Millisecond} {
			writers.Go(func() {
				for writing.Err() == nil {
					if err := write(takes); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
	}
	l.awaitWrites(l.writes.Load() + 100)
	first.stopping.Store(true)
	first.signal("vip", syscall.SIGTERM)
	first.says("hands over")
	l.awaitWrites(l.writes.Load() + 500) // its --shutdown-delay-duration
	must.Do(l, errors.Join(first.api.Shutdown(t.Context()), first.parts["vip"].Wait()))
	if have := first.virtual(); len(have) > 0 {
		t.Errorf("a stopped master has %q", have)
	}
	first.kill("lb", "etcd")
	l.holder(first)
	l.awaitWrites(l.writes.Load() + 100)
}

// While the API server stays, the balancer has to close the connections itself. It waits for the answer
// to a write, and an idle client finds its connection closed before the next one.
func TestAnOrderedMove(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	to := l.others(l.settled())[0]
	slow, idle := l.writer(l.v4), l.writer(l.v6)
	for range 2 { // after two, HTTP/2 has exchanged its settings
		must.Do(l, errors.Join(slow(0), idle(0)))
	}
	lock := must.Get(l.client.Lock(config.VIPSingleton))(l)
	l.await("etcd", func() error { return l.client.Check(t.Context()) })
	answer := make(chan error, 1)
	go func() { answer <- slow(2 * time.Second) }()
	l.awaitWrites(5)
	must.Do(l, lock.Move(t.Context(), to.name, "the test"))
	l.holder(l.others(to)...)
	must.Do(l, errors.Join(<-answer, slow(0), idle(0)))
}

// Each client sends its SYN only once, while the holder's balancer ignores new clients. The holder's process ends.
func TestAPlannedMoveLosesNoSYN(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	first := l.settled()
	slow := l.writer(l.v4)
	must.Do(l, errors.Join(slow(0), slow(0)))
	first.stopping.Store(true) // so the move waits for this connection
	first.signal("vip", syscall.SIGTERM)
	first.says("hands over")
	l.await("new clients to be ignored", func() error {
		for _, address := range []string{l.v4, l.v6} {
			if c, err := net.DialTimeout("tcp", net.JoinHostPort(address, "6443"), 200*time.Millisecond); err == nil {
				return errors.Join(errors.New("one was accepted"), c.Close())
			}
		}
		return nil
	})
	chain := fmt.Sprintf("inet t%d c", l.n)
	l.sh(fmt.Sprintf("nft 'add table inet t%d; add chain %s { type filter hook output priority 0; }; "+
		"add rule %[2]s ip daddr %[3]s tcp flags syn numgen inc mod 1000 != 0 drop; add rule %[2]s ip6 daddr %[4]s tcp flags syn numgen inc mod 1000 != 0 drop; "+
		"add rule %[2]s oif %[5]s tcp dport 6443 tcp flags syn counter'", l.n, chain, l.v4, l.v6, l.bridge()))
	var clients sync.WaitGroup
	defer clients.Wait()
	for _, address := range []string{l.v4, l.v6} {
		clients.Go(func() {
			c, err := tls.DialWithDialer(&net.Dialer{Timeout: patience / 4}, "tcp", net.JoinHostPort(address, "6443"), l.trust())
			if err != nil {
				t.Error(err)
				return
			}
			_ = c.Close()
		})
	}
	l.await("both SYNs", func() error {
		if rules := l.sh("nft list chain " + chain); !strings.Contains(rules, "packets 2 ") {
			return errors.New(rules)
		}
		return nil
	})
	must.Do(l, errors.Join(first.api.Shutdown(t.Context()), first.parts["vip"].Wait()))
}

// A fifth of the packets to and from the API servers are lost, and no others, so that the other masters have
// no reason to take the address. The holder resets its clients, instead of waiting for a pause to close them in.
func TestAHolderThatLosesPacketsYields(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	first := l.settled()
	client := l.listening(l.v4)
	lose := func(match string) string { // at the receiver: TCP does not count what its own machine drops as sent
		return fmt.Sprintf("nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; "+
			"add rule ip t c %s %d-%d numgen random mod 5 0 drop'", match, firstAPIPort, firstAPIPort+2)
	}
	first.sh(lose("tcp sport"))
	l.sh(lose("ip saddr " + l.ip4(first.host) + " tcp dport"))
	l.holder(first)
	l.awaitReset(client)
	l.await("the reason", func() error {
		if !strings.Contains(l.read("log"), `reason="this master loses packets"`) {
			return errors.New("it is not in the log")
		}
		return nil
	})
}

func TestHooks(t *testing.T) {
	l := newLab(t, "vipHooks: {take: [/bin/sh, DIR/hook, take], release: [/bin/sh, DIR/hook, release], timeout: 1s}")
	// The first take hangs.
	must.Do(l, os.WriteFile(filepath.Join(l.dir, "hook"), []byte(`cd "${0%/*}"
echo "$1 $HACTL_VIP_MASTER $HACTL_VIP_TOKEN $HACTL_VIP" >>calls
if mkdir hung 2>/dev/null; then echo no answer from the cloud; sleep 600; fi
`), 0o600))
	calls := func(n int) (found [][]string) {
		t.Helper()
		l.await(fmt.Sprint(n, " calls"), func() error {
			if found = regexp.MustCompile(`(\w+) (m\d) (\d+) `+l.v4+","+l.v6).FindAllStringSubmatch(l.read("calls"), -1); len(found) < n {
				return errors.New(l.read("calls"))
			}
			return nil
		})
		return found
	}
	named := func(call []string) *machine { return l.masters[call[2][1]-'1'] }
	l.startAll()
	named(calls(1)[0]).says("take hook: killed after 1s: no answer from the cloud")

	holder := named(calls(3)[2])
	var info etcdlock.Info
	l.await("the lease", func() (err error) {
		info, err = etcdlock.Get(t.Context(), l.client, config.VIPSingleton, false)
		return err
	})
	holder.kill("vip")
	holder.start("vip") // it owes a release
	all := calls(5)
	var last int64
	for i, want := range []string{"take", "release", "take", "release", "take"} {
		token, _ := strconv.ParseInt(all[i][3], 10, 64)
		if all[i][1] != want || (token > last) != (want == "take") || token < last || i == 2 && token != info.Token {
			t.Fatalf("the second lease has the token %d; the calls:\n%s", info.Token, l.read("calls"))
		}
		last = token
	}
}

// The release of a master that has failed reaches the cloud after the take of its successor. The cloud's agent
// has also given each master a permanent copy of the address.
func TestALateReleaseIsRepaired(t *testing.T) {
	l := newLab(t, "vipHooks: {take: [/bin/sh, DIR/take], release: [/bin/sh, DIR/release], repeat: true}")
	must.Do(l, os.WriteFile(filepath.Join(l.dir, "take"), []byte(`cd "${0%/*}"
if [ -e refuse ]; then echo the cloud refuses; exit 1; fi
printf %s "$HACTL_VIP_MASTER" >route`), 0o600))
	must.Do(l, os.WriteFile(filepath.Join(l.dir, "release"), []byte(`cd "${0%/*}"; : >route; echo released >calls`), 0o600))
	routed := func(not *machine) (to *machine) {
		t.Helper()
		l.await("a route", func() error {
			name := l.read("route")
			if i := slices.IndexFunc(l.masters, func(m *machine) bool { return m.name == name && m != not }); i >= 0 {
				to = l.masters[i]
				return nil
			}
			return fmt.Errorf("it leads to %q", name)
		})
		return to
	}
	l.startAll()
	first := routed(nil)
	first.kill("vip")
	routed(first)
	must.Do(l, os.WriteFile(filepath.Join(l.dir, "calls"), nil, 0o600))
	first.start("vip") // it owes a release
	l.await("the release", func() error {
		if l.read("calls") == "" {
			return errors.New("it has not run")
		}
		return nil
	})
	holder := routed(nil)

	for _, m := range l.masters {
		m.sh("ip address replace " + l.v4 + "/32 dev eth0 valid_lft forever preferred_lft 0")
	}
	must.Do(l, os.WriteFile(filepath.Join(l.dir, "refuse"), nil, 0o600))
	holder.says("take hook: exit status 1: the cloud refuses")
	holder.says("holding")
	must.Do(l, errors.Join(os.Remove(filepath.Join(l.dir, "route")), os.Remove(filepath.Join(l.dir, "refuse"))))
	if have := strings.Join(routed(nil).virtual(), ""); !strings.Contains(have, "valid_lft forever") {
		t.Errorf("the permanent copy was changed: %s", have)
	}
}
