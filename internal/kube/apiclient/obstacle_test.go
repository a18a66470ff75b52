package apiclient

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestWriteNamesTheObstacle(t *testing.T) {
	const secret = "/api/v1/namespaces/shop/secrets/db"
	for _, c := range []struct {
		path    string
		code    int
		message string
		object  string // empty: it is no obstacle
		command string
		broken  bool
	}{
		{secret, 500, `Internal error occurred: failed calling webhook "check.example.org": service "x" not found`,
			"ValidatingWebhookConfiguration checks", "kubectl delete validatingwebhookconfiguration/checks", true},
		{secret, 409, `admission webhook "check.example.org" denied the request: no`,
			"ValidatingWebhookConfiguration checks", "kubectl delete validatingwebhookconfiguration/checks", false},
		{secret, 500, `Internal error occurred: failed calling webhook "hidden.example.org": EOF`,
			"webhook hidden.example.org", "kubectl describe mutatingwebhookconfigurations,validatingwebhookconfigurations", true},
		{secret, 504, "Timeout: request did not complete within requested timeout",
			"probably ValidatingWebhookConfiguration checks", "kubectl describe validatingwebhookconfiguration/checks", true},
		{secret, 422, `secrets "db" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request: no`,
			"ValidatingAdmissionPolicy p", "kubectl delete validatingadmissionpolicybinding b", false},
		{secret, 403, `secrets "db" is forbidden: policy "m" denied request: failed to configure policy`,
			"MutatingAdmissionPolicy m", "kubectl delete mutatingadmissionpolicy m", false},
		{secret, 403, `secrets "db" is forbidden: exceeded quota: few, requested: secrets=1`,
			"ResourceQuota shop/few", "kubectl -n shop edit resourcequota few", false},
		{secret, 403, `secrets "db" is forbidden: unable to create new content in namespace shop because it is being terminated`,
			"half-deleted Namespace shop", "kubectl describe namespace shop", false},
		{secret, 404, `namespaces "shop" not found`, "half-deleted Namespace shop", "kubectl create namespace shop", false},

		{secret, 404, `secrets "db" not found`, "", "", false},
		{"/api/v1/namespaces/shop", 404, `namespaces "shop" not found`, "", "", false},
		{"/apis/apps/v1/namespaces/shop/secrets", 504, "Timeout, and no webhook for that group", "", "", false},
	} {
		api := serve(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method != http.MethodGet:
				refuse(w, c.code, c.message)
			case strings.HasSuffix(r.URL.Path, "/validatingwebhookconfigurations"):
				fmt.Fprint(w, `{"items": [
					{"metadata": {"name": "pods"}, "webhooks": [{"name": "pods.example.org", "rules": [{"apiGroups": [""], "resources": ["pods"]}]}]},
					{"metadata": {"name": "checks"}, "webhooks": [{"name": "check.example.org", "rules": [{"apiGroups": [""], "resources": ["*/*"]}]}]}]}`)
			default:
				fmt.Fprint(w, `{}`)
			}
		})
		err := api.Write(t.Context(), http.MethodPatch, c.path, struct{}{}, nil)
		o := ObstacleOf(err)
		// The code of an obstacle must not look like a conflict, or like an object that is gone.
		if (o == nil) != (c.object == "") || Is(err, c.code) != (o == nil) || !strings.Contains(err.Error(), c.message) {
			t.Errorf("%s: %v", c.message, err)
		} else if o != nil && (o.Object != c.object || o.Broken != c.broken || !strings.HasSuffix(err.Error(), ": "+c.command)) {
			t.Errorf("%s: %v; broken: %v", c.message, err, o.Broken)
		}
	}
}

func TestALostQuorumIsNotBlamedOnAWebhook(t *testing.T) {
	api := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet:
			refuse(w, http.StatusGatewayTimeout, "Timeout: request did not complete within requested timeout")
		case r.URL.Path == "/readyz/etcd":
			http.Error(w, "internal server error: context deadline exceeded", http.StatusInternalServerError)
		default:
			fmt.Fprint(w, `{"items": [{"metadata": {"name": "all"}, "webhooks": [{"rules": [{"apiGroups": ["*"], "resources": ["*"]}]}]}]}`)
		}
	})
	if err := api.Write(t.Context(), http.MethodPatch, "/api/v1/namespaces/shop/secrets/db", struct{}{}, nil); !Is(err, http.StatusGatewayTimeout) {
		t.Errorf("want the timeout itself: %v", err)
	}
}
