//go:build e2e

package e2e

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	nodesPath     = "/api/v1/nodes"
	requestsPath  = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
	admissionPath = "/apis/admissionregistration.k8s.io/v1/"
)

// contents is a cluster with a client that fills it.
type contents struct {
	*cluster
	api *apiclient.Client
}

// TestClusterContents fills a cluster with objects that are large, broken or hostile. It has a
// cluster of its own, which these objects make useless for other tests.
func TestClusterContents(t *testing.T) {
	t.Parallel() // one master: see the package comment
	c := contents{cluster: newCluster(t, "127.0.71.0")}
	c.up(t, "--masters", "1")
	c.api = must.Get(kube.API(filepath.Join(c.Dir, superAdmin)))(t)
	defer c.api.Close()

	t.Run("who can do what", c.whoCanDoWhat)
	t.Run("the policy for ConfigMaps is repaired", c.policyIsRepaired)
	t.Run("only registered nodes may open tunnels", c.tunnelNodes)
	t.Run("a node does not shed its taint by leaving", c.taintStays)
	t.Run("a revoked node stays out", c.revokedNodeStaysOut)
	t.Run("serving certificates, with 100 large nodes", c.servingCertificates)
	t.Run("what stops a write is named", c.obstaclesAreNamed)
	t.Run("it starts with a dead webhook", c.startsWithDeadWebhook)
}

// send sends an object in YAML.
func send(t *testing.T, api *apiclient.Client, method, path, format string, args ...any) error {
	t.Helper()
	text := must.Get(yaml.YAMLToJSON(fmt.Appendf(nil, format, args...)))(t)
	return api.Write(t.Context(), method, path, json.RawMessage(text), nil)
}

func (c contents) create(t *testing.T, path, format string, args ...any) {
	t.Helper()
	must.Do(t, send(t, c.api, http.MethodPost, path, format, args...))
}

func (c contents) has(t *testing.T, path string) bool {
	t.Helper()
	err := c.api.Do(t.Context(), http.MethodGet, path, nil, nil)
	if err != nil && !apiclient.Is(err, http.StatusNotFound) {
		t.Fatal(err)
	}
	return err == nil
}

func (c contents) asNode(name string) *apiclient.Client {
	return c.api.As("system:node:"+name, "system:nodes")
}

// pod creates a pod on a node. It waits for the service account that pods need.
func (c contents) pod(t *testing.T, name, node, volumes string) {
	t.Helper()
	testwait.For(t, "pod "+name, time.Minute, func() error {
		return send(t, c.api, http.MethodPost, "/api/v1/namespaces/default/pods",
			`{metadata: {name: %s}, spec: {nodeName: %s, containers: [{name: a, image: a}], volumes: [%s]}}`, name, node, volumes)
	})
}

// askToServe requests a serving certificate as the node, under the node's name.
func (c contents) askToServe(t *testing.T, node, address string) error {
	t.Helper()
	return c.asNode(node).Do(t.Context(), http.MethodPost, requestsPath, map[string]any{
		"metadata": map[string]string{"name": node},
		"spec": map[string]any{
			"request":    nodeRequest(t, node, x509.CertificateRequest{DNSNames: []string{node}, IPAddresses: []net.IP{net.ParseIP(address)}}),
			"signerName": "kubernetes.io/kubelet-serving", "usages": []string{"digital signature", "server auth"},
		},
	}, nil)
}

func (c contents) approved(t *testing.T, request string) error {
	var r struct {
		Status struct{ Conditions []struct{ Type string } }
	}
	if err := c.api.Do(t.Context(), http.MethodGet, requestsPath+"/"+request, nil, &r); err != nil || len(r.Status.Conditions) > 0 {
		return err
	}
	return errors.New("it is pending")
}

// policy denies the writes of a resource for which the CEL expression is true.
func (c contents) policy(t *testing.T, name, resource, denied string) {
	t.Helper()
	c.create(t, admissionPath+"validatingadmissionpolicies", `{metadata: {name: %s}, spec: {validations: [{expression: %q}],
  matchConstraints: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [%s]}]}}}`, name, "!("+denied+")", resource)
	c.create(t, admissionPath+"validatingadmissionpolicybindings", `{metadata: {name: %[1]s}, spec: {policyName: %[1]s, validationActions: [Deny]}}`, name)
}

// webhook creates one for a resource. client is its clientConfig.
func (c contents) webhook(t *testing.T, name, resource, client string) {
	t.Helper()
	c.create(t, admissionPath+"validatingwebhookconfigurations", `{metadata: {name: %[1]s}, webhooks: [{name: %[1]s.example.org,
  admissionReviewVersions: [v1], sideEffects: None, clientConfig: %[3]s,
  rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [%[2]q]}]}]}`, name, resource, client)
}

func (c contents) taintStays(t *testing.T) {
	c.create(t, nodesPath, `{metadata: {name: tainted}, spec: {taints: [{key: quarantine, effect: NoSchedule}]}}`)
	c.create(t, nodesPath, `{metadata: {name: untrusted, labels: {node-restriction.kubernetes.io/trust: low}}}`)
	c.create(t, nodesPath, `{metadata: {name: usual, labels: {kubernetes.io/os: linux}}}`)
	for _, name := range []string{"tainted", "untrusted", "usual"} { // the agent decides in this order
		must.Do(t, send(t, c.asNode(name), http.MethodPatch, nodesPath+"/"+name, `{metadata: {labels: {hactl/left: "true"}}}`))
	}
	testwait.For(t, "the usual node to go", time.Minute, func() error {
		if c.has(t, nodesPath+"/usual") {
			return errors.New("it is there")
		}
		return nil
	})
	for _, name := range []string{"tainted", "untrusted"} {
		if !c.has(t, nodesPath+"/"+name) {
			t.Errorf("node %s had itself deleted", name)
		}
	}
}

func (c contents) revokedNodeStaysOut(t *testing.T) {
	const secret, register = "/api/v1/namespaces/default/secrets/db", `{metadata: {name: %s}}`
	thief := c.asNode("stolen")
	reads := func() error { return thief.Do(t.Context(), http.MethodGet, secret, nil, nil) }
	must.Do(t, send(t, thief, http.MethodPost, nodesPath, register, "stolen"))
	c.create(t, filepath.Dir(secret), `{metadata: {name: db}}`)
	c.pod(t, "shop", "stolen", `{name: a, secret: {secretName: db}}`)
	testwait.For(t, "the node to read its pod's Secret", time.Minute, reads)

	revoke := []string{"cert", "revoke-node", "stolen", "--root", c.root("m1")}
	if r := c.must(t, revoke...); !strings.Contains(r.stderr, "default/db") || reads() != nil {
		t.Errorf("without --yes: %v", r)
	}
	c.must(t, append(revoke, "--yes")...)
	for what, err := range map[string]error{
		"register again":        send(t, thief, http.MethodPost, nodesPath, register, "stolen"),
		"ask for a certificate": c.askToServe(t, "stolen", "192.0.2.9"),
	} {
		if err == nil || !strings.Contains(err.Error(), "was revoked") {
			t.Errorf("%s: %v", what, err)
		}
	}
	testwait.For(t, "the node to lose the Secret", time.Minute, func() error {
		if err := reads(); !apiclient.Is(err, http.StatusForbidden) {
			return fmt.Errorf("reading it: %v", err) //nolint:errorlint // it may be nil
		}
		return nil
	})
	if err := send(t, c.asNode("honest"), http.MethodPost, nodesPath, register, "honest"); err != nil {
		t.Errorf("another node: %v", err)
	}
	c.must(t, append(revoke, "--yes")...) // as after an interruption
}

func (c contents) servingCertificates(t *testing.T) {
	for i := range 100 {
		c.create(t, nodesPath, `{metadata: {name: gpu-%d, annotations: {large: %s}}}`, i, strings.Repeat("x", 43<<10))
	}
	c.pod(t, "vault", "honest", "")
	must.Do(t, send(t, c.api, http.MethodPatch, "/api/v1/namespaces/default/pods/vault/status", `{status: {podIP: 192.0.2.13}}`))
	c.policy(t, "no-approval", "certificatesigningrequests/approval", `object.metadata.name == 'denied' || request.dryRun`)
	testwait.For(t, "the pod's address in the API server's cache", time.Minute, func() error {
		var pods struct{ Items []any }
		err := c.api.Do(t.Context(), http.MethodGet, "/api/v1/pods?resourceVersion=0&fieldSelector=status.podIP%3D192.0.2.13", nil, &pods)
		if err == nil && len(pods.Items) == 0 {
			err = errors.New("not yet")
		}
		return err
	})
	ask := func(node, address string) {
		c.create(t, nodesPath, `{metadata: {name: %s}, status: {addresses: [{type: InternalIP, address: %s}]}}`, node, address)
		must.Do(t, c.askToServe(t, node, address))
	}
	// The agent decides in the order of the names, which is also that of their creation.
	refused := [][2]string{{"a.kube-system", "192.0.2.11"}, {"b", "10.244.9.9"}, {"c", "192.0.2.13"}}
	for _, r := range refused {
		ask(r[0], r[1])
	}
	ask("w1", "192.0.2.14")
	testwait.For(t, "the approval", 2*time.Minute, func() error { return c.approved(t, "w1") })
	for _, r := range refused {
		if c.approved(t, r[0]) == nil {
			t.Errorf("a certificate for %v was approved", r)
		}
	}

	// This one stays for the rest of the test, and keeps the cluster degraded.
	c.awaitObstacle(t, "no-approval", func() error {
		return send(t, c.api, http.MethodPatch, requestsPath+"/b/approval?dryRun=All", `{}`)
	})
	ask("denied", "192.0.2.15")
	testwait.For(t, "the status to tell", 3*time.Minute, func() error {
		if _, r := c.status(t); r.code == 0 || !strings.Contains(r.stdout, "serving-certificates") ||
			!strings.Contains(r.stdout, "kubectl delete validatingadmissionpolicybinding no-approval") {
			return errors.New(r.String())
		}
		return nil
	})
}

// awaitObstacle repeats a write until its error has the words: API servers learn of webhooks and
// policies with a delay.
func (c contents) awaitObstacle(t *testing.T, words string, write func() error) {
	t.Helper()
	testwait.For(t, words, time.Minute, func() error {
		if err := write(); apiclient.ObstacleOf(err) == nil || !strings.Contains(err.Error(), words) {
			return fmt.Errorf("the write returns %v", err) //nolint:errorlint // it may be nil
		}
		return nil
	})
}

// obstaclesAreNamed compares what package kubeapi recognises with what a real API server says.
func (c contents) obstaclesAreNamed(t *testing.T) {
	hooks := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review struct{ Request struct{ UID string } }
		text, _ := io.ReadAll(r.Body)
		_ = json.Unmarshal(text, &review)
		if r.URL.Path == "/hangs" {
			<-r.Context().Done()
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": {"uid": %q, "allowed": false}}`, review.Request.UID)
	}))
	defer hooks.Close()
	ca := must.Get(json.Marshal(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: hooks.Certificate().Raw})))(t)
	c.webhook(t, "strict", "endpoints", fmt.Sprintf(`{url: %q, caBundle: %s}`, hooks.URL+"/denies", ca))
	c.webhook(t, "slow", "limitranges", fmt.Sprintf(`{url: %q, caBundle: %s}`, hooks.URL+"/hangs", ca))
	c.policy(t, "naming", "secrets", `object.metadata.name == 'a'`)
	c.create(t, "/api/v1/namespaces/default/resourcequotas", `{metadata: {name: few}, spec: {hard: {configmaps: 0}}}`)

	// A dead aggregated API keeps every namespace from being deleted. One of them is forced.
	c.create(t, "/apis/apiregistration.k8s.io/v1/apiservices", `{metadata: {name: v1.dead.example.org}, spec: {group: dead.example.org, version: v1,
  groupPriorityMinimum: 1, versionPriority: 1, insecureSkipTLSVerify: true, service: {namespace: default, name: nobody}}}`)
	c.create(t, "/api/v1/namespaces", `{metadata: {name: stuck, finalizers: [example.org/never]}}`)
	c.create(t, "/api/v1/namespaces", `{metadata: {name: forced}}`)
	c.create(t, "/api/v1/namespaces/forced/secrets", `{metadata: {name: orphan, finalizers: [example.org/never]}}`)
	c.answer(t, admin, "delete", "namespace", "stuck", "forced", "--wait=false")
	testwait.For(t, "the namespace to be forced", time.Minute, func() error {
		return send(t, c.api, http.MethodPut, "/api/v1/namespaces/forced/finalize", `{metadata: {name: forced}}`)
	})

	for path, words := range map[string]string{
		"default/endpoints":  "kubectl delete validatingwebhookconfiguration/strict",
		"default/secrets":    "kubectl delete validatingadmissionpolicybinding naming",
		"default/configmaps": "kubectl -n default edit resourcequota few",
		"stuck/configmaps":   "kubectl describe namespace stuck",
	} {
		c.awaitObstacle(t, words, func() error {
			return send(t, c.api, http.MethodPost, "/api/v1/namespaces/"+path+"?dryRun=All", `{metadata: {name: a}}`)
		})
	}
	c.awaitObstacle(t, "kubectl create namespace forced", func() error {
		return send(t, c.api, http.MethodPatch, "/api/v1/namespaces/forced/secrets/orphan", `{}`) // as a rotation does
	})
	c.awaitObstacle(t, "kubectl describe validatingwebhookconfiguration/slow", func() error {
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		return c.api.Write(impatient, http.MethodPost, "/api/v1/namespaces/default/limitranges?dryRun=All", json.RawMessage(`{"metadata": {"name": "a"}}`), nil)
	})
}

// startsWithDeadWebhook starts the cluster with everything that the other subtests have left, and
// with a webhook for all resources whose pods do not run, as after every restore.
func (c contents) startsWithDeadWebhook(t *testing.T) {
	const wayOut = "kubectl delete validatingwebhookconfiguration/dead"
	c.webhook(t, "dead", "*", `{service: {namespace: default, name: nobody}}`)
	c.awaitObstacle(t, wayOut, func() error { // this is what refuses an upgrade
		if o := kube.BrokenWebhook(t.Context(), c.api); o != nil {
			return o
		}
		return nil
	})
	c.must(t, "dev", "down")
	// Before v1.37, webhooks also get the access reviews with which a start checks its role bindings.
	const before137 = "apiServer: {extraArgs: {feature-gates: ExcludeAdmissionWebhookVirtualResources=false}}\n"
	must.Do(t, atomicfile.MkdirWrite(filepath.Join(c.Dir, "m1/etc/hactl/cluster.yaml.d/reviews.yaml"), []byte(before137), 0o644, 0o755))
	if r := c.must(t, "dev", "up"); !strings.Contains(r.stdout+r.stderr, wayOut) {
		t.Errorf("it does not say how to go on: %v", r)
	}
	testwait.For(t, "the status to tell", 2*time.Minute, func() error {
		if _, r := c.status(t); !strings.Contains(r.stdout, "admission-blocked") || !strings.Contains(r.stdout, wayOut) {
			return errors.New(r.String())
		}
		return nil
	})
	c.answer(t, admin, strings.Fields(wayOut)[1:]...)
}
