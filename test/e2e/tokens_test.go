//go:build e2e

package e2e

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/internal/ops/maintenance"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// applicant is a machine with a worker's token.
type applicant struct {
	*testing.T
	api *apiclient.Client
	id  string
}

func (c *cluster) applicant(t *testing.T, flags ...string) applicant {
	t.Helper()
	ticket := must.Get(joining.ParseTicket(c.must(t, append([]string{"token", "create", "--worker", "--root", c.root("m1")}, flags...)...).stdout))(t)
	api := must.Get(apiclient.New(apiclient.Config{Server: "https://" + ticket.Servers[0], CA: ticket.CA, Token: ticket.Token}))(t)
	t.Cleanup(api.Close)
	return applicant{t, api, ticket.Token[:6]}
}

// asks requests a node's certificate like a kubelet, and returns the request's name.
func (a applicant) asks(node string) string {
	a.Helper()
	r := certificatesv1.CertificateSigningRequest{
		Name: "join-" + strings.ToLower(rand.Text()),
		Spec: certificatesv1.CertificateSigningRequestSpec{
			Request: nodeRequest(a.T, node, x509.CertificateRequest{}), SignerName: certificatesv1.KubeAPIServerClientKubeletSignerName,
			Usages: []certificatesv1.KeyUsage{certificatesv1.UsageDigitalSignature, certificatesv1.UsageClientAuth},
		},
	}
	testwait.For(a.T, "the API server to know the token", time.Minute, func() error {
		return apiclient.Ignore(a.api.Create(a.Context(), apiclient.SigningRequests, r, nil), http.StatusConflict)
	})
	return r.Name
}

// gets waits for the fate of a request: "a certificate", or why it is denied.
func (a applicant) gets(request string) (fate string) {
	a.Helper()
	testwait.For(a.T, "a decision", time.Minute, func() error {
		var r certificatesv1.CertificateSigningRequest
		switch err := a.api.Get(a.Context(), apiclient.SigningRequests, request, &r); {
		case err != nil:
			return err
		case len(r.Status.Certificate) > 0:
			fate = "a certificate"
		case len(r.Status.Conditions) > 0 && r.Status.Conditions[0].Type == certificatesv1.CertificateDenied:
			fate = r.Status.Conditions[0].Message
		default:
			return errors.New("none yet")
		}
		return nil
	})
	return fate
}

func (a applicant) wants(node, fate string) {
	a.Helper()
	if got := a.gets(a.asks(node)); got != fate {
		a.Errorf("as %s: %q, want %q", node, got, fate)
	}
}

// oneNodeTokens tries the tokens that hactl apply gives to workers.
func (c *cluster) oneNodeTokens(t *testing.T) {
	m1 := c.root("m1")
	create := []string{"token", "create", "--worker", "--root", m1, "--node"}
	t.Run("one name, once", func(t *testing.T) {
		a := c.applicant(t, "--node", "w1")
		testwait.For(t, "what a join reads", time.Minute, func() error {
			return errors.Join(
				a.api.Get(t.Context(), apiclient.ConfigMaps.System(), joining.ConfigMap, nil), a.api.Get(t.Context(), apiclient.ConfigMaps.System(), joining.KubeletConfig, nil),
				apiclient.Ignore(a.api.Get(t.Context(), apiclient.Nodes, "w1", nil), http.StatusNotFound))
		})
		a.wants("m1", "its token is only for node w1")
		var fates []string
		for _, request := range []string{a.asks("w1"), a.asks("w1"), a.asks("w1")} {
			fates = append(fates, a.gets(request))
		}
		if slices.Sort(fates); !slices.Equal(fates, []string{"a certificate", "its token has been used", "its token has been used"}) {
			t.Errorf("three requests: %q", fates)
		}
		if err := a.api.Get(t.Context(), apiclient.Secrets.System(), "bootstrap-token-"+a.id, nil); !apiclient.Is(err, http.StatusForbidden, http.StatusUnauthorized) {
			t.Errorf("it reads its own Secret: %v", err)
		}
		if r := c.must(t, "token", "ls", "--root", m1); !strings.Contains(r.stdout, "only for node w1") {
			t.Error(r)
		}
		c.must(t, "token", "revoke", "--yes", "--root", m1, a.id)
	})
	t.Run("the mutant: an ordinary token", func(t *testing.T) {
		a := c.applicant(t)
		a.wants("m1", "a certificate")
		a.wants("m1", "a certificate")
		c.must(t, "token", "revoke", "--yes", "--root", m1, a.id)
	})
	t.Run("a revoked node", func(t *testing.T) {
		a := c.applicant(t, "--node", "stolen")
		c.must(t, "cert", "revoke-node", "stolen", "--yes", "--root", m1)
		defer c.answer(t, admin, "delete", "validatingadmissionpolicybinding,validatingadmissionpolicy", revoke.PolicyName("stolen"))
		a.wants("stolen", "node stolen was revoked")
		if r := c.run(t.Context(), append(create, "stolen")...); r.code != exitcode.Refused {
			t.Error(r)
		}
		var listed maintenance.Listing
		if out := c.must(t, "maintenance", "ls", "--all", "-o", "json", "--root", m1).stdout; json.Unmarshal([]byte(out), &listed) != nil || !slices.Contains(listed.Revoked, "stolen") {
			t.Errorf("hactl lists %s", out)
		}
		const kind = "validatingadmissionpolicy.admissionregistration.k8s.io" // as an older master is asked for it
		if got := c.answer(t, superAdmin, "get", "nodes,"+kind, "-o", "name"); !slices.Contains(strings.Fields(got), kind+"/"+revoke.PolicyName("stolen")) {
			t.Errorf("kubectl lists %s", got)
		}
		c.must(t, "token", "revoke", "--yes", "--root", m1, a.id)
	})
	t.Run("no false promise where Kubernetes approves every token", func(t *testing.T) {
		c.answer(t, admin, "create", "clusterrolebinding", "lax", "--group=system:bootstrappers", "--clusterrole=system:certificates.k8s.io:certificatesigningrequests:nodeclient")
		defer c.answer(t, admin, "delete", "clusterrolebinding", "lax")
		testwait.For(t, "a refusal", time.Minute, func() error {
			if r := c.run(t.Context(), append(create, "w2", "--dry-run")...); r.code != exitcode.Usage || !strings.Contains(r.stderr, "no effect") {
				return fmt.Errorf("%v", r)
			}
			return nil
		})
	})
}
