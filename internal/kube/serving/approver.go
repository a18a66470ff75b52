package serving

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/util/cert"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/protect"
)

const (
	// idleWatch is how long a watch lasts while there are no requests.
	idleWatch = 5 * time.Minute
	// minRetry and maxRetry limit the pause before a request that was not approved is judged again: a
	// node may not have reported its addresses yet.
	minRetry = 2 * time.Second
	maxRetry = time.Minute
	// toleratedFailures is how many rounds in a row may fail before that is a trouble: an API server that
	// starts or stops refuses a request now and then.
	toleratedFailures = 2
	// watchPause is the pause between two watches, since a server may end each of them immediately.
	watchPause = time.Second
	// maxListAge is how long a list of all nodes can be used for further requests of a watch: a
	// thousand nodes may ask at the same time, and every list has a thousand nodes.
	maxListAge = 5 * time.Second
)

// Config says where the facts come from.
type Config struct {
	Kubeconfig string // of a user who may approve
	APIServer  string // path of the API servers' certificate
	Services   []netip.Prefix
	Pods       []netip.Prefix
	Kubelet    string // directory of this machine's kubelet certificates; it may be missing
	// Cloud has the machines' addresses in cluster.yaml, by node; nil: the cluster has no cloud controller.
	Cloud map[string]netip.Addr
	// Approved is called after each approval.
	Approved func(node, request string)
	// Trouble is called with the reason while requests cannot be handled although the API server can
	// be reached, and with nil otherwise.
	Trouble func(error)
	Logger  *slog.Logger
}

// Approver approves the requests that Judge accepts.
type Approver struct {
	cfg     Config
	pending map[string]string // by request: the reason why it is left to a person

	lists      Facts     // only Cloud, Nodes, AllServices and Namespaces
	listedAt   time.Time // when they were read; zero: not during this watch
	maxListAge time.Duration

	failures int  // rounds in a row that have failed although the API server could be reached
	waited   bool // a request was waiting in the last round
}

// New returns an Approver without starting it.
func New(cfg Config) *Approver {
	return &Approver{cfg: cfg, pending: map[string]string{}, maxListAge: maxListAge}
}

// Run works until ctx ends. It logs an error once, and tries again.
func (a *Approver) Run(ctx context.Context) error {
	pause := backoff.Backoff{Base: minRetry, Max: maxRetry}
	last := ""
	for lasting := idleWatch; ctx.Err() == nil; {
		left, err := a.round(ctx, lasting)
		text := ""
		if err != nil && ctx.Err() == nil {
			text = err.Error()
		}
		if text != last && text != "" {
			a.cfg.Logger.Warn("cannot approve kubelets' serving certificates", "err", err)
		}
		last = text
		a.report(err)
		rest := watchPause
		lasting = idleWatch
		switch {
		case a.failures > toleratedFailures && !a.waited: // a watch is cheap, and the status is degraded meanwhile
			rest, lasting = minRetry, minRetry
		case err != nil:
			rest, lasting = pause.Next(), minRetry // only the end of a round shows that it works again
		case left:
			lasting = pause.Next()
		default:
			pause.Reset()
		}
		sleep.For(ctx, rest)
	}
	return nil
}

// report tells Trouble of a round's result. An API server that is away, or is starting or
// stopping while no request waits, is reported by others.
func (a *Approver) report(err error) {
	_, away := errors.AsType[*net.OpError](err)
	busy := apiclient.Is(err, http.StatusTooManyRequests, http.StatusServiceUnavailable)
	a.failures++
	if harmlessBusy := busy && !a.waited; err == nil || away || errors.Is(err, io.EOF) || harmlessBusy {
		a.failures = 0
	}
	if a.failures <= toleratedFailures {
		err = nil
	}
	a.cfg.Trouble(err)
}

// round handles requests for some time, starting with the existing ones, and reports whether any
// were left. It ends soon after it has left a new one, so that this is judged again.
func (a *Approver) round(ctx context.Context, lasting time.Duration) (left bool, err error) {
	a.waited = false
	api, err := kube.API(a.cfg.Kubeconfig)
	if err != nil {
		return false, err
	}
	defer api.Close()
	seconds := int(max(lasting.Seconds(), 1))
	// The server ends the watch; the timeout is for dead connections, and outlasts a slow webhook.
	ctx, cancel := context.WithTimeout(ctx, time.Duration(seconds)*time.Second+time.Minute)
	defer cancel()
	query := url.Values{"fieldSelector": {"spec.signerName=" + signer}, "timeoutSeconds": {fmt.Sprint(seconds)}}
	pending := map[string]string{}
	a.lists, a.listedAt = Facts{}, time.Time{}
	var early *time.Timer
	var denied error
	err = apiclient.Watch(ctx, api, apiclient.SigningRequests, query, func(kind watch.EventType, csr *certificatesv1.CertificateSigningRequest) error {
		r := Request(*csr)
		if kind == watch.Deleted || !r.waits() {
			delete(pending, r.Name)
			return nil
		}
		a.waited = true
		why, err := a.decide(ctx, api, r)
		if o := apiclient.ObstacleOf(err); o != nil && !o.Broken { // the other requests may pass
			why, denied = err, err
		} else if err != nil {
			return err
		}
		if why == nil {
			return nil
		}
		pending[r.Name] = why.Error()
		if a.pending[r.Name] != why.Error() {
			if early == nil {
				early = time.AfterFunc(minRetry, cancel)
			}
			a.cfg.Logger.Info("a kubelet's serving certificate is not approved here", "request", r.Name, "from", r.Spec.Username, "reason", why)
		}
		return nil
	})
	if early != nil && !early.Stop() {
		maps.Copy(a.pending, pending) // the round may not have come to all of them
		return true, denied
	}
	a.pending = pending
	return len(pending) > 0, cmp.Or(err, denied)
}

// decide approves r, or returns why it does not.
func (a *Approver) decide(ctx context.Context, api *apiclient.Client, r Request) (why, err error) {
	f, err := a.facts(ctx, api)
	if err != nil {
		return nil, err
	}
	if why := Judge(r, f); why != nil {
		return why, nil
	}
	if why, err := checkPods(ctx, api, r); why != nil || err != nil {
		return why, err
	}
	// If another master was faster, the version has changed, and nothing is left to do.
	approval := map[string]any{
		"metadata": map[string]any{"resourceVersion": r.ResourceVersion},
		"status": map[string]any{"conditions": []map[string]any{{
			"type": "Approved", "status": "True", "reason": "HactlApprove", "message": "The node asks for its own name and addresses.",
		}}},
	}
	err = api.Write(ctx, http.MethodPatch, apiclient.SigningRequests.Named(r.Name)+"/approval", approval, nil)
	if apiclient.Is(err, http.StatusConflict, http.StatusNotFound) {
		return nil, nil
	}
	if err == nil {
		a.cfg.Approved(r.Spec.Username[len(userPrefix):], r.Name)
	}
	return nil, err
}

// checkPods returns why r is not approved if a pod has one of its addresses: network plugins may
// give out addresses from outside the configured range.
func checkPods(ctx context.Context, api *apiclient.Client, r Request) (why, err error) {
	csr, err := parse(r.Spec.Request)
	if err != nil {
		return nil, err
	}
	for _, ip := range csr.IPAddresses {
		pods, err := apiclient.List[metav1.PartialObjectMetadata](ctx, api, apiclient.Pods, url.Values{
			"fieldSelector":   {"status.podIP=" + ip.String() + ",spec.hostNetwork=false,status.phase!=Succeeded,status.phase!=Failed"},
			"resourceVersion": {"0"}, // from the API server's cache, because etcd would have to send all pods
			"limit":           {"0"},
		})
		if err != nil {
			return nil, fmt.Errorf("list the pods at %v: %w", ip, err)
		}
		if len(pods) > 0 {
			return fmt.Errorf("%v is also the address of pod %s/%s", ip, pods[0].Namespace, pods[0].Name), nil
		}
	}
	return nil, nil
}

// list returns the facts that come from the API.
func list(ctx context.Context, api *apiclient.Client, cloud map[string]netip.Addr) (f Facts, err error) {
	if cloud != nil { // before the nodes, whose names must be from a later moment
		if protected, err := protect.HasAddresses(ctx, api); err != nil {
			return f, fmt.Errorf("read the policy for nodes' addresses: %w", err)
		} else if protected {
			f.Cloud = cloud
		}
	}
	if f.Nodes, err = apiclient.ListTrimmed(ctx, api, apiclient.Nodes, nil, Node.trimmed); err != nil {
		return f, fmt.Errorf("list the nodes: %w", err)
	}
	if f.AllServices, err = apiclient.ListTrimmed(ctx, api, apiclient.Services, nil, Service.trimmed); err != nil {
		return f, fmt.Errorf("list the services: %w", err)
	}
	f.Namespaces, err = apiclient.ListTrimmed(ctx, api, apiclient.Namespaces, nil, func(n corev1.Namespace) string { return n.Name })
	if err != nil {
		return f, fmt.Errorf("list the namespaces: %w", err)
	}
	return f, nil
}

func (a *Approver) facts(ctx context.Context, api *apiclient.Client) (f Facts, err error) {
	if time.Since(a.listedAt) > a.maxListAge {
		if a.lists, err = list(ctx, api, a.cfg.Cloud); err != nil {
			return f, err
		}
		a.listedAt = time.Now()
	}
	f = a.lists
	chain, err := cert.CertsFromFile(a.cfg.APIServer)
	if err != nil {
		return f, err
	}
	f.APIServer, f.Services, f.Pods = chain[0], a.cfg.Services, a.cfg.Pods
	if f.Own, err = credentials(a.cfg.Kubelet); err != nil {
		return f, err
	}
	addresses, err := localnet.Addresses()
	f.Addresses = append(f.Addresses, addresses...)
	return f, err
}

// credentials returns the ids of the certificates with which this machine's kubelet
// authenticates, as API servers write them, including former ones.
func credentials(dir string) (ids []string, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "kubelet-client-*.pem"))
	for _, file := range files {
		text, rerr := os.ReadFile(file)
		err = errors.Join(err, rerr)
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			if block.Type == "CERTIFICATE" {
				sum := sha256.Sum256(block.Bytes)
				ids = append(ids, "X509SHA256="+hex.EncodeToString(sum[:]))
				break // the others, if any, are CAs
			}
		}
	}
	return ids, err
}
