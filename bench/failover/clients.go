package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	before = 500 * time.Millisecond // how long the clients run before the failure
	lately = 500 * time.Millisecond // a client counts as served if its last success is no older
	// answer is how long a client waits for an answer: a second more than HAProxy takes to try the
	// next server.
	answer = 6 * time.Second
	// podPatience is the least that is waited for a pod's node: twice kube-scheduler's own lease.
	podPatience = 30 * time.Second
)

// watch runs the clients while do causes a failure, while that lasts, and until they are served again.
// The returned function waits for requests that still have no answer and for the pod, and returns what
// the clients noticed.
func watch(ctx context.Context, c *client, o options, lasts time.Duration, do func() error) (func() (sample, error), error) {
	loadCtx, stop := context.WithCancel(ctx)
	defer stop()
	run := fmt.Sprint(time.Now().UnixNano())
	var wg sync.WaitGroup
	var reads, writing []load.Result
	var reader, writer, watcher served
	config := load.Config{TLS: c.tls, Dial: c.dial, Timeout: answer, RetryAfter: true}
	wg.Go(func() {
		r := config
		r.Name, r.Every, r.Good = "read", 20*time.Millisecond, reader.good
		r.Request = func(ctx context.Context, _ int) (*http.Request, error) {
			return http.NewRequestWithContext(ctx, http.MethodGet, c.server+namespace, nil)
		}
		reads = load.Run(loadCtx, r)
	})
	wg.Go(func() {
		w := config
		w.Name, w.Every, w.Good, w.KeepConnections = "write", time.Second/time.Duration(o.writes), writer.good, true
		w.Request = func(ctx context.Context, i int) (*http.Request, error) {
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.server+maps,
				strings.NewReader(fmt.Sprintf(`{"metadata":{"name":"%s-%d","labels":{"run":%q}}}`, run, i, run)))
			if err == nil {
				req.Header.Set("Content-Type", "application/json")
			}
			return req, err
		}
		writing = load.Run(loadCtx, w)
	})
	var events []time.Time
	wg.Go(func() { events = follow(loadCtx, c.api(true), maps, &watcher) })
	pause(ctx, before)
	at := time.Now()
	if err := do(); err != nil {
		stop()
		wg.Wait()
		return nil, err
	}
	s := sample{Time: at}
	var podErr error
	wg.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, max(o.patience, podPatience))
		defer cancel()
		s.Bound, podErr = c.bindPod(ctx)
	})
	pause(ctx, time.Until(at.Add(lasts)))
	for (!reader.now() || !writer.now() || !watcher.now()) && time.Since(at) < max(o.patience, lasts) && ctx.Err() == nil {
		pause(ctx, lately/5)
	}
	for name, client := range map[string]*served{"reader": &reader, "writer": &writer, "watcher": &watcher} {
		if !client.now() {
			s.Unserved = append(s.Unserved, name)
		}
	}
	to := time.Now()
	return func() (sample, error) {
		wg.Wait()
		if errors.Is(podErr, context.DeadlineExceeded) { // some failures last until they are repaired
			s.Bound, s.Unserved, podErr = max(o.patience, podPatience), append(s.Unserved, "pod"), nil
		}
		since, until := load.Longest(events, at, to)
		s.Read, s.Write, s.Event = load.Gap(reads, at, to), load.Gap(writing, at, to), until.Sub(since)
		s.count(append(reads, writing...))
		return s, podErr
	}, nil
}

// count adds the requests.
func (s *sample) count(all []load.Result) {
	for _, r := range all {
		s.Sent++
		s.Slow = max(s.Slow, r.End.Sub(r.Due))
		s.Asked += min(r.Asked, 1)
		if r.Err == nil {
			continue
		}
		s.Failed++
		why := fmt.Sprintf("%s: %.160s", r.Stream, strings.ReplaceAll(r.Err.Error(), "\n", " "))
		if len(s.Why) < 5 && !slices.Contains(s.Why, why) {
			s.Why = append(s.Why, why)
		}
	}
}

// served records when a client was last successful.
type served struct{ at atomic.Int64 }

func (s *served) note()     { s.at.Store(time.Now().UnixNano()) }
func (s *served) now() bool { return time.Since(time.Unix(0, s.at.Load())) < lately }

// good reports whether a request with this status code was successful, and records that.
func (s *served) good(code int) bool {
	if code/100 != 2 {
		return false
	}
	s.note()
	return true
}

// crowd keeps n idle watches of kubelets open until the returned function is called.
func crowd(ctx context.Context, c *client, n int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			kubelet := apiclient.Over(&http.Client{Transport: asKubelet{c.transport(true)}}, c.server)
			follow(ctx, kubelet, "/api/v1/services", &served{})
		})
	}
	return func() { cancel(); wg.Wait() }
}

// follow follows the objects at path like an informer until ctx ends, and returns the times at which
// news arrived.
func follow(ctx context.Context, api *apiclient.Client, path string, s *served) []time.Time {
	var came []time.Time
	defer api.Close()
	news := func() {
		came = append(came, time.Now())
		s.note()
	}
	api.Follow(ctx, path, func(string, []json.RawMessage) { news() }, func(string, json.RawMessage) { news() })
	return came
}
