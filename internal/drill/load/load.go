// Package load sends requests on a fixed schedule and records every one. The time of a request
// counts from when it was due, not from when it was sent, so that a stall shows up as users would
// have noticed it.
package load

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

// Config describes one stream of requests.
type Config struct {
	Name string // in reports: "read new", "write kept"
	TLS  *tls.Config
	// Dial opens connections; default: from this machine.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Request returns the i-th request.
	Request func(ctx context.Context, i int) (*http.Request, error)
	Every   time.Duration // between two requests; default 50ms
	Timeout time.Duration // of one request; default 30s
	// KeepConnections reuses connections; otherwise each request opens its own, as a new client
	// would.
	KeepConnections bool
	// RetryAfter repeats a request that was answered with 429 or 5xx and the header Retry-After
	// once that time has passed, as client-go does, up to ten times.
	RetryAfter bool
	// Good reports whether a status code is a success; default 2xx.
	Good func(code int) bool
	// Ended, if it is set, gets each result as soon as there is one, from any goroutine.
	Ended func(Result)
}

// Result is the result of one request.
type Result struct {
	Stream string
	Due    time.Time // when it should have been sent
	Start  time.Time // when it was sent
	End    time.Time
	Code   int
	Err    error // nil when it succeeded
	Asked  int   // how often the request was repeated because the server asked for that
	// Connected is when the request's connection was opened; zero if there was none.
	Connected time.Time
}

// Run sends requests until ctx ends and returns all results, in the order in which the requests
// were due. It waits for requests that are under way when ctx ends.
func Run(ctx context.Context, cfg Config) []Result {
	if cfg.Every <= 0 {
		cfg.Every = 50 * time.Millisecond
	}
	if cfg.Timeout <= 0 {
		cfg.Timeout = 30 * time.Second
	}
	if cfg.Good == nil {
		cfg.Good = func(code int) bool { return code >= 200 && code < 300 }
	}
	transport := &http.Transport{
		DialContext:       cfg.dial,
		TLSClientConfig:   cfg.TLS.Clone(),
		DisableKeepAlives: !cfg.KeepConnections,
		ForceAttemptHTTP2: cfg.KeepConnections,
		HTTP2:             Pings(),
	}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport}

	var (
		mu  sync.Mutex
		all []Result
		wg  sync.WaitGroup
	)
	schedule(ctx, cfg.Every, func(i int, due time.Time) {
		wg.Go(func() {
			r := one(context.WithoutCancel(ctx), client, cfg, i, due)
			if cfg.Ended != nil {
				cfg.Ended(r)
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, r)
		})
	})
	wg.Wait()
	slices.SortFunc(all, func(a, b Result) int { return a.Due.Compare(b.Due) })
	return all
}

// schedule calls f immediately and then at each interval, until ctx ends. If it is late, it catches up. A
// Ticker would skip some intervals, and all later calls would seem to be late.
func schedule(ctx context.Context, every time.Duration, f func(i int, due time.Time)) {
	due := time.Now()
	for i := 0; ; i++ {
		f(i, due)
		due = due.Add(every)
		if !sleep.For(ctx, time.Until(due)) {
			return
		}
	}
}

// Pings returns client-go's settings for pings, with which a client notices that a persistent connection
// is dead.
func Pings() *http.HTTP2Config {
	return &http.HTTP2Config{SendPingTimeout: 30 * time.Second, PingTimeout: 15 * time.Second}
}

func one(ctx context.Context, client *http.Client, cfg Config, i int, due time.Time) Result {
	r := Result{Stream: cfg.Name, Due: due, Start: time.Now()}
	ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	var used atomic.Pointer[openedConn]
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		conn := info.Conn
		if t, ok := conn.(*tls.Conn); ok {
			conn = t.NetConn()
		}
		if c, ok := conn.(*openedConn); ok {
			used.Store(c)
		}
	}})
	for {
		var after time.Duration
		r.Code, after, r.Err = send(ctx, client, cfg, i)
		if !cfg.RetryAfter || after < 0 || r.Asked == maxRetries || !sleep.For(ctx, after) {
			break
		}
		r.Asked++
	}
	r.End = time.Now()
	if c := used.Load(); c != nil {
		r.Connected = c.at
	}
	return r
}

// openedConn knows when it was opened.
type openedConn struct {
	net.Conn
	at time.Time
}

func (cfg Config) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	dial := cfg.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	c, err := dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &openedConn{Conn: c, at: time.Now()}, nil
}

// maxRetries is the same as in client-go.
const maxRetries = 10

// send sends a request. after is the time until the server wants it again, negative if it does not
// say.
func send(ctx context.Context, client *http.Client, cfg Config, i int) (code int, after time.Duration, err error) {
	req, err := cfg.Request(ctx, i)
	if err != nil {
		return 0, -1, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, -1, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return resp.StatusCode, -1, fmt.Errorf("read the answer: %w", err)
	}
	if !cfg.Good(resp.StatusCode) {
		return resp.StatusCode, retryAfter(resp), fmt.Errorf("HTTP %d: %.200s", resp.StatusCode, body)
	}
	return resp.StatusCode, -1, nil
}

// retryAfter reads the header as client-go does: only with 429 and 5xx, in seconds.
func retryAfter(resp *http.Response) time.Duration {
	if resp.StatusCode != http.StatusTooManyRequests && resp.StatusCode/100 != 5 {
		return -1
	}
	n, err := strconv.Atoi(resp.Header.Get("Retry-After"))
	if err != nil || n < 0 {
		return -1
	}
	return time.Duration(n) * time.Second
}

// Failed returns the results that failed.
func Failed(all []Result) []Result {
	var out []Result
	for _, r := range all {
		if r.Err != nil {
			out = append(out, r)
		}
	}
	return out
}

// Gap returns the longest time between two successive successes that begins between from and to:
// what a client noticed of a failure. A gap that has not ended counts until to.
func Gap(all []Result, from, to time.Time) time.Duration {
	var good []time.Time
	for _, r := range all {
		if r.Err == nil {
			good = append(good, r.End)
		}
	}
	slices.SortFunc(good, time.Time.Compare)
	since, until := Longest(good, from, to)
	return until.Sub(since)
}

// Longest returns the longest time between two successive moments in good that begins between from
// and to. One that has not ended counts until to. good is sorted.
func Longest(good []time.Time, from, to time.Time) (since, until time.Time) {
	since, until = from, from
	last := from
	for _, t := range append(good[:len(good):len(good)], to) {
		if last.After(to) {
			break
		}
		if t.Before(last) {
			continue
		}
		if t.Sub(last) > until.Sub(since) {
			since, until = last, t
		}
		last = t
	}
	return since, until
}
