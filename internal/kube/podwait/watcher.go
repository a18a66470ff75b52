package podwait

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	lookEvery = 2 * time.Second
	lookLimit = 10 * time.Second
	// scheduleWithin is how long a pod may be unschedulable. The scheduler's verdict lags behind a new node.
	scheduleWithin = 15 * time.Second
)

// API is the part of an *apiclient.Client that a Watcher uses.
type API interface {
	Do(ctx context.Context, method, path string, in, out any) error
}

// Watcher follows the pods of kube-system on the node on which it runs.
type Watcher struct {
	Node    string
	PodLogs string                           // the kubelet's podLogsDir
	Warn    func(Problem)                    // is told each problem once
	Journal func(ctx context.Context) string // the kubelet's recent log; nil: from journalctl

	next    time.Time // of the next look
	current []Problem
	told    map[string]bool
	since   map[string]time.Time // when a pod was first seen to be unschedulable
}

// Warning formats p like a finding of preflight.
func (p Problem) Warning() string { return "warning: " + p.Text + "\n  try: " + p.Hint }

// Current returns the problems that the last look has found.
func (w *Watcher) Current() []Problem { return w.current }

// numbers are in a message, but change from one attempt to the next: ports, times, IDs.
var numbers = regexp.MustCompile(`[0-9a-f]{12,}|\d{4,}|\d\d:\d\d:\d\d`)

func (p Problem) key() string { return numbers.ReplaceAllString(p.Text, "0") }

// Due reports whether it is time to look. Most waits are over before the first look.
func (w *Watcher) Due() bool {
	if w.next.IsZero() {
		w.told, w.next = map[string]bool{}, time.Now().Add(lookEvery)
	}
	return !time.Now().Before(w.next)
}

// Look looks for problems, if that is due. With a kubelet's rights, it only sees the pods that
// the node has; with an administrator's, also those that no node takes.
func (w *Watcher) Look(ctx context.Context, api API, admin bool) {
	if !w.Due() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookLimit)
	defer cancel()
	began := time.Now()
	found, err := w.find(ctx, api, admin)
	w.next = time.Now().Add(max(lookEvery, 5*time.Since(began))) // a slow machine has other things to do
	if err != nil || ctx.Err() != nil {
		return // the caller uses the same API, and reports that
	}
	w.current = nil
	for _, p := range found {
		p = Problem{plain.Text(p.Text), plain.Text(p.Hint)}
		if p.Text == "" || slices.ContainsFunc(w.current, func(other Problem) bool { return other.key() == p.key() }) {
			continue
		}
		w.current = append(w.current, p)
		if !w.told[p.key()] {
			w.told[p.key()] = true
			w.Warn(p)
		}
	}
}

func (w *Watcher) find(ctx context.Context, api API, admin bool) ([]Problem, error) {
	var node corev1.Node
	if err := api.Do(ctx, http.MethodGet, apiclient.Nodes.Named(w.Node), nil, &node); err != nil {
		return nil, err
	}
	path := string(apiclient.Pods.System())
	if !admin {
		path += "?fieldSelector=" + url.QueryEscape("spec.nodeName="+w.Node)
	}
	var pods corev1.PodList
	if err := api.Do(ctx, http.MethodGet, path, nil, &pods); err != nil {
		return nil, err
	}
	journal := w.Journal
	if journal == nil {
		journal = kubeletJournal
	}
	logs := machineLogs{sync.OnceValue(func() string { return journal(ctx) }), w.PodLogs}
	found := []Problem{pressureOf(&node)}
	for _, p := range pods.Items {
		if p.Spec.NodeName == w.Node {
			found = append(found, problemOf(&p, thisMachine, logs))
		}
	}
	since := map[string]time.Time{}
	for _, p := range unschedulable(pods.Items, &node) {
		since[p.Text] = w.since[p.Text]
		if since[p.Text].IsZero() {
			since[p.Text] = time.Now()
		}
		if time.Since(since[p.Text]) >= scheduleWithin {
			found = append(found, p)
		}
	}
	w.since = since
	return found, nil
}
