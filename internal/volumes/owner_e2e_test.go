//go:build e2e

package volumes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/apiserver"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	definition = `{"metadata": {"name": "%[1]ss.example.com"}, "spec": {"group": "example.com", "scope": "Namespaced", "names": {"kind": "K%[1]s", "plural": "%[1]ss"},
		"versions": [{"name": "v1", "served": true, "storage": true, "subresources": %[2]s,
			"schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}`
	ownedClaim = `{"metadata": {"name": %q, "ownerReferences": [{"apiVersion": %q, "kind": %q, "name": "db", "uid": %q, "controller": true}]},
		"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}}`
)

func TestAnOwnerGetsItsStatusBack(t *testing.T) {
	ctx, api := t.Context(), must.Get(kube.API(apiserver.Start(t).Kubeconfig))(t)
	defer api.Close()
	raw := func(format string, args ...any) json.RawMessage { return fmt.Appendf(nil, format, args...) }
	claim := func(name, version, kind string, uid any) {
		must.Do(t, api.Create(ctx, apiclient.VolumeClaims.In("default"), raw(ownedClaim, name, version, kind, uid), nil))
	}
	claim("of-a-set-1", "apps/v1", "StatefulSet", "set")
	claim("of-a-set-2", "apps/v1", "StatefulSet", "set")
	claim("single", "example.com/v1", "Single", "single")
	for i, kind := range []struct{ name, subresources, statusPath string }{{"a", `{"status": {}}`, "db/status"}, {"b", `{}`, "db"}} {
		must.Do(t, api.Create(ctx, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", raw(definition, kind.name, kind.subresources), nil))
		in, db := apiclient.Resource("/apis/example.com/v1/namespaces/default/"+kind.name+"s"), metav1.PartialObjectMetadata{}
		create := func() error {
			return api.Create(ctx, in, raw(`{"apiVersion": "example.com/v1", "kind": "K%s", "metadata": {"name": "db"}}`, kind.name), &db)
		}
		patch := func(path, text string) {
			must.Do(t, api.Do(ctx, http.MethodPatch, string(in)+"/"+path, json.RawMessage(text), nil))
		}
		testwait.For(t, "the kind to be served", time.Minute, create)
		patch(kind.statusPath, `{"status": {"primary": "<1>"}}`)
		claim(kind.name+"-1", "example.com/v1", "K"+kind.name, db.UID)
		claim(kind.name+"-2", "example.com/v1", "K"+kind.name, db.UID)
		owners := must.Get(Owners(ctx, api))(t)
		if len(owners) != i+1 || len(owners[i].Claims) != 2 {
			t.Fatalf("the owners are %+v", owners)
		}
		o, before := owners[i], (*OwnerStatus)(nil)
		testwait.For(t, "the kind to be discovered", time.Minute, func() (err error) {
			if before, err = o.Status(ctx, api); !o.Had(before) {
				return fmt.Errorf("the status is %+v: %w", before, err)
			}
			return nil
		})

		patch(kind.statusPath, `{"status": {"primary": "2", "failedOver": true}}`)
		patch("db", `{"spec": "later"}`)
		must.Do(t, o.SetStatus(ctx, api, before))
		var now struct {
			Spec   string
			Status map[string]any
		}
		must.Do(t, api.Get(ctx, in, "db", &now))
		if now.Spec != "later" || len(now.Status) != 1 || now.Status["primary"] != "<1>" {
			t.Errorf("%s has become %+v", o, now)
		}

		must.Do(t, api.Delete(ctx, in, "db"))
		must.Do(t, create())
		patch(kind.statusPath, `{"status": {"primary": "new"}}`)
		if status := must.Get(o.Status(ctx, api))(t); status != nil || o.SetStatus(ctx, api, before) == nil {
			t.Errorf("another resource of the same name is taken for %s", o)
		}
	}
}
