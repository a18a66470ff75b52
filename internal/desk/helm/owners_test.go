package helm

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/hactl/hactl/internal/ops/addon"
	"github.com/hactl/hactl/test/must"
)

const someSecret = `{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login", "namespace": "db"%s}, "data": {"password": %q}}`

func clusterWith(object string) Client {
	return Client{Kubectl: func(context.Context, []byte, ...string) ([]byte, error) { return []byte(object), nil }}
}

func TestNoChangeDeletesWhatHasANewOwner(t *testing.T) {
	const heir, keep = `, "labels": {"hactl.dev/addon": "heir"}`, `, "annotations": {"helm.sh/resource-policy": "keep"}`
	current := must.Get(parse(fmt.Appendf(nil, someSecret, "", "YQ=="), "db"))(t)
	for _, c := range []struct {
		action, live string
		refused      bool
	}{{Upgrade, "", false}, {Upgrade, heir, true}, {Upgrade, heir + keep, false}, {Uninstall, heir + keep, true}} {
		p := newPlan(ID{"db", "db"}, addon.Release{Action: c.action})
		p.compare(current, nil)
		if err := clusterWith(fmt.Sprintf(someSecret, c.live, "YQ==")).refuseOthersObjects(t.Context(), p, current); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestATakeOverNamesThePasswordsOfHooks(t *testing.T) {
	for event, risks := range map[string]int{"pre-upgrade": 1, "pre-install": 0} {
		var next revision
		text := fmt.Appendf(nil, `{"hooks": [{"kind": "Secret", "name": "login", "events": [%q], "manifest": %q}]}`, event, fmt.Sprintf(someSecret, "", "Yg=="))
		must.Do(t, json.Unmarshal(text, &next))
		p := newPlan(ID{"db", "db"}, addon.Release{Action: Install})
		if _, err := clusterWith(fmt.Sprintf(someSecret, "", "YQ==")).takeOver(t.Context(), p, next); err != nil || len(p.Release.Risks) != risks {
			t.Errorf("%s: %q, %v", event, p.Release.Risks, err)
		}
	}
}
