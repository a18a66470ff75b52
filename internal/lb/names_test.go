package lb

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// dnsServer answers every query with its addresses, or with a failure if it has none.
type dnsServer struct {
	conn net.PacketConn
	mu   sync.Mutex
	ips  []string
	bad  string         // look-ups of this name fail
	asks map[string]int // queries by name
	hold chan struct{}  // answers are delayed until it is closed
}

func newDNS(t *testing.T) (*dnsServer, *net.Resolver) {
	t.Helper()
	conn := must.Get(net.ListenPacket("udp", "127.0.0.1:0"))(t)
	d := &dnsServer{conn: conn, asks: map[string]int{}}
	done := make(chan struct{})
	go func() { defer close(done); d.serve() }()
	t.Cleanup(func() { _ = conn.Close(); <-done })
	return d, &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		var dialer net.Dialer
		return dialer.DialContext(ctx, "udp", conn.LocalAddr().String())
	}}
}

func (d *dnsServer) says(ips ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ips = ips
}

// fails makes the look-ups of one name fail.
func (d *dnsServer) fails(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.bad = name
}

func (d *dnsServer) asked() (all int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.asks {
		all += n
	}
	return all
}

func (d *dnsServer) askedFor(name string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.asks[name]
}

func (d *dnsServer) serve() {
	buf := make([]byte, 512)
	for {
		n, from, err := d.conn.ReadFrom(buf)
		if err != nil {
			return
		}
		if answer := d.answer(buf[:n]); answer != nil {
			d.mu.Lock()
			hold := d.hold
			d.mu.Unlock()
			if hold != nil {
				<-hold
			}
			_, _ = d.conn.WriteTo(answer, from)
		}
	}
}

// answer returns a message (RFC 1035, 4.1) with the question and an A record for each address.
func (d *dnsServer) answer(query []byte) []byte {
	const header, typeA, ok, failed = 12, 1, 0x8180, 0x8182
	end, name := header, ""
	for end < len(query) && query[end] != 0 {
		name += string(query[end+1:min(len(query), end+1+int(query[end]))]) + "."
		end += 1 + int(query[end])
	}
	end += 5 // the label of the root, the type and the class
	if end > len(query) {
		return nil
	}
	question := query[header:end]
	d.mu.Lock()
	defer d.mu.Unlock()
	ips := slices.Clone(d.ips)
	d.asks[name]++
	flags := uint16(ok)
	if len(ips) == 0 || d.bad != "" && strings.HasPrefix(name, d.bad) { // also with a suffix from resolv.conf
		flags = failed
	}
	if binary.BigEndian.Uint16(question[len(question)-4:]) != typeA || flags == failed {
		ips = nil
	}
	out := slices.Clone(query[:2])
	for _, v := range []uint16{flags, 1, uint16(len(ips)), 0, 0} {
		out = binary.BigEndian.AppendUint16(out, v)
	}
	out = append(out, question...)
	for _, ip := range ips {
		out = append(out, 0xc0, header, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4)
		out = append(out, net.ParseIP(ip).To4()...)
	}
	return out
}

// serverWithPort returns the API server a, and its port, which is free at other loopback addresses.
func serverWithPort(t *testing.T) (*testCA, *apiServer, string) {
	ca := newCA(t)
	a := newAPIServer(t, ca, "a")
	_, port, _ := net.SplitHostPort(a.addr)
	return ca, a, port
}

// countBackends returns for how many backends is returns true.
func (r *rig) countBackends(is func(BackendStatus) bool) (n int) {
	for _, b := range r.Status().Backends {
		if is(b) {
			n++
		}
	}
	return n
}

// The addresses of a host name change. Connections to those that remain are not affected, and
// if a look-up fails, the old addresses remain.
func TestNamesAreResolvedAgain(t *testing.T) {
	t.Parallel()
	ca, _, port := serverWithPort(t)
	newAPIServerAt(t, ca, "b", "127.0.0.2:"+port)
	dns, resolver := newDNS(t)
	dns.says("127.0.0.1")
	r := newRig(t, ca, Config{
		Source:   Static([]Backend{{Name: "api", Address: "api.example.test:" + port}}),
		Resolver: resolver, SlowStart: -1, Algorithm: "round-robin", DrainTimeout: time.Millisecond, Rebalance: -1,
	})
	backends := func() string {
		var names []string
		for _, b := range r.Status().Backends {
			if !b.Removed && b.Usable {
				names = append(names, b.Name+"="+b.Address)
			}
		}
		return strings.Join(names, " ")
	}
	until := func(want string) {
		t.Helper()
		eventually(t, "backends "+want, func() bool {
			r.Reload() // an address is dropped after three answers without it
			return backends() == want
		})
	}
	until("api=127.0.0.1:" + port)
	old := r.client()
	r.sendTo(old, "a")

	dns.says("127.0.0.1", "127.0.0.2")
	until("api@127.0.0.1=127.0.0.1:" + port + " api@127.0.0.2=127.0.0.2:" + port)
	if got := r.names(4); got["a"] == 0 || got["b"] == 0 {
		t.Errorf("answers: %v", got)
	}
	r.untilTick(2 * time.Second) // more than the drain timeout
	r.sendTo(old, "a")
	if n := r.Status().Counts.Accepted; n != 5 {
		t.Errorf("%d connections were accepted, want 5: the old one was cut", n)
	}

	dns.says() // look-ups fail
	r.Reload()
	r.untilTick(time.Second) // another look
	if got := r.names(4); got["a"] == 0 || got["b"] == 0 {
		t.Errorf("answers while the name cannot be looked up: %v", got)
	}

	// If an operator drains the host name, that includes addresses that it gets later.
	dns.says("127.0.0.1")
	until("api=127.0.0.1:" + port)
	must.Do(t, r.Drain("api"))
	dns.says("127.0.0.1", "127.0.0.2")
	r.Reload()
	eventually(t, "both addresses to be drained", func() bool {
		return r.countBackends(func(b BackendStatus) bool { return !b.Removed && b.Drained && !b.Usable }) == 2
	})
	must.Do(t, r.Undrain("api"))
	until("api@127.0.0.1=127.0.0.1:" + port + " api@127.0.0.2=127.0.0.2:" + port)

	dns.says("127.0.0.2")
	until("api=127.0.0.2:" + port)
	r.answeredBy("b", 4)
}

// A request during a look-up causes another look-up.
func TestReloadDuringALookUp(t *testing.T) {
	ca, _, port := serverWithPort(t)
	newAPIServerAt(t, ca, "b", "127.0.0.2:"+port)
	dns, resolver := newDNS(t)
	dns.says("127.0.0.1")
	r := newRig(t, ca, Config{
		Source:   Static([]Backend{{Name: "api", Address: "api.example.test:" + port}}),
		Resolver: resolver, ResolveEvery: time.Hour, SlowStart: -1, Rebalance: -1,
	})
	usable := func() int { return r.countBackends(func(b BackendStatus) bool { return b.Usable && !b.Removed }) }
	eventually(t, "the backend", func() bool { return usable() == 1 })

	hold := make(chan struct{})
	dns.mu.Lock()
	before := dns.asks["api.example.test."]
	dns.hold = hold
	dns.mu.Unlock()
	r.Reload()
	eventually(t, "a look-up", func() bool { return dns.askedFor("api.example.test.") > before })
	dns.says("127.0.0.1", "127.0.0.2")
	r.Reload()
	eventually(t, "the second wish", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.Balancer.names["api.example.test"].asked
	})
	close(hold)
	eventually(t, "both addresses", func() bool { return usable() == 2 })
}

// A host name with the balancer's own address is not used.
func TestNameThatLeadsBackIsLeftOut(t *testing.T) {
	ca := newCA(t)
	f := listener(t, "127.0.0.1:0")
	addr := addressOf(t, f)
	_, port, _ := net.SplitHostPort(addr)
	newAPIServerAt(t, ca, "b", "127.0.0.2:"+port)
	dns, resolver := newDNS(t)
	dns.says("127.0.0.1", "127.0.0.2")
	r := newRig(t, ca, Config{Listeners: files(f), Source: Static([]Backend{{Name: "api", Address: "api.example.test:" + port}}), Resolver: resolver})
	testwait.For(t, "the other address to be ready", patience, r.Ready)
	r.answeredBy("b", 5)
	if n := r.Status().Counts.Accepted; n != 5 {
		t.Errorf("%d connections for five clients", n)
	}
}

// Host names are looked up again regularly.
func TestNamesAreResolvedByTheClock(t *testing.T) {
	ca, _, port := serverWithPort(t)
	newAPIServerAt(t, ca, "b", "127.0.0.2:"+port)
	dns, resolver := newDNS(t)
	dns.says("127.0.0.1")
	r := newRig(t, ca, Config{
		Source:   Static([]Backend{{Name: "api", Address: "api.example.test:" + port}}),
		Resolver: resolver, ResolveEvery: 50 * time.Millisecond,
	})
	r.untilReady("api")
	dns.says("127.0.0.2")
	eventually(t, "the new address", func() bool {
		return r.countBackends(func(b BackendStatus) bool { return b.Address == "127.0.0.2:"+port && b.Usable }) > 0
	})
	eventually(t, "the old address to go", func() bool { return len(r.Status().Backends) == 1 })
	r.answeredBy("b", 3)
}

// Round-robin name servers leave some addresses out of each answer. An address is dropped after
// three answers in a row without it.
func TestAddressesAreMissedThreeTimes(t *testing.T) {
	var known []knownAddr
	for i, step := range []struct {
		answer, want string
		changed      bool
	}{
		{"10.0.0.2 10.0.0.1", "10.0.0.1 10.0.0.2", true},
		{"10.0.0.1", "10.0.0.1 10.0.0.2", false},
		{"10.0.0.2", "10.0.0.1 10.0.0.2", false},
		{"10.0.0.1 10.0.0.1", "10.0.0.1 10.0.0.2", false},
		{"10.0.0.1", "10.0.0.1 10.0.0.2", false},
		{"10.0.0.1", "10.0.0.1", true},
		{"10.0.0.3", "10.0.0.1 10.0.0.3", true},
		{"::ffff:10.0.0.3", "10.0.0.1 10.0.0.3", false},
		{"10.0.0.3", "10.0.0.3", true},
	} {
		var (
			answer  []netip.Addr
			got     []string
			changed bool
		)
		for s := range strings.FieldsSeq(step.answer) {
			answer = append(answer, netip.MustParseAddr(s))
		}
		known, changed = merge(known, answer)
		for _, k := range known {
			got = append(got, k.addr.String())
		}
		if s := strings.Join(got, " "); s != step.want || changed != step.changed {
			t.Errorf("step %d: %s, changed %v; want %s, %v", i, s, changed, step.want, step.changed)
		}
	}
}

// If a list changes from addresses to a host name, there is no gap: the name is looked up
// first, and the old list stays in use while that fails.
func TestListThatChangesToANameEmptiesNothing(t *testing.T) {
	t.Parallel()
	ca, a, port := serverWithPort(t)
	dns, resolver := newDNS(t)
	file := filepath.Join(t.TempDir(), "list")
	writeFile(t, file, a.addr+"\n")
	r := newRig(t, ca, Config{Source: File(file), Resolver: resolver, ResolveEvery: time.Hour})
	r.untilReady(a.addr)

	writeFile(t, file, "api.example.test:"+port+",name=api\n")
	eventually(t, "the list to be refused", func() bool { return strings.Contains(r.Status().ListErr, "names in it can be looked up") })
	r.answeredBy("a", 3)
	dns.says("127.0.0.1")
	r.untilReady("api")
	if s := r.Status(); s.ListErr != "" {
		t.Error(s.ListErr)
	}
	if err := r.SetBackends([]Backend{{Address: a.addr}}); err != nil {
		t.Error(err)
	}
	dns.says()
	if err := r.SetBackends([]Backend{{Address: "other.example.test:" + port}}); err == nil {
		t.Error("a list without any address is taken from the admin socket")
	}
}

// If DNS is down at the start, the kept addresses are used. If there are none, the names are
// soon looked up again, and the failure is logged once.
func TestStartWithoutDNS(t *testing.T) {
	t.Parallel()
	ca, _, port := serverWithPort(t)
	dns, resolver := newDNS(t)
	log := &lines{}
	cfg := Config{
		Source: Static([]Backend{{Name: "api", Address: "api.example.test:" + port}}), Resolver: resolver, ResolveEvery: time.Hour,
		StateFile: filepath.Join(t.TempDir(), "backends.json"), Logger: slog.New(slog.NewTextHandler(log, nil)),
	}
	r := newRig(t, ca, cfg)
	eventually(t, "names to be looked up again", func() bool { return dns.asked() >= 8 })
	if got := log.with("not resolved"); len(got) != 1 || !strings.Contains(got[0], "it has no address") {
		t.Errorf("logged: %q", got)
	}
	s := r.Status()
	if len(s.Unresolved) != 1 || s.Unresolved[0].Name != "api" || s.Unresolved[0].Address != "api.example.test:"+port || s.Unresolved[0].Err == "" ||
		!strings.Contains(s.Why, "1 in the list cannot be looked up") {
		t.Errorf("status: %+v, %s", s.Unresolved, s.Why)
	}
	dns.says("127.0.0.1")
	r.untilReady("api")
	if s := r.Status(); len(s.Unresolved) != 0 {
		t.Errorf("status when it is resolved: %+v", s.Unresolved)
	}
	r.stop()

	dns.says()
	r = newRig(t, ca, cfg)
	r.untilReady("api")
	r.answeredBy("a", 2)
	// The kept addresses are used only until the first answer. The next look-up would be in an
	// hour.
	newAPIServerAt(t, ca, "b", "127.0.0.2:"+port)
	dns.says("127.0.0.2")
	eventually(t, "the new address alone", func() bool {
		b := r.backend("api")
		return b.Address == "127.0.0.2:"+port && b.Usable
	})
}

func TestLookUpsAreNeverTooMany(t *testing.T) {
	const every = 30 * time.Second
	var n name
	now := time.Now()
	for i := range 200 {
		n.plan(now, true, every)
		if d := n.next.Sub(now); d != min(lookUpRetry<<min(i, 10), every) {
			t.Fatalf("pause %v after %d failures", d, i+1)
		}
	}
	if n.plan(now, false, every); n.next.Sub(now) != every {
		t.Errorf("after an answer: %v", n.next.Sub(now))
	}
	if n.plan(now, true, every); n.next.Sub(now) != lookUpRetry {
		t.Errorf("after another failure: %v", n.next.Sub(now))
	}
}

// If one name cannot be looked up, only that one is soon looked up again. SIGHUP looks up all
// of them.
func TestOnlyTheFailedNameIsAskedForAgain(t *testing.T) {
	t.Parallel()
	dns, resolver := newDNS(t)
	dns.says("127.0.0.1")
	dns.fails("bad.example.test.")
	r := newRig(t, nil, Config{
		Source: Static([]Backend{{Name: "good", Address: "good.example.test:1"}, {Name: "bad", Address: "bad.example.test:1"}}),
		Check:  Check{Kind: CheckNone}, Resolver: resolver, ResolveEvery: time.Hour,
	})
	good, bad := dns.askedFor("good.example.test."), dns.askedFor("bad.example.test.")
	if good == 0 || bad == 0 {
		t.Fatalf("at the start there are %d questions for the good name and %d for the bad one", good, bad)
	}
	again := func() { // a round has several queries: for both families, and repetitions
		t.Helper()
		from := dns.askedFor("bad.example.test.")
		eventually(t, "the bad name to be asked for", func() bool { return dns.askedFor("bad.example.test.") >= from+bad })
	}
	again()
	again()
	if n := dns.askedFor("good.example.test."); n != good {
		t.Errorf("%d questions for the good name, want %d", n, good)
	}
	dns.fails("")
	r.untilReady("bad")
	good = dns.askedFor("good.example.test.")
	r.Reload()
	eventually(t, "all to be asked for", func() bool { return dns.askedFor("good.example.test.") > good })

	// A failing name in a new list is also soon looked up again.
	dns.fails("new.example.test.")
	must.Do(t, r.SetBackends([]Backend{{Name: "good", Address: "good.example.test:1"}, {Name: "new", Address: "new.example.test:1"}}))
	dns.fails("")
	r.untilReady("new")
}

// A list of unknown names is not looked up at each turn of the control loop. The addresses of
// names that have left the list are forgotten.
func TestUnknownAndForgottenNames(t *testing.T) {
	ca, a, port := serverWithPort(t)
	dns, resolver := newDNS(t)
	dns.says("127.0.0.1")
	named := []Backend{{Name: "api", Address: "api.example.test:" + port}}
	b := must.Get(New(Config{Listeners: files(listener(t, "127.0.0.1:0")), Source: Static(named), Resolver: resolver, Check: quick(ca)}))(t)
	defer b.engine.Close()
	if len(b.names) != 1 {
		t.Errorf("known names %v", b.names)
	}
	b.adopt([]Backend{{Name: "a", Address: a.addr}})
	if len(b.names) != 0 {
		t.Errorf("still known: %v", b.names)
	}
	dns.says() // look-ups fail
	if err := b.admit(t.Context(), named, false); err == nil {
		t.Error("admitted without an address")
	}
	asked := dns.asked()
	for range 5 {
		if err := b.admit(t.Context(), named, false); err == nil || dns.asked() != asked {
			t.Errorf("%v after %d questions, want %d", err, dns.asked(), asked)
		}
	}
	dns.says("127.0.0.1")
	if err := b.admit(t.Context(), named, true); err != nil {
		t.Errorf("forced: %v", err)
	}
}

// If a server has moved, its name is looked up at once, although it is rarely looked up
// otherwise.
func TestNameIsLookedUpWhenItsLastAddressFails(t *testing.T) {
	ca, a, port := serverWithPort(t)
	dns, resolver := newDNS(t)
	dns.says("127.0.0.1")
	r := newRig(t, ca, Config{
		Source:   Static([]Backend{{Name: "api", Address: "api.example.test:" + port}}),
		Resolver: resolver, ResolveEvery: time.Hour,
	})
	r.untilReady("api")
	newAPIServerAt(t, ca, "b", "127.0.0.2:"+port)
	dns.says("127.0.0.2")
	a.kill()
	eventually(t, "the new address", func() bool {
		return slices.ContainsFunc(r.Status().Backends, func(b BackendStatus) bool { return b.Address == "127.0.0.2:"+port && b.Usable })
	})
	r.answeredBy("b", 3)
}
