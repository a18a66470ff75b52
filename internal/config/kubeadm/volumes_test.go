package kubeadm

import (
	"maps"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestPathsOfThePodBecomeTheMachines(t *testing.T) {
	r := must.Get(Import([]byte(`apiVersion: kubeadm.k8s.io/v1beta3
kind: ClusterConfiguration
apiServer:
  extraArgs:
    admission-control-config-file: /etc/kubernetes/admission.yaml
    audit-log-path: /var/log/audit/api.log
    audit-policy-file: /var/log/audit-policy.yaml
    client-ca-file: /etc/kubernetes/pki/ca.crt
    token-auth-file: /etc/kubernetes/tokens.csv
    tls-sni-cert-key: /certs/a.crt,/certs/a.key:api.example.com
    etcd-prefix: /certs
    oidc-issuer-url: https://id.example.com/certs
    oidc-client-id: shop
    oidc-ca-file: /certs/id.crt
  extraVolumes:
    - {name: a, hostPath: /etc/kubernetes/admission, mountPath: /etc/kubernetes}
    - {name: b, hostPath: /var/log/kubernetes/audit/, mountPath: /var/log/audit/}
    - {name: c, hostPath: /srv/tokens, mountPath: /etc/kubernetes/tokens.csv}
    - {name: d, hostPath: /srv/certs, mountPath: /certs}
    - {name: e, mountPath: /var/log}
scheduler:
  extraArgs: {config: /certs/scheduler.yaml}
  extraVolumes: [{name: a, hostPath: /srv/scheduler, mountPath: /certs}]
`)))(t)
	api := r.Cluster.APIServer
	if want := map[string]string{
		"admission-control-config-file": "/etc/kubernetes/admission/admission.yaml",
		"audit-log-path":                "/var/log/kubernetes/audit/api.log",
		"audit-policy-file":             "/var/log/audit-policy.yaml",
		"client-ca-file":                "/etc/kubernetes/pki/ca.crt",
		"token-auth-file":               "/srv/tokens",
		"tls-sni-cert-key":              "/srv/certs/a.crt,/srv/certs/a.key:api.example.com",
		"etcd-prefix":                   "/certs",
	}; !maps.Equal(api.ExtraArgs, want) {
		t.Errorf("got %v", api.ExtraArgs)
	}
	scheduler := r.Cluster.Singletons[0].ExtraArgs["config"]
	if api.OIDC.CAFile != "/srv/certs/id.crt" || api.OIDC.IssuerURL != "https://id.example.com/certs" || scheduler != "/srv/scheduler/scheduler.yaml" {
		t.Errorf("got %+v and %s", api.OIDC, scheduler)
	}
	must.Contain(t, strings.Join(r.Notes, "\n"), "apiServer's /certs is the machine's /srv/certs", "needs /etc/kubernetes/admission/admission.yaml")
}
