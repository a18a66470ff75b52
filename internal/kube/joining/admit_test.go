package joining

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/test/must"
)

// gate is a fake API server with tokens and signing requests. TestThreeMasters in test/e2e has a real one.
type gate struct {
	mu       sync.Mutex
	tokens   map[string]*corev1.Secret
	requests []signingRequest
	revoked  string
	approved []string
	denied   []string
	// before is called with each request, and may fail it.
	before func(r *http.Request) (fail bool)
}

// newGate has tokens for the nodes w1, w2 and stolen, which is revoked, and requests named after their fate.
func newGate(t *testing.T) *gate {
	g := &gate{tokens: map[string]*corev1.Secret{}, revoked: "stolen", before: func(*http.Request) bool { return false }}
	for _, node := range []string{"w1", "w2", "stolen"} {
		g.tokens[namePrefix+node] = &corev1.Secret{ResourceVersion: "1", Annotations: map[string]string{nodeAnnotation: node}}
	}
	_, key, _ := ed25519.GenerateKey(nil)
	for _, r := range []struct{ name, token, node, group string }{
		{"a-master", "w1", "m1", oneNodeGroup}, {"first", "w1", "w1", oneNodeGroup}, {"second", "w1", "w1", oneNodeGroup},
		{"revoked", "stolen", "stolen", oneNodeGroup}, {"no-token", "gone", "w3", oneNodeGroup}, {"nameless", "gone", "", oneNodeGroup},
		{"not-ours", "w2", "w2", group},
	} {
		der := must.Get(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "system:node:" + r.node}}, key))(t)
		g.requests = append(g.requests, signingRequest{
			Name: r.name, UID: types.UID(r.name),
			Spec: certificatesv1.CertificateSigningRequestSpec{
				Username: "system:bootstrap:" + r.token, Groups: []string{r.group}, Request: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}),
			},
		})
	}
	return g
}

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var patch signingRequest
	_ = json.NewDecoder(r.Body).Decode(&patch)
	name, out := path.Base(r.URL.Path), json.NewEncoder(w)
	token := g.tokens[name]
	switch {
	case g.before(r):
		http.Error(w, `{"message": "out of order"}`, http.StatusBadRequest)
	case r.URL.Query().Has("watch"):
		for _, request := range g.requests {
			_ = out.Encode(object{"type": "ADDED", "object": request})
		}
	case name == "approval" && patch.Status.Conditions[0].Type == certificatesv1.CertificateApproved:
		g.approved = append(g.approved, path.Base(path.Dir(r.URL.Path)))
	case name == "approval":
		g.denied = append(g.denied, path.Base(path.Dir(r.URL.Path)))
	case name == revoke.PolicyName(g.revoked):
	case token == nil:
		http.Error(w, `{"message": "not found"}`, http.StatusNotFound)
	case r.Method == http.MethodGet:
		_ = out.Encode(token)
	case patch.ResourceVersion != "" && patch.ResourceVersion != token.ResourceVersion:
		http.Error(w, `{"message": "changed"}`, http.StatusConflict)
	default:
		token.Annotations[usedAnnotation], token.ResourceVersion = patch.Annotations[usedAnnotation], "2"
	}
}

func (g *gate) admit(t *testing.T) error {
	return Admit(t.Context(), clientOf(t, g), time.Minute, func(string, error) {})
}

func TestATokenForOneNodeAdmitsThatNodeOnce(t *testing.T) {
	g := newGate(t)
	if err := g.admit(t); err != nil || !slices.Equal(g.approved, []string{"first"}) || strings.Join(g.denied, " ") != "a-master second revoked no-token nameless" {
		t.Errorf("approved %v, denied %v: %v", g.approved, g.denied, err)
	}
}

// Each mutant is Admit, told something else than what is so. It approves a request that the test above wants denied.
func TestAdmitMutants(t *testing.T) {
	for name, m := range map[string]struct {
		mislead  func(*gate)
		approves string
	}{
		"any name will do":   {func(g *gate) { g.requests[0].Spec.Request = g.requests[1].Spec.Request }, "a-master"},
		"no node is revoked": {func(g *gate) { g.revoked = "none" }, "revoked"},
		"a token never ends": {func(g *gate) {
			g.requests[4].Spec.Username, g.tokens[namePrefix+"w2"].Annotations[nodeAnnotation] = "system:bootstrap:w2", "w3"
		}, "no-token"},
		"every group is our own": {func(g *gate) { g.requests[6].Spec.Groups = []string{oneNodeGroup} }, "not-ours"},
		"a use is forgotten": {func(g *gate) {
			g.before = func(*http.Request) bool { delete(g.tokens[namePrefix+"w1"].Annotations, usedAnnotation); return false }
		}, "second"},
	} {
		g := newGate(t)
		m.mislead(g)
		if err := g.admit(t); err != nil || !slices.Contains(g.approved, m.approves) {
			t.Errorf("%s: approved %v: %v", name, g.approved, err)
		}
	}
}

func TestTwoMastersSpendATokenOnce(t *testing.T) {
	g := newGate(t)
	g.before = func(r *http.Request) bool {
		if token := g.tokens[path.Base(r.URL.Path)]; token != nil && r.Method == http.MethodPatch { // the other master was faster
			token.Annotations[usedAnnotation], token.ResourceVersion = "second", "2"
		}
		return false
	}
	if err := g.admit(t); err != nil || !slices.Equal(g.approved, []string{"second"}) {
		t.Errorf("approved %v: %v", g.approved, err)
	}
}

// Whichever request to the API server fails, the next attempt comes to the same result.
func TestAnInterruptedAdmissionIsFinished(t *testing.T) {
	for failing := 1; ; failing++ {
		g, n := newGate(t), 0
		g.before = func(*http.Request) bool { n++; return n == failing }
		if g.admit(t) == nil {
			if n >= failing {
				t.Errorf("the failure of request %d was overlooked", failing)
			}
			return
		}
		if err := g.admit(t); err != nil || !slices.Equal(slices.Compact(g.approved), []string{"first"}) || slices.Contains(g.denied, "first") {
			t.Errorf("after request %d failed: approved %v, denied %v: %v", failing, g.approved, g.denied, err)
		}
	}
}
