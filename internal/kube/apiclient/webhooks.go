package apiclient

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

// lookupTimeout limits the search for the webhook that has stopped a write.
const lookupTimeout = 5 * time.Second

// WebhookConfiguration is an object of ValidatingWebhooks, or of MutatingWebhooks, which has the same fields and one more.
type WebhookConfiguration = admissionv1.ValidatingWebhookConfiguration

type webhook = admissionv1.ValidatingWebhook

// ServiceReady reports whether a Service, such as that of a webhook, has a ready endpoint.
func (c *Client) ServiceReady(ctx context.Context, namespace, name string) (bool, error) {
	all, err := List[discoveryv1.EndpointSlice](ctx, c, EndpointSlices.In(namespace), url.Values{"labelSelector": {discoveryv1.LabelServiceName + "=" + name}})
	ready := func(e discoveryv1.Endpoint) bool { return e.Conditions.Ready == nil || *e.Conditions.Ready } // unknown counts as ready
	return slices.ContainsFunc(all, func(s discoveryv1.EndpointSlice) bool { return slices.ContainsFunc(s.Endpoints, ready) }), err
}

func (t target) matches(r admissionv1.RuleWithOperations) bool {
	return slices.ContainsFunc(r.APIGroups, func(g string) bool { return g == "*" || g == t.group }) &&
		slices.ContainsFunc(r.Resources, func(name string) bool {
			name, _, _ = strings.Cut(name, "/")
			return name == "*" || name == t.resource
		})
}

// webhookNamed returns the configuration of a webhook: API servers only name the webhook itself,
// which is not an object.
func (c *Client) webhookNamed(ctx context.Context, name string, broken bool) *Obstacle {
	objects, ids := c.configurations(ctx, func(w webhook) bool { return w.Name == name })
	o := &Obstacle{
		Object: strings.Join(objects, " or "), Broken: broken,
		advice: "exempt this request from it, or delete it", command: "delete " + strings.Join(ids, " "),
	}
	switch {
	case len(ids) == 0: // this user may not list them
		o.Object, o.advice = "webhook "+name, "find its configuration, and repair or delete that"
		o.command = "describe mutatingwebhookconfigurations,validatingwebhookconfigurations"
	case broken:
		o.advice = "repair its server, or keep a copy and delete it"
	}
	return o
}

// slowWebhooks returns the webhooks that may have held a request until its deadline, or nil.
func (c *Client) slowWebhooks(ctx context.Context, t target) *Obstacle {
	objects, ids := c.configurations(ctx, func(w webhook) bool { return slices.ContainsFunc(w.Rules, t.matches) })
	if len(ids) == 0 {
		return nil
	}
	return &Obstacle{
		Object: "probably " + strings.Join(objects, " or "), Broken: true,
		advice: "repair the unreachable server, or delete its configuration", command: "describe " + strings.Join(ids, " "),
	}
}

// configurations returns those that have such a webhook, in words and as kubectl names them.
func (c *Client) configurations(ctx context.Context, such func(webhook) bool) (objects, ids []string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
	defer cancel()
	search := func(kind string, r Resource) {
		// If this fails, the caller still has the error that it wanted to explain.
		all, _ := List[WebhookConfiguration](ctx, c, r, nil)
		for _, one := range all {
			if slices.ContainsFunc(one.Webhooks, such) {
				objects, ids = append(objects, kind+" "+one.Name), append(ids, strings.ToLower(kind)+"/"+one.Name)
			}
		}
	}
	search("MutatingWebhookConfiguration", MutatingWebhooks)
	search("ValidatingWebhookConfiguration", ValidatingWebhooks)
	return objects, ids
}
