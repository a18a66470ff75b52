package apiclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
)

// writeTimeout is longer than an API server waits for admission (34 s), so that its response can name
// the webhook that it has waited for.
const writeTimeout = 40 * time.Second

// Obstacle is returned by Write if an object in the cluster prevents the write: a webhook, an
// admission policy, a quota or a half-deleted namespace.
//
// It does not wrap the response: a webhook chooses its own status code, which must not be taken for
// "exists already" or "is gone".
type Obstacle struct {
	Object string // such as "ValidatingWebhookConfiguration gatekeeper"
	// Broken is true for a webhook that does not answer, and so stops every write that it matches;
	// false if the object has decided against this write.
	Broken bool
	// Kubeconfig is the file that the way out needs; empty: any administrator's.
	Kubeconfig string

	response string
	advice   string // the way out in words,
	command  string // and as arguments of kubectl
}

func (o *Obstacle) Error() string { return o.Problem() + ". Way out: " + o.WayOut() }

// Problem names the object, and quotes the API server.
func (o *Obstacle) Problem() string { return o.Object + " is in the way: " + o.response }

// WayOut says what an administrator can do, and ends with the command.
func (o *Obstacle) WayOut() string {
	kubectl := "kubectl"
	if o.Kubeconfig != "" {
		kubectl += " --kubeconfig " + plain.Word(o.Kubeconfig)
	}
	return fmt.Sprintf("%s: %s %s", o.advice, kubectl, o.command)
}

// ObstacleOf returns the Obstacle in err, or nil.
func ObstacleOf(err error) *Obstacle {
	o, _ := errors.AsType[*Obstacle](err)
	return o
}

// Write is Do for requests that pass admission. It returns an *Obstacle if the cluster's contents
// prevent the request. Finding the object can take a few seconds beyond the deadline of ctx.
func (c *Client) Write(ctx context.Context, method, path string, in, out any) error {
	err := c.within(ctx, writeTimeout, method, path, in, out)
	if err == nil {
		return nil
	}
	if o := c.explain(ctx, path, err); o != nil {
		o.response = err.Error()
		return o
	}
	return err
}

// How kube-apiserver words refusals. It has no other way to tell; the end-to-end tests compare
// these with a real one.
var (
	brokenWebhook    = regexp.MustCompile(`^Internal error occurred: failed calling webhook "([\w.-]+)"`)
	denyingWebhook   = regexp.MustCompile(`admission webhook "([\w.-]+)"`)
	policy           = regexp.MustCompile(`(ValidatingAdmissionPolicy|policy) ['"]([\w.-]+)['"](?: with binding '([\w.-]+)')? denied request`)
	quota            = regexp.MustCompile(`(?:exceeded|failed|status unknown for) quota: ([\w.-]+)`)
	endingNamespace  = regexp.MustCompile(`in namespace ([\w-]+) because it is being terminated`)
	missingNamespace = regexp.MustCompile(`^namespaces "([\w-]+)" not found`)
)

// explain returns the object that has caused err, or nil.
func (c *Client) explain(ctx context.Context, path string, err error) *Obstacle {
	at := targetOf(path)
	if errors.Is(err, context.DeadlineExceeded) || Is(err, http.StatusGatewayTimeout) {
		if c.etcdFails(ctx) {
			return nil
		}
		return c.slowWebhooks(ctx, at)
	}
	response, ok := errors.AsType[*Error](err)
	if !ok {
		return nil
	}
	if m := brokenWebhook.FindStringSubmatch(response.Message); m != nil {
		return c.webhookNamed(ctx, m[1], true)
	}
	if m := denyingWebhook.FindStringSubmatch(response.Message); m != nil {
		return c.webhookNamed(ctx, m[1], false)
	}
	return namedIn(response.Message, at)
}

// etcdFails reports whether the API server says that it cannot use etcd, or does not answer at all.
// Either explains a timeout better than a webhook does.
func (c *Client) etcdFails(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
	defer cancel()
	err := c.Do(ctx, http.MethodGet, "/readyz/etcd", nil, nil)
	return Is(err, http.StatusInternalServerError) || errors.Is(err, context.DeadlineExceeded)
}

// namedIn returns the object that the message itself names, or nil.
func namedIn(message string, at target) *Obstacle {
	if m := policy.FindStringSubmatch(message); m != nil {
		kind := "MutatingAdmissionPolicy"
		if m[1] != "policy" {
			kind = m[1]
		}
		o := &Obstacle{Object: kind + " " + m[2], advice: "exempt this request from it, or delete it", command: "delete " + strings.ToLower(kind) + " " + m[2]}
		if m[3] != "" {
			o.advice, o.command = "exempt this request from it, or delete its binding", "delete "+strings.ToLower(kind)+"binding "+m[3]
		}
		return o
	}
	if m := quota.FindStringSubmatch(message); m != nil {
		return &Obstacle{Object: "ResourceQuota " + at.namespace + "/" + m[1], advice: "raise it", command: "-n " + at.namespace + " edit resourcequota " + m[1]}
	}
	if m := endingNamespace.FindStringSubmatch(message); m != nil {
		return &Obstacle{Object: "half-deleted Namespace " + m[1], advice: "remove what its deletion waits for", command: "describe namespace " + m[1]}
	}
	if m := missingNamespace.FindStringSubmatch(message); m != nil && at.namespace == m[1] {
		return &Obstacle{
			Object: "half-deleted Namespace " + m[1], advice: "it was removed without its contents; create it again, and delete it if they should go",
			command: "create namespace " + m[1],
		}
	}
	return nil
}

// target is what a request refers to.
type target struct{ group, namespace, resource string }

// targetOf reads /api/VERSION/… or /apis/GROUP/VERSION/…, which continue with
// [namespaces/NAME/]RESOURCE.
func targetOf(path string) (t target) {
	path, _, _ = strings.Cut(path, "?")
	parts := strings.Split(strings.Trim(path, "/"), "/")
	if len(parts) > 3 && parts[0] == "apis" {
		t.group, parts = parts[1], parts[1:]
	}
	if len(parts) > 4 && parts[2] == "namespaces" {
		t.namespace, parts = parts[3], parts[2:]
	}
	if len(parts) > 2 {
		t.resource = parts[2]
	}
	return t
}
