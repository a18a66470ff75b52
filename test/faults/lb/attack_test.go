//go:build faults

package lb

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// attackEnv is set for the test binary when it runs as an attacker.
const attackEnv = "HACTL_FAULTS_LB_ATTACK"

// attack describes one attacking process.
type attack struct {
	Kind      string // silent, drip, large, resets or flood
	Addr      string // of the balancer
	Conns     int    // silent, drip, large: kept open; resets, flood: per second
	Addresses int    // from how many addresses it connects, in turn
	First     int    // the number of the first address
}

// attackMain attacks until its standard input ends, and then prints how many connections it has
// made. It never returns.
func attackMain(spec string) {
	var a attack
	if err := json.Unmarshal([]byte(spec), &a); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	var made atomic.Int64
	full := func() { fmt.Println("full") }
	switch a.Kind {
	case "silent":
		a.silent(ctx, &made, full)
	case "drip":
		a.drip(ctx, &made, full)
	case "large":
		a.large(ctx, &made, full)
	default:
		a.hitAndRun(ctx, &made, full)
	}
	fmt.Println(made.Load())
	os.Exit(0)
}

// dial connects from the attacker's i-th address.
func (a attack) dial(ctx context.Context, i int) (*net.TCPConn, error) {
	n := a.First + i%a.Addresses
	d := net.Dialer{Timeout: 5 * time.Second, LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 6+byte(n/250), 1+byte(n%250))}}
	c, err := d.DialContext(ctx, "tcp", a.Addr)
	if err != nil {
		return nil, err
	}
	return c.(*net.TCPConn), nil
}

// silent opens connections and sends nothing.
func (a attack) silent(ctx context.Context, made *atomic.Int64, full func()) {
	var wg sync.WaitGroup
	const workers = 8
	for w := range workers {
		wg.Go(func() {
			for i := w; i < a.Conns && ctx.Err() == nil; i += workers {
				c, err := a.dial(ctx, i)
				if err != nil {
					continue
				}
				made.Add(1)
				defer c.Close()
			}
			if made.Load() > 0 && w == 0 {
				full()
			}
			<-ctx.Done()
		})
	}
	wg.Wait()
}

// hello is the beginning of a ClientHello whose header says 512 bytes.
var hello = append([]byte{22, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3}, make([]byte, 400)...)

// largeHello is the largest ClientHello that the balancer keeps, except its last bytes.
var largeHello = append([]byte{22, 3, 1, 0x3f, 0, 1, 0, 0x3e, 0xfc, 3, 3}, make([]byte, 16000)...)

// large sends an incomplete ClientHello on each connection, and replaces connections that are
// closed.
func (a attack) large(ctx context.Context, made *atomic.Int64, full func()) {
	var wg sync.WaitGroup
	for i := range a.Conns {
		wg.Go(func() {
			for ctx.Err() == nil {
				c, err := a.dial(ctx, i)
				if err != nil {
					sleep.For(ctx, 100*time.Millisecond)
					continue
				}
				made.Add(1)
				stop := context.AfterFunc(ctx, func() { _ = c.Close() })
				_, _ = c.Write(largeHello)
				_, _ = io.Copy(io.Discard, c)
				stop()
				_ = c.Close()
				sleep.For(ctx, 4*time.Second)
			}
		})
	}
	testPoll(ctx, func() bool { return made.Load() >= int64(a.Conns) })
	full()
	wg.Wait()
}

// drip sends each ClientHello with one byte per second, and replaces connections that are closed.
func (a attack) drip(ctx context.Context, made *atomic.Int64, full func()) {
	var wg sync.WaitGroup
	for i := range a.Conns {
		wg.Go(func() {
			tick := time.NewTicker(time.Second)
			defer tick.Stop()
			for ctx.Err() == nil {
				c, err := a.dial(ctx, i)
				if err != nil {
					continue
				}
				made.Add(1)
				for _, b := range hello {
					if _, err := c.Write([]byte{b}); err != nil {
						break
					}
					select {
					case <-ctx.Done():
					case <-tick.C:
						continue
					}
					break
				}
				_ = c.Close()
			}
		})
	}
	testPoll(ctx, func() bool { return made.Load() >= int64(a.Conns) })
	full()
	wg.Wait()
}

// hitAndRun makes Conns connections per second and resets them: in the middle of the ClientHello
// (resets), or as soon as the balancer accepts (flood).
func (a attack) hitAndRun(ctx context.Context, made *atomic.Int64, full func()) {
	var wg sync.WaitGroup
	const workers = 4
	for w := range workers {
		wg.Go(func() {
			tick := time.NewTicker(time.Second * workers / time.Duration(a.Conns))
			defer tick.Stop()
			for i := w; ctx.Err() == nil; i += workers {
				c, err := a.dial(ctx, i)
				if err == nil {
					made.Add(1)
					if a.Kind == "resets" {
						_, _ = c.Write(hello[:1+i%len(hello)])
						_ = c.SetLinger(0)
						_ = c.Close()
					} else {
						_ = context.AfterFunc(ctx, func() { _ = c.Close() })
						go func() { // until a connection is refused
							_, _ = io.Copy(io.Discard, c)
							_ = c.Close()
						}()
					}
				}
				select {
				case <-ctx.Done():
				case <-tick.C:
				}
			}
		})
	}
	testPoll(ctx, func() bool { return made.Load() >= int64(a.Conns/2) })
	full()
	wg.Wait()
}

// testPoll waits until ok, in an attacker, which has no testing.T.
func testPoll(ctx context.Context, ok func() bool) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// attacker is the process of a running attack.
type attacker struct {
	attack
	stdin *os.File
	lines *bufio.Scanner
	proc  *process.Process
}

// start starts the attack, and returns when it has its full strength. The attacker has the lowest
// priority: real attackers use their own machines, and the test is about the balancer.
func (a attack) start(t *testing.T) *attacker {
	t.Helper()
	spec := must.Get(json.Marshal(a))(t)
	self, err1 := os.Executable()
	inR, inW, err2 := os.Pipe()
	outR, outW, err3 := os.Pipe()
	nice, err4 := exec.LookPath("nice")
	must.Do(t, errors.Join(err1, err2, err3, err4))
	x := &attacker{attack: a, stdin: inW, lines: bufio.NewScanner(outR)}
	x.proc = must.Get(process.Start(process.Config{Path: nice, Args: []string{"-n", "19", self}, Env: append(os.Environ(), attackEnv+"="+string(spec)), Stdin: inR, Stdout: outW, Stderr: os.Stderr}))(t)
	_, _ = inR.Close(), outW.Close()
	t.Cleanup(func() {
		_ = x.proc.Kill()
		x.proc.Wait()
		_, _ = inW.Close(), outR.Close()
	})
	if !x.lines.Scan() || x.lines.Text() != "full" {
		t.Fatalf("the attacker says %q", x.lines.Text())
	}
	return x
}

// stop ends the attack, and returns how many connections it has made.
func (x *attacker) stop(t *testing.T) string {
	t.Helper()
	_ = x.stdin.Close()
	if !x.lines.Scan() {
		t.Fatalf("the attacker has ended without a word: %v", x.proc.Wait())
	}
	return x.lines.Text()
}

// TestAttacks attacks the balancer while clients use it. They must not fail or become much slower,
// and memory must stay limited.
func TestAttacks(t *testing.T) {
	silent := fitting(t, 20000)
	many := func(kind string, conns, addresses int) []attack {
		return []attack{{Kind: kind, Conns: conns, Addresses: addresses}}
	}
	for _, tc := range []struct {
		name    string
		attacks []attack
		args    []string
		felt    func(lb.Status) bool // the balancer has noticed the attack
	}{
		{"silent connections", []attack{
			{Kind: "silent", Conns: silent / 2, Addresses: 200},
			{Kind: "silent", Conns: silent / 2, Addresses: 200, First: 200},
		}, []string{"--hello-timeout", "5m"}, func(s lb.Status) bool {
			return s.Counts.Open > int64(min(silent, s.MaxConns))*9/10
		}},
		{"a byte a second", many("drip", 2000, 100), nil, func(s lb.Status) bool { return s.Counts.HelloTimeout > 1000 }},
		{"large hellos without an end", many("large", 3000, 100), nil, func(s lb.Status) bool { return s.Counts.SilentDropped > 2000 }},
		{"resets mid-hello", many("resets", 500, 100), nil, func(s lb.Status) bool { return s.Counts.HelloAborted > 500 }},
		{"flood from one address", many("flood", 500, 1), nil, func(s lb.Status) bool { return s.Counts.PerClient > 500 }},
	} {
		t.Run(tc.name, func(t *testing.T) { underAttack(t, tc.attacks, tc.args, tc.felt) })
	}
}

// fitting returns how many connections two attackers can hold with their limit of open files.
func fitting(t *testing.T, want int) int {
	t.Helper()
	var lim syscall.Rlimit
	must.Do(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &lim))
	n := min(want, 2*(int(min(lim.Max, 1<<20))-200))
	t.Logf("%d silent connections from two processes (limit of open files: %d each)", n, lim.Max)
	return n
}

const (
	perClient  = 200
	mostGrowth = 64 << 20 // of the balancer's memory, in bytes
)

func underAttack(t *testing.T, attacks []attack, args []string, felt func(lb.Status) bool) {
	apis, tg, ca := fakeAPIs(t, 3)
	args = append(args, "--ca-file", ca, "--max-conns-per-client", fmt.Sprint(perClient))
	ours := startOurs(t, addrsOf(apis), args...)
	calm := startOursAt(t, calmAddr, addrsOf(apis), args...)
	rss := ours.rss(t)
	var running []*attacker
	for _, a := range attacks {
		a.Addr = ours.addr
		running = append(running, a.start(t))
	}
	c := compare(t, tg, ours, calm)
	sleep.For(t.Context(), windows()*window)
	testwait.For(t, "the attack to be felt", patience, func() error {
		if s := ours.mustStatus(t); !felt(s) {
			return fmt.Errorf("%+v", s.Counts)
		}
		return nil
	})
	c.end()
	grown := ours.rss(t) - rss
	s := ours.mustStatus(t)
	// The file descriptors for probes and the admin socket are reserved.
	apis[0].end()
	ours.until(t, apis[0].addr, pool.Ejected)
	for _, x := range running {
		t.Logf("%s: %s connections from %d addresses", x.Kind, x.stop(t), x.Addresses)
	}
	t.Logf("open %d of %d, shed %d, silent dropped %d, refused per client %d, hello timeouts %d, hellos broken off %d",
		s.Counts.Open, s.MaxConns, s.Counts.Shed, s.Counts.SilentDropped, s.Counts.PerClient, s.Counts.HelloTimeout, s.Counts.HelloAborted)
	c.judge(t, 0)
	c.noneFailed(t)
	mustNotGrow(t, grown)
	if s.Counts.Open > int64(s.MaxConns) {
		t.Errorf("%d connections, bound is %d", s.Counts.Open, s.MaxConns)
	}
	testwait.For(t, "the attackers' connections to be gone", patience, func() error {
		if n := ours.mustStatus(t).Counts.Open; n > 20 {
			return fmt.Errorf("%d are open", n)
		}
		return nil
	})
}

func mustNotGrow(t *testing.T, grown int) {
	t.Helper()
	t.Logf("memory grew by %.1f MiB", float64(grown)/(1<<20))
	if grown > mostGrowth {
		t.Errorf("memory grew by %d MiB, want at most %d", grown>>20, mostGrowth>>20)
	}
}

func addrsOf(apis []*fakeAPI) (addrs []string) {
	for _, a := range apis {
		addrs = append(addrs, a.addr)
	}
	return addrs
}

// Some backends answer their probes but reset or ignore their clients. No client fails, other
// clients are not affected, and after a while such a backend gets no more connections.
func TestLiars(t *testing.T) {
	for name, m := range map[string]mode{"resets every client": resetsAll, "answers no client": swallowsAll} {
		t.Run(name, func(t *testing.T) {
			apis, tg, ca := fakeAPIs(t, 4)
			ours := startOurs(t, addrsOf(apis[:3]), "--ca-file", ca)
			calm := startOursAt(t, calmAddr, addrsOf(apis[1:]), "--ca-file", ca)
			rss := ours.rss(t)
			apis[0].mode.Store(int32(m))
			c := compare(t, tg, ours, calm)
			testwait.For(t, "it to be distrusted", patience, func() error {
				if b := ours.backend(t, apis[0].addr); !b.Distrusted || b.State != pool.Ready {
					return fmt.Errorf("%+v", b)
				}
				return nil
			})
			sleep.For(t.Context(), windows()*window)
			c.end()
			b := ours.backend(t, apis[0].addr)
			t.Logf("%d connections were moved on from it after silence, %d after a reset", b.Replayed, b.Failed)
			c.judge(t, int(b.Replayed))
			if f := load.Failed(c.attacked.fresh); len(f) > 0 {
				t.Errorf("%d new connections failed: %v", len(f), f)
			}
			mustNotGrow(t, ours.rss(t)-rss)
		})
	}
}

// A backend answers one byte and then hangs. Only the requests that it already has are lost. Its
// connections are reset, and other clients are not affected.
func TestOneByteThenStall(t *testing.T) {
	apis, tg, ca := fakeAPIs(t, 4)
	ours := startOurs(t, addrsOf(apis[:3]), "--ca-file", ca)
	calm := startOursAt(t, calmAddr, addrsOf(apis[1:]), "--ca-file", ca)
	rss := ours.rss(t)
	c := compare(t, tg, ours, calm)
	sleep.For(t.Context(), window)
	begin := time.Now()
	apis[0].mode.Store(int32(oneByte))
	testwait.For(t, "it to get nothing new", patience, func() error {
		if ours.backend(t, apis[0].addr).Usable {
			return errors.New("it is used")
		}
		return nil
	})
	out := time.Now()
	ours.empties(t, apis[0].addr)
	sleep.For(t.Context(), windows()*window)
	c.end()
	t.Logf("out of use after %v", out.Sub(begin).Round(10*time.Millisecond))
	c.judge(t, 0)
	mustNotGrow(t, ours.rss(t)-rss)
	stuck := load.Failed(c.attacked.fresh)
	before := 0
	for _, r := range c.attacked.fresh {
		if r.Start.Before(out) {
			before++
		}
	}
	for _, r := range stuck {
		if r.Start.After(out) {
			t.Errorf("a connection failed that began %v later: %v", r.Start.Sub(out), r.Err)
		}
	}
	if n := len(stuck); 2*n > before {
		t.Errorf("%d of %d new connections failed, want a third of those at first", n, before)
	} else if n > 0 {
		t.Logf("%d new connections were lost, the first by: %v", n, stuck[0].Err)
	}
	for i, n := range c.attacked.keptFailed() {
		if n > 1 {
			t.Errorf("kept client %d lost %d requests", i, n)
		}
	}
}
