//go:build faults

package lb

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// fault affects API servers, or hactl's balancer.
type fault struct {
	name        string
	brief, long time.Duration // how long clients continue; long: until HAProxy has noticed it, too
	// strike causes the fault and returns when it has happened. noticed returns when the balancer
	// knows.
	strike  func(t *testing.T, p *plane, ours *balancer) (mend func())
	noticed func(t *testing.T, p *plane, ours *balancer)
	// losesUnderWay means that requests in progress at the server are lost: at most one of each
	// client with an old connection, and those on new connections that the server had begun to
	// answer.
	losesUnderWay bool
	// sameConns means that every client keeps its old connection.
	sameConns bool
	oursOnly  bool
}

func faults() []fault {
	return []fault{
		{name: "SIGKILL one", brief: 4 * time.Second, long: 15 * time.Second, losesUnderWay: true,
			strike: func(t *testing.T, p *plane, _ *balancer) func() {
				p.apis[0].signal(syscall.SIGKILL)
				p.apis[0].proc.Wait()
				return func() { p.apis[0].restart(t) }
			},
			noticed: func(t *testing.T, p *plane, ours *balancer) { ours.until(t, p.apis[0].hostPort(), pool.Ejected) }},
		{name: "SIGSTOP one", brief: 5 * time.Second, long: 37 * time.Second, losesUnderWay: true,
			strike: func(t *testing.T, p *plane, _ *balancer) func() {
				p.apis[1].stop(t)
				return func() { p.apis[1].signal(syscall.SIGCONT) }
			},
			noticed: func(t *testing.T, p *plane, ours *balancer) { ours.empties(t, p.apis[1].hostPort()) }},
		{name: "black hole of one host", brief: 7 * time.Second, long: 45 * time.Second, losesUnderWay: true,
			strike:  func(t *testing.T, p *plane, _ *balancer) func() { return p.apis[2].cutOff(t) },
			noticed: func(t *testing.T, p *plane, ours *balancer) { ours.empties(t, p.apis[2].hostPort()) }},
		{name: "upgrade of the balancer", brief: 5 * time.Second, long: 10 * time.Second, oursOnly: true, sameConns: true,
			strike: func(t *testing.T, _ *plane, ours *balancer) func() {
				ours.upgrade(t)
				return func() {}
			},
			noticed: func(*testing.T, *plane, *balancer) {}},
	}
}

// TestFaults causes faults in API servers while clients of the balancer open a connection every 50
// ms, and send requests on old HTTP/2 connections. No connection that began after a fault may fail,
// and a client with an old connection may lose at most the one request that was in progress.
func TestFaults(t *testing.T) {
	p := newPlane(t)
	var addrs []string
	for _, a := range p.apis {
		addrs = append(addrs, a.hostPort())
	}
	balancers := []*balancer{startOurs(t, addrs, "--ca-file", p.dir+"/ca.crt", "--drain-timeout", "2m")}
	if long() {
		balancers = append(balancers, startHAProxy(t, addrs))
	}
	for _, f := range faults() {
		t.Run(f.name, func(t *testing.T) { f.run(t, p, balancers) })
	}
	t.Run("all down, then one back", func(t *testing.T) { allDown(t, p, balancers[0]) })
	if long() {
		for _, b := range balancers {
			t.Run("rolling restart, "+b.name, func(t *testing.T) { rollingRestart(t, p, b, p.apis[:], 500) })
		}
		t.Run("backend returns", func(t *testing.T) { returns(t, p, balancers[0], 300) })
	} else {
		t.Run("restart of one under load", func(t *testing.T) {
			rollingRestart(t, p, balancers[0], p.apis[:1], 100)
		})
	}
}

func (f fault) run(t *testing.T, p *plane, balancers []*balancer) {
	for _, b := range balancers {
		b.allBack(t)
		b.postponed = false
	}
	lasts := f.brief
	if long() {
		lasts = f.long
	}
	if f.oursOnly {
		balancers = balancers[:1]
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	seen := make([]*observed, len(balancers))
	var wg sync.WaitGroup
	for i, b := range balancers {
		wg.Go(func() { seen[i] = watch(ctx, p.target(), b.addr, crowd{newEvery, newTimeout, askTimeout}) })
	}
	sleep.For(t.Context(), time.Second)
	over := time.After(lasts)
	mend := f.strike(t, p, balancers[0])
	struck := time.Now()
	f.noticed(t, p, balancers[0])
	select {
	case <-over:
	case <-ctx.Done():
	}
	stop()
	wg.Wait()
	mend()
	for i, b := range balancers {
		t.Logf("%s: %s", b.name, seen[i])
	}
	f.judge(t, seen[0], struck, balancers[0].postponed)
}

func (f fault) judge(t *testing.T, o *observed, struck time.Time, postponed bool) {
	t.Helper()
	o.mustSee(t, 60)
	for _, r := range load.Failed(o.fresh) {
		if !f.losesUnderWay || r.Start.After(struck) {
			t.Errorf("a new connection failed, %v after the fault: %v", r.Start.Sub(struck), r.Err)
		}
	}
	keptMayLose := 0
	if f.losesUnderWay {
		keptMayLose = 1
	}
	for i, n := range o.keptFailed() {
		if postponed && i < len(o.hasty) {
			continue // it may give up more than once before the reset
		}
		if n > keptMayLose {
			t.Errorf("kept client %d lost %d requests, want at most %d", i, n, keptMayLose)
		}
	}
	if f.sameConns {
		for i, n := range o.dials() {
			if n != 1 {
				t.Errorf("kept client %d connected %d times, want 1", i, n)
			}
		}
	}
}

// empties waits until the backend was ejected and has no connections left.
func (b *balancer) empties(t *testing.T, address string) {
	t.Helper()
	start := time.Now()
	b.until(t, address, pool.Ejected)
	ejected := time.Since(start)
	testwait.For(t, "its old connections to end", patience, func() error {
		s := b.mustStatus(t)
		for _, m := range s.Backends {
			if m.Address == address && m.Connections > 0 {
				b.postponed = b.postponed || s.Overloaded
				return fmt.Errorf("%d are left", m.Connections)
			}
		}
		return nil
	})
	t.Logf("ejected after %v, without connections after %v", ejected.Round(10*time.Millisecond), time.Since(start).Round(10*time.Millisecond))
}

// allBack waits until every backend gets connections again.
func (b *balancer) allBack(t *testing.T) {
	t.Helper()
	if b.root == "" {
		testwait.For(t, "HAProxy to have all servers up", patience, func() error { return haproxyUp(b.statsSocket) })
		return
	}
	for _, m := range b.mustStatus(t).Backends {
		b.until(t, m.Address, pool.Ready)
	}
}

// upgrade makes the balancer hand over to a successor, which b represents afterwards.
func (b *balancer) upgrade(t *testing.T) {
	t.Helper()
	old := b.mustStatus(t).PID
	must.Do(t, syscall.Kill(old, syscall.SIGUSR2))
	testwait.For(t, "the successor to serve", patience, func() error {
		if s := b.mustStatus(t); s.PID == old {
			return fmt.Errorf("%d still answers", old)
		}
		return nil
	})
	b.heir = b.mustStatus(t).PID
	t.Logf("%d has handed over to %d", old, b.heir)
}

// allDown kills all API servers and starts one of them. Once that is ready, no new connection
// fails. The server first answers those that have waited for its start, which takes seconds on a busy
// machine. Therefore only the balancer's own limits end a client's wait.
func allDown(t *testing.T, p *plane, ours *balancer) {
	ours.allBack(t)
	for _, a := range p.apis {
		a.signal(syscall.SIGKILL)
	}
	for _, a := range p.apis {
		a.proc.Wait()
		ours.until(t, a.hostPort(), pool.Ejected)
	}
	connectFor := func(d time.Duration) []load.Result {
		ctx, stop := context.WithTimeout(t.Context(), d)
		defer stop()
		return p.target().newConnections(ctx, ours.addr, newEvery, patience)
	}
	if r := connectFor(500 * time.Millisecond); len(load.Failed(r)) < len(r) {
		t.Error("a connection was served while all were down")
	}

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var wg sync.WaitGroup
	wg.Go(func() { // unlike an administrator, it needs the RBAC rules, which a server reads after it has begun to serve
		anybody := p.target()
		anybody.tls = &tls.Config{RootCAs: anybody.tls.RootCAs, ServerName: anybody.tls.ServerName}
		codes := map[int]int{}
		for _, r := range anybody.newConnections(ctx, ours.addr, newEvery, patience) {
			codes[r.Code]++
		}
		if codes[http.StatusForbidden] > 0 || codes[http.StatusOK] == 0 {
			t.Errorf("the answers to an ordinary client, by their codes: %v", codes)
		}
	})
	down := time.Now()
	p.apis[1].start()
	p.apis[1].waitReady(t)
	back := time.Now()
	fresh := connectFor(time.Second)
	stop()
	wg.Wait()
	ours.until(t, p.apis[1].hostPort(), pool.Ready)
	t.Logf("it was ready %v after its start, and the next connection took %v", back.Sub(down).Round(10*time.Millisecond), fresh[0].End.Sub(fresh[0].Start).Round(time.Millisecond))
	for _, r := range load.Failed(fresh) {
		t.Errorf("a connection failed, %v after the server's return: %v", r.Start.Sub(back), r.Err)
	}
	for _, a := range []*apiServer{p.apis[0], p.apis[2]} {
		a.restart(t)
	}
}

// rollingRestart restarts API servers one after the other while clients send more than rate
// requests per second, a tenth of them on new connections. The clients do not wait for answers, so
// requests accumulate on a slow machine. Therefore they have a long timeout.
func rollingRestart(t *testing.T, p *plane, b *balancer, which []*apiServer, rate int) {
	const (
		streams = 10
		timeout = time.Minute
	)
	newEvery := 10 * time.Second / time.Duration(rate)
	keptEvery := streams * time.Second / time.Duration(rate*92/100)
	b.allBack(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	tg := p.target()
	results := make([][]load.Result, streams+1)
	var wg sync.WaitGroup
	begin := time.Now()
	wg.Go(func() { results[streams] = tg.newConnections(ctx, b.addr, newEvery, timeout) })
	for i := range streams {
		wg.Go(func() {
			results[i] = load.Run(ctx, keptStream(tg, b.addr, keptEvery, timeout))
		})
	}
	sleep.For(t.Context(), time.Second)
	for _, a := range which {
		a.signal(syscall.SIGTERM)
		a.restart(t)
		sleep.For(t.Context(), 3*time.Second)
	}
	stop()
	wg.Wait()
	lasted := time.Since(begin)
	all, fresh := slices.Concat(results...), results[streams]
	failed := load.Failed(all)
	t.Logf("%s: new: %d of %d failed, p99 %v max %v", b.name, len(load.Failed(fresh)), len(fresh), quantile(fresh, .99), quantile(fresh, 1))
	asked := 0
	for _, r := range all {
		asked += r.Asked
	}
	t.Logf("%s: %d of %d requests failed in %v, p50 %v p99 %v max %v; %d answers were to try again later", b.name, len(failed), len(all),
		lasted.Round(time.Second), quantile(all, .5), quantile(all, .99), quantile(all, 1), asked)
	logErrors(t, failed)
	if b.root == "" {
		return // HAProxy is only measured
	}
	if len(failed) > 0 {
		t.Errorf("%d requests failed", len(failed))
	}
	// Without enough requests, 0 failures would mean nothing.
	got := float64(len(all)) / lasted.Seconds()
	t.Logf("%s: %.0f requests a second, wanted were %d", b.name, got, rate)
	if least := rate * len(which); len(all) < least || long() && got < float64(rate) {
		t.Errorf("only %d requests in %v: the machine is too busy for this test", len(all), lasted)
	}
}

// logErrors prints each kind of error once, with its number.
func logErrors(t *testing.T, failed []load.Result) {
	t.Helper()
	kinds := map[string]int{}
	for _, r := range failed {
		text := r.Err.Error()
		if i := strings.LastIndex(text, "127.0."); i > 0 { // remove the address, because ports differ
			text = text[:i]
		}
		kinds[r.Stream+": "+text]++
	}
	for k, n := range kinds {
		t.Logf("  %d × %s", n, k)
	}
}

// returns kills an API server that has a third of many old connections. When it is back,
// connections move until it has its share again.
func returns(t *testing.T, p *plane, ours *balancer, clients int) {
	ours.allBack(t)
	p.apis[0].signal(syscall.SIGKILL)
	ours.until(t, p.apis[0].hostPort(), pool.Ejected)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var wg sync.WaitGroup
	all := make([]kept, clients)
	for i := range all {
		wg.Go(func() { all[i].ask(ctx, p.target(), ours.addr, 3*time.Second, 10*time.Second) })
	}
	loads := func() (n []int64) {
		for _, a := range p.apis {
			n = append(n, ours.backend(t, a.hostPort()).Connections)
		}
		return n
	}
	testwait.For(t, "all clients to be there", patience, func() error {
		if n := loads(); n[1]+n[2] < int64(clients) {
			return fmt.Errorf("connections %v", n)
		}
		return nil
	})
	before := loads()
	p.apis[0].restart(t)
	ours.until(t, p.apis[0].hostPort(), pool.Ready)
	back := time.Now()
	share := float64(clients) / float64(len(p.apis))
	testwait.For(t, "loads to be even within a tenth", 4*time.Minute, func() error {
		n := loads()
		for _, c := range n {
			if float64(c) < share*.9 || float64(c) > share*1.1 {
				return fmt.Errorf("connections %v", n)
			}
		}
		return nil
	})
	t.Logf("connections %v became %v in %v", before, loads(), time.Since(back).Round(time.Second))
	stop()
	wg.Wait()
	failed, asked := 0, 0
	for i := range all {
		asked += len(all[i].results)
		for _, r := range load.Failed(all[i].results) {
			if r.Start.After(back) {
				failed++
				t.Logf("after the return: %v", r.Err)
			}
		}
	}
	t.Logf("%d of %d requests failed after the return", failed, asked)
	if failed > 0 {
		t.Error("requests failed because connections were moved")
	}
}

func haproxyUp(socket string) error {
	c, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(5 * time.Second))
	if _, err := fmt.Fprint(c, "show stat\n"); err != nil {
		return err
	}
	stats, _ := io.ReadAll(c) // what has arrived is checked
	for line := range strings.Lines(string(stats)) {
		f := strings.Split(line, ",")
		if len(f) > 17 && strings.HasPrefix(f[1], "s") && f[17] != "UP" && f[1] != "svname" {
			return fmt.Errorf("%s is %s", f[1], f[17])
		}
	}
	return nil
}
