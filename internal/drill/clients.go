package drill

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/drill/history/configmaps"
	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
)

const (
	beat    = 100 * time.Millisecond // from one request of a client to the next
	podBeat = 500 * time.Millisecond
	// clientTimeout is how long a client waits for an answer; kubectl waits forever.
	clientTimeout = 30 * time.Second
	settle        = 30 * time.Second // for the namespace to accept pods
)

// Clients use a cluster like ordinary clients do, in a namespace of their own.
type Clients struct {
	Server string // https://HOST:PORT, the control-plane endpoint
	TLS    *tls.Config
	// Others are more control-plane endpoints. Each gets a client whose answers are compared.
	Others []string

	api       *apiclient.Client
	namespace string
	path      string // of the namespace
	past      *configmaps.Clients
}

// Writes is what became of the clients' writes.
type Writes struct {
	Acknowledged int    `json:"acknowledged"`
	Wrong        string `json:"wrong,omitempty"` // what is lost, or contradicts itself; also if that could not be determined
}

// ClientResult is what one client noticed.
type ClientResult struct {
	Client string  `json:"client"`
	What   string  `json:"what"`
	Gap    float64 `json:"gapSeconds"` // the longest time without a success, or without an event of the watch
	Sent   int     `json:"sent"`
	// Succeeded counts answers, events of the watch, or pods that the scheduler has handled.
	Succeeded int         `json:"succeeded"`
	Failed    int         `json:"failed"`
	Why       string      `json:"why,omitempty"` // the first failure
	Split     Split       `json:"gapSplit,omitzero"`
	Good      []time.Time `json:"-"` // when something succeeded, oldest first

	every time.Duration // from one request to the next
}

const (
	namespaces = string(apiclient.Namespaces)
	// label marks the namespaces of drills, and until, an annotation, says when a drill has certainly ended.
	label = "hactl.dev/drill"
	until = "hactl.dev/drill-until"
)

// ErrUnderWay is returned by Begin while somebody else's drill is in progress.
var ErrUnderWay = errors.New("another drill is in progress")

// Begin creates the namespace, unless another drill is in progress. End deletes it, with everything that the
// clients have created. The drill takes at most the given time.
//
// If two begin at the same time, at least one of them finds the other's namespace.
func (c *Clients) Begin(ctx context.Context, atMost time.Duration) error {
	c.api = apiclient.Over(c.http(), c.Server)
	if err := c.checkNoOtherDrill(ctx); err != nil {
		return err
	}
	name := "hactl-drill-" + strings.ToLower(rand.Text()[:6])
	if err := c.api.Do(ctx, http.MethodPost, namespaces, corev1.Namespace{
		Name: name, Labels: map[string]string{label: ""}, Annotations: map[string]string{until: time.Now().Add(atMost).UTC().Format(time.RFC3339)},
	}, nil); err != nil {
		return fmt.Errorf("create the namespace %s: %w", name, err)
	}
	c.namespace, c.path = name, namespaces+"/"+name
	err := c.checkNoOtherDrill(ctx)
	if err == nil {
		err = c.prepareNamespace(ctx)
	}
	if err != nil {
		err = errors.Join(err, c.End(ctx))
	}
	return err
}

// prepareNamespace makes the namespace ready for the clients.
func (c *Clients) prepareNamespace(ctx context.Context) error {
	if err := c.api.Do(ctx, http.MethodPost, c.path+"/configmaps", apiclient.Named("beat"), nil); err != nil {
		return err
	}
	// Pods need the service account that the controller manager creates.
	for began := time.Now(); ; {
		err := c.api.Do(ctx, http.MethodGet, c.path+"/serviceaccounts/default", nil, nil)
		if err == nil {
			break
		}
		if time.Since(began) > settle || ctx.Err() != nil {
			return err
		}
		sleep.For(ctx, beat)
	}
	// Otherwise the cluster's own rules for pods would look like an outage. The API server may need
	// a moment until it knows the service account, and waits for that itself.
	err := c.api.Do(ctx, http.MethodPost, c.path+"/pods?dryRun=All", pod(0), nil)
	if apiclient.Is(err, http.StatusBadRequest, http.StatusForbidden, http.StatusUnprocessableEntity) {
		return fmt.Errorf("the cluster does not accept the drill's pods, which never run; exempt namespaces with the label %s from that rule: %w", label, err)
	}
	return err
}

// checkNoOtherDrill returns ErrUnderWay if there is the namespace of another drill. If its command was killed, the
// namespace is deleted as soon as that drill has certainly ended.
func (c *Clients) checkNoOtherDrill(ctx context.Context) error {
	var others corev1.NamespaceList
	if err := c.api.Do(ctx, http.MethodGet, namespaces+"?labelSelector="+label, nil, &others); err != nil {
		return fmt.Errorf("look for other drills: %w", err)
	}
	for _, o := range others.Items {
		name, ends := o.Name, o.Annotations[until]
		end, err := time.Parse(time.RFC3339, ends)
		if name == c.namespace || o.DeletionTimestamp != nil || err != nil { // without that time, it is not ours to delete
			continue
		}
		if time.Now().Before(end) {
			return fmt.Errorf("%w, until %s at the latest. If its command was killed: kubectl delete namespace %s", ErrUnderWay, ends, name)
		}
		if err := c.api.Do(ctx, http.MethodDelete, namespaces+"/"+name, nil, nil); err != nil && !apiclient.Is(err, http.StatusNotFound) {
			return fmt.Errorf("delete what an earlier drill has left: %w", err)
		}
	}
	return nil
}

// http returns a client with a connection of its own, which it keeps like client-go.
func (c *Clients) http() *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: c.TLS.Clone(), ForceAttemptHTTP2: true, HTTP2: load.Pings()}}
}

// Judge reads everything once more, after Run, and compares all answers. It tries until ctx ends.
func (c *Clients) Judge(ctx context.Context) Writes {
	r, err := c.past.Judge(ctx)
	w := Writes{Acknowledged: r.Acknowledged}
	if err != nil {
		w.Wrong = err.Error()
	}
	return w
}

// End deletes the namespace, even if ctx has ended.
func (c *Clients) End(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), clientTimeout)
	defer cancel()
	defer c.api.Close()
	if c.past != nil {
		c.past.End()
	}
	return c.api.Do(ctx, http.MethodDelete, c.path, nil, nil)
}

type object = map[string]any

// Run runs the clients until ctx ends, and returns what each one noticed.
func (c *Clients) Run(ctx context.Context) []ClientResult {
	streams := []load.Config{
		{Name: "new connection", Request: c.request(http.MethodGet, "", nil)},
		{Name: "kept connection", Request: c.request(http.MethodGet, "", nil), KeepConnections: true},
		{Name: "writer", Request: c.request(http.MethodPatch, "/configmaps/beat", func(i int) any { return object{"data": object{"beat": fmt.Sprint(i)}} }),
			KeepConnections: true},
		{Name: "pods", Every: podBeat, Request: c.request(http.MethodPost, "/pods", pod), KeepConnections: true},
	}
	var stores []configmaps.Store
	for _, server := range append([]string{c.Server}, c.Others...) {
		stores = append(stores, configmaps.Store{HTTP: c.http(), Server: server, Namespace: c.namespace})
	}
	c.past = configmaps.Begin(ctx, stores...)
	results := make([][]load.Result, len(streams))
	var news, placed []time.Time
	var wg sync.WaitGroup
	for i, s := range streams {
		s.TLS, s.Timeout, s.RetryAfter = c.TLS, clientTimeout, true
		s.Every = cmp.Or(s.Every, beat)
		wg.Go(func() { results[i] = load.Run(ctx, s) })
	}
	wg.Go(func() {
		follow(ctx, c, apiclient.ConfigMaps, func(*corev1.ConfigMap) { news = append(news, time.Now()) })
	})
	wg.Go(func() {
		known := map[string]bool{}
		follow(ctx, c, apiclient.Pods, func(p *corev1.Pod) {
			if conditions.OfPod(p, corev1.PodScheduled).Type != "" && !known[p.Name] { // the scheduler has handled it
				known[p.Name] = true
				placed = append(placed, time.Now())
			}
		})
	})
	wg.Wait()
	pods := seen("new pods", "new pods that the scheduler has handled", podBeat, results[3])
	pods.Good = placed
	return []ClientResult{
		seen(streams[0].Name, "reads, each over a new connection", beat, results[0]),
		seen(streams[1].Name, "reads over a persistent connection", beat, results[1]),
		seen(streams[2].Name, "writes over a persistent connection", beat, results[2]),
		{Client: "watcher", What: "events of a watch, like a controller's", every: beat, Sent: len(news), Good: news},
		pods,
	}
}

// seen sums up the requests of a client.
func seen(client, what string, every time.Duration, results []load.Result) ClientResult {
	s := ClientResult{Client: client, What: what, every: every, Sent: len(results)}
	for _, r := range results {
		if r.Err == nil {
			s.Good = append(s.Good, r.End)
			continue
		}
		s.Failed++
		if s.Why == "" {
			s.Why = strings.ReplaceAll(r.Err.Error(), "\n", " ")
		}
	}
	slices.SortFunc(s.Good, time.Time.Compare)
	return s
}

// request returns a function that makes the i-th request, with the i-th body unless body is nil.
func (c *Clients) request(method, path string, body func(i int) any) func(context.Context, int) (*http.Request, error) {
	content := "application/json"
	if method == http.MethodPatch {
		content = "application/merge-patch+json"
	}
	return func(ctx context.Context, i int) (*http.Request, error) {
		var text bytes.Buffer
		if body != nil {
			if err := json.NewEncoder(&text).Encode(body(i)); err != nil {
				return nil, err
			}
		}
		r, err := http.NewRequestWithContext(ctx, method, c.Server+c.path+path, &text)
		if err == nil {
			r.Header.Set("Content-Type", content)
		}
		return r, err
	}
}

// pod needs a node that does not exist, so the scheduler handles it, but no kubelet has to run it. It meets
// the Pod Security Standard "restricted".
func pod(i int) any {
	return corev1.Pod{Name: fmt.Sprintf("p%d", i), Spec: corev1.PodSpec{
		NodeSelector:    map[string]string{label: "nowhere"},
		SecurityContext: &corev1.PodSecurityContext{RunAsNonRoot: new(true), SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}},
		Containers: []corev1.Container{{
			Name: "none", Image: "none.invalid/none",
			SecurityContext: &corev1.SecurityContext{AllowPrivilegeEscalation: new(false), Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}}},
		}},
	}}
}

// follow calls each for every object of r in the drill's namespace, and whenever it changes.
func follow[T any, P apiclient.Object[T]](ctx context.Context, c *Clients, r apiclient.Resource, each func(*T)) {
	api := apiclient.Over(c.http(), c.Server)
	defer api.Close()
	apiclient.Follow[T, P](ctx, api, r.In(c.namespace), func(_ string, all []*T) {
		for _, o := range all {
			each(o)
		}
	}, func(_ watch.EventType, o *T) { each(o) })
}
