//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/dev"
	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// fault is a failure that the test has caused, or a pause that the machine has.
type fault struct {
	what     string
	at, by   time.Time // when the command was sent, and when it had returned
	graceful bool
	pause    bool // it also breaks connections that are still being opened
}

// nobodyNotices kills each kind of process in turn, then stops and starts each master, while
// clients read and write through the front door. A request may only fail if it was in progress, on an
// older connection, when a process was killed. An orderly stop is no excuse.
// Two processes of a singleton never work at the same time, no acknowledged write is lost, and none
// is applied twice.
func (c *cluster) nobodyNotices(t *testing.T) {
	c.waitHealthy(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var wg sync.WaitGroup
	watch := &singletonWatch{}
	wg.Go(func() { watch.run(ctx, c.Dir) })
	streams := c.startLoad(t, ctx, &wg)
	_, judgeAppends := c.appends(t, "killed")

	var faults []fault
	do := func(what string, args ...string) {
		t.Helper()
		f := fault{what: what, at: time.Now()}
		r := c.must(t, args...)
		if args[1] == "kill" {
			waitGone(t, r.stderr)
			f.by = time.Now()
			faults = append(faults, f)
		}
		t.Logf("%s %s: %s", f.at.Format("15:04:05.000"), what, strings.TrimSpace(r.stderr))
	}
	for _, proc := range []string{
		"hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-agent",
		"podmaster@kube-scheduler", "podmaster@kube-controller-manager",
	} {
		for _, m := range c.victims(t, proc) {
			do("kill "+m+" "+proc, "dev", "kill", m, proc)
			c.waitHealthy(t)
		}
	}
	for _, name := range singletons {
		m := c.holder(t, name)
		do("kill "+m+" "+name, "dev", "kill", m, name)
		c.waitHealthy(t)
	}
	for _, m := range c.masters(t) {
		do("stop "+m, "dev", "stop", m)
		c.waitServedWithout(t, m)
		others := processes(c.Dir, "kube-apiserver")
		if m == "m3" {
			do("up with "+m, "dev", "up") // starts what is missing, and changes nothing else
		} else {
			do("start "+m, "dev", "start", m)
		}
		c.waitHealthy(t)
		if now := processes(c.Dir, "kube-apiserver"); slices.ContainsFunc(others, func(pid int) bool { return !slices.Contains(now, pid) }) {
			t.Errorf("the start of %s touched others' API servers: now %v, before %v", m, now, others)
		}
	}
	stop()
	wg.Wait()

	c.judge(t, streams, faults)
	judgeAppends()
	for _, f := range watch.faults {
		t.Error(f)
	}
	if watch.samples < 100 {
		t.Errorf("the singletons were only sampled %d times", watch.samples)
	}
	for _, s := range streams {
		s.checkWrites(t)
	}
}

// victims returns the masters on which a process is killed: all with HACTL_FAULT_LONG, and otherwise one. That is the
// holder for a podmaster, the leader for etcd, and otherwise a follower.
func (c *cluster) victims(t *testing.T, process string) []string {
	t.Helper()
	all := c.masters(t)
	if os.Getenv("HACTL_FAULT_LONG") != "" {
		return all
	}
	if singleton, is := strings.CutPrefix(process, "podmaster@"); is {
		return []string{c.holder(t, singleton)}
	}
	rep, _ := c.status(t)
	if process == "hactl-etcd" {
		return []string{rep.Etcd.Leader}
	}
	return []string{all[(slices.Index(all, rep.Etcd.Leader)+1)%len(all)]}
}

var killedPIDs = regexp.MustCompile(`sent SIGKILL to ([\d, ]+)`)

// waitGone waits until the processes that "hactl dev kill" names in its answer no longer exist.
// Until then the kernel accepts requests for them, which are lost.
func waitGone(t *testing.T, answer string) {
	t.Helper()
	m := killedPIDs.FindStringSubmatch(answer)
	if m == nil {
		t.Fatalf("no process in %q", answer)
	}
	for pid := range strings.SplitSeq(m[1], ", ") {
		testwait.For(t, "the end of process "+pid, time.Minute, func() error {
			if text, err := os.ReadFile(filepath.Join("/proc", pid, "stat")); err == nil && !strings.Contains(string(text), ") Z ") {
				return errors.New("it still exists")
			}
			return nil
		})
	}
}

// stream is one load, and its results.
type stream struct {
	cfg     load.Config
	results []load.Result
	// For a stream that writes: the object that the i-th request creates, and those that exist now.
	name func(i int) string
	list func() (map[string]bool, error)
}

// startLoad starts readers and writers, each on new and on existing connections. Like client-go,
// they wait if a stopping server tells them to: it closes its listener a moment before it tells its
// clients to reconnect, and answers requests in between with 503 and Retry-After.
func (c *cluster) startLoad(t *testing.T, ctx context.Context, wg *sync.WaitGroup) []*stream {
	t.Helper()
	server, tlsConfig := c.client(t)
	send := func(ctx context.Context, method, path, contentType, body string) (*http.Request, error) {
		req, err := http.NewRequestWithContext(ctx, method, server+path, strings.NewReader(body))
		if err == nil && contentType != "" {
			req.Header.Set("Content-Type", contentType)
		}
		return req, err
	}
	httpClient := &http.Client{Transport: &http.Transport{TLSClientConfig: tlsConfig}, Timeout: 30 * time.Second}
	began := time.Now().UnixMilli() // makes the names unique, because objects of an earlier load may still exist
	var streams []*stream
	for _, kept := range []bool{false, true} {
		kind := map[bool]string{false: "new", true: "kept"}[kept]
		const path = "/api/v1/namespaces/default"
		name := func(i int) string { return fmt.Sprintf("load-%d-%s-%d", began, kind, i) }
		streams = append(streams, &stream{cfg: load.Config{
			Name: "read " + kind, TLS: tlsConfig, KeepConnections: kept, RetryAfter: true, Every: 100 * time.Millisecond,
			Request: func(ctx context.Context, _ int) (*http.Request, error) { return send(ctx, "GET", path, "", "") },
		}}, &stream{
			cfg: load.Config{
				Name: "write " + kind, TLS: tlsConfig, KeepConnections: kept, RetryAfter: true, Every: 200 * time.Millisecond,
				// Each write creates its own object. So a lost one is noticed whatever the order,
				// and writes that wait do not conflict.
				Request: func(ctx context.Context, i int) (*http.Request, error) {
					return send(ctx, "POST", path+"/configmaps", "application/json", fmt.Sprintf(`{"metadata":{"name":%q}}`, name(i)))
				},
			},
			name: name,
			list: func() (map[string]bool, error) { return objectNames(httpClient, server+path+"/configmaps") },
		})
	}
	for _, s := range streams {
		wg.Go(func() { s.results = load.Run(ctx, s.cfg) })
	}
	return streams
}

// judge fails the test for every failed request that was not in progress when a fault happened.
func (c *cluster) judge(t *testing.T, streams []*stream, faults []fault) {
	t.Helper()
	faults = slices.Concat(faults, c.pauses(t))
	for _, s := range streams {
		inFlight, later := 0, 0
		for _, r := range s.results {
			later += r.Asked
		}
		for _, r := range load.Failed(s.results) {
			if f := struckBy(r, faults); f != nil {
				inFlight++
				t.Logf("%s: under way at %q: %v", r.Stream, f.what, r.Err)
				continue
			}
			t.Errorf("%s: sent %s, failed after %v: %v (%s)", r.Stream, r.Start.Format("15:04:05.000"),
				r.End.Sub(r.Start).Round(time.Millisecond), r.Err, nearest(r.Start, faults))
		}
		if len(s.results) < 100 {
			t.Errorf("%s: only %d requests were sent", s.cfg.Name, len(s.results))
		}
		t.Logf("%s: %d requests, %d failed under way at a fault, %d were asked to come again", s.cfg.Name, len(s.results), inFlight, later)
	}
}

var mistakenReset = regexp.MustCompile(`time=(\S+) .*its connections are reset" backend=(\S+) .*\n.*it was only slow.* backend=(\S+) `)

// pauses returns when a busy machine has kept an API server silent for so long that the front door has reset its
// connections, and has then noticed its mistake. The balancer makes that mistake at most once in ten minutes.
func (c *cluster) pauses(t *testing.T) (all []fault) {
	t.Helper()
	log := must.Get(os.ReadFile(layout.Layout{Root: filepath.Join(c.Dir, dev.EndpointHost)}.LogFile(master.Balancer)))(t)
	for _, m := range mistakenReset.FindAllStringSubmatch(string(log), -1) {
		if at := must.Get(time.Parse(time.RFC3339, m[1]))(t); m[2] == m[3] {
			all = append(all, fault{what: "a pause of the API server of " + m[2], at: at, by: at, pause: true})
		}
	}
	return all
}

// noticed is how long a client may take to notice that a fault has broken its connection.
const noticed = 5 * time.Second

// struckBy returns the fault that explains why r failed; nil: none does. A fault only breaks
// connections that are older. A master that is stopped first drains its connections, so there the
// connection must be older than the beginning of the stop.
func struckBy(r load.Result, faults []fault) *fault {
	for i, f := range faults {
		since := f.by
		if f.graceful {
			since = f.at
		}
		old := !r.Connected.IsZero() && r.Connected.Before(since) || f.pause && r.Start.Before(since)
		near := !r.End.Before(f.at) && r.Start.Before(f.by.Add(noticed))
		if old && near {
			return &faults[i]
		}
	}
	return nil
}

func nearest(at time.Time, faults []fault) string {
	last := "before any fault"
	for _, f := range faults {
		if f.at.Before(at) {
			last = fmt.Sprintf("%v after %q", at.Sub(f.at).Round(time.Millisecond), f.what)
		}
	}
	return last
}

// objectNames lists the objects at a URL of the API.
func objectNames(client *http.Client, url string) (map[string]bool, error) {
	resp, err := client.Get(url)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("list %s: HTTP %d", url, resp.StatusCode)
	}
	var list struct {
		Items []struct{ Metadata struct{ Name string } }
	}
	if err := json.NewDecoder(resp.Body).Decode(&list); err != nil {
		return nil, fmt.Errorf("list %s: %w", url, err)
	}
	names := map[string]bool{}
	for _, i := range list.Items {
		names[i.Metadata.Name] = true
	}
	return names, nil
}

// written returns the objects whose creation was acknowledged.
func (s *stream) written() (names []string) {
	for i, r := range s.results {
		if s.name != nil && r.Err == nil {
			names = append(names, s.name(i))
		}
	}
	return names
}

// checkWrites checks that every acknowledged write still exists.
func (s *stream) checkWrites(t *testing.T) {
	t.Helper()
	if s.list == nil {
		return
	}
	there := must.Get(s.list())(t)
	for _, name := range s.written() {
		if !there[name] {
			t.Errorf("%s: the acknowledged write of %s is lost", s.cfg.Name, name)
		}
	}
	t.Logf("%s: looked for %d acknowledged writes", s.cfg.Name, len(s.written()))
}

// waitServedWithout waits until status reports the master as lost and the others run each
// singleton, and then for three more seconds of load.
func (c *cluster) waitServedWithout(t *testing.T, m string) {
	t.Helper()
	testwait.For(t, "status to miss "+m+" and the others to run the singletons", 2*time.Minute, func() error {
		rep, r := c.status(t)
		if rep.Verdict != "degraded" || r.code != 4 || !rep.tells("master-unreachable", m) {
			return fmt.Errorf("%v", r)
		}
		return c.oneOfEachSingleton()
	})
	<-time.After(3 * time.Second)
}

// waitHealthy waits until `dev status` reports a healthy cluster in which each singleton has a
// holder.
func (c *cluster) waitHealthy(t testing.TB) {
	t.Helper()
	testwait.For(t, "a healthy cluster", 3*time.Minute, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		if r := c.run(ctx, "dev", "status"); r.code != 0 {
			return fmt.Errorf("%v", r)
		}
		return c.oneOfEachSingleton()
	})
}

func (c *cluster) oneOfEachSingleton() error {
	for _, name := range singletons {
		if n := len(processes(c.Dir, name)); n != 1 {
			return fmt.Errorf("%d processes of %s, want 1", n, name)
		}
	}
	return nil
}
