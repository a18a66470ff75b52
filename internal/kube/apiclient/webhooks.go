package apiclient

import (
	"context"
	"slices"
	"strings"
	"time"
)

// lookupTimeout limits the search for the webhook that has stopped a write.
const lookupTimeout = 5 * time.Second

// webhook contains the fields of an admission webhook that matter here.
type webhook struct {
	Name  string
	Rules []rule
}

type rule struct{ APIGroups, Resources []string }

func (r rule) matches(t target) bool {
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
	objects, ids := c.configurations(ctx, func(w webhook) bool {
		return slices.ContainsFunc(w.Rules, func(r rule) bool { return r.matches(t) })
	})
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
	type configuration struct {
		Metadata struct{ Name string }
		Webhooks []webhook
	}
	for _, kind := range []string{"MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"} {
		resource := strings.ToLower(kind)
		// If this fails, the caller still has the error that it wanted to explain.
		all, _ := List[configuration](ctx, c, "/apis/admissionregistration.k8s.io/v1/"+resource+"s", nil)
		for _, one := range all {
			if slices.ContainsFunc(one.Webhooks, such) {
				objects, ids = append(objects, kind+" "+one.Metadata.Name), append(ids, resource+"/"+one.Metadata.Name)
			}
		}
	}
	return objects, ids
}
