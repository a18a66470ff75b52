package bindings

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

// cluster is a fake API server with ClusterRoleBindings, and as much of RBAC as they need. The
// end-to-end tests use a real one.
type cluster struct {
	mu       sync.Mutex
	bindings map[string]binding
	writes   []string
	meddle   func(*http.Request) // called before each write, without the lock
	noRoles  bool                // no binding has an effect
}

func (c *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && c.meddle != nil {
		c.meddle(r)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	answer := func(code int, v any) {
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode(v)
	}
	refuse := func(code int, why string) { answer(code, map[string]string{"message": why}) }
	if strings.HasSuffix(r.URL.Path, "/subjectaccessreviews") {
		var q authorizationv1.SubjectAccessReview
		_ = json.Unmarshal(body, &q)
		q.Status.Allowed = !c.noRoles && slices.ContainsFunc(wanted[:2], func(b binding) bool {
			s := c.bindings[b.Name].Subjects
			return len(s) > 0 && (s[0].Name == q.Spec.User || slices.Contains(q.Spec.Groups, s[0].Name))
		})
		answer(http.StatusCreated, q)
		return
	}
	name := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, string(resource)), "/")
	have, known := c.bindings[name]
	var sent binding
	_ = json.Unmarshal(body, &sent)
	if r.Method != http.MethodGet {
		c.writes = append(c.writes, r.Method+" "+name+sent.Name)
	}
	switch {
	case r.Method == http.MethodPost:
		if _, known := c.bindings[sent.Name]; known {
			refuse(http.StatusConflict, "already exists")
			return
		}
		c.put(sent)
		answer(http.StatusCreated, sent)
	case !known:
		refuse(http.StatusNotFound, name+" not found")
	case r.Method == http.MethodDelete:
		delete(c.bindings, name)
		answer(http.StatusOK, have)
	case r.Method == http.MethodPatch:
		if sent.ResourceVersion != have.ResourceVersion {
			refuse(http.StatusConflict, "the object has been modified")
			return
		}
		have.Subjects = sent.Subjects
		c.put(have)
		answer(http.StatusOK, have)
	default:
		answer(http.StatusOK, have)
	}
}

func (c *cluster) put(b binding) {
	b.ResourceVersion = fmt.Sprint(len(c.writes) + 1)
	c.bindings[b.Name] = b
}

// serve starts c and writes a kubeconfig for it.
func serve(t *testing.T, c *cluster) (kubeconfig string) {
	t.Helper()
	if c.bindings == nil {
		c.bindings = map[string]binding{}
	}
	s := httptest.NewTLSServer(c)
	t.Cleanup(s.Close)
	// The server asks for no client certificate, so its own will do.
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must.Get(x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey))(t)})
	text := must.Get(pki.Kubeconfig{Cluster: "c", User: "u", Server: s.URL, CA: cert, Cert: cert, Key: key}.Marshal())(t)
	path := filepath.Join(t.TempDir(), "super-admin.conf")
	must.Do(t, os.WriteFile(path, text, 0o600))
	return path
}

func TestEnsure(t *testing.T) {
	c := &cluster{}
	kubeconfig := serve(t, c)
	changes, err := Ensure(t.Context(), kubeconfig)
	if err != nil || len(changes) != len(wanted) || len(c.bindings) != len(wanted) {
		t.Fatalf("%v, %v; there are %v", changes, err, c.bindings)
	}
	c.writes = nil
	if changes, err := Ensure(t.Context(), kubeconfig); err != nil || changes != nil || c.writes != nil {
		t.Errorf("done again: %v, %v, written %v", changes, err, c.writes)
	}

	// Bindings that somebody emptied, deleted or bound to another role are restored.
	emptied, other, gone := wanted[2], wanted[3], wanted[4].Name
	emptied.Subjects, other.RoleRef.Name = nil, "view"
	c.put(emptied)
	c.put(other)
	delete(c.bindings, gone)
	if changes, err := Ensure(t.Context(), kubeconfig); err != nil || len(changes) != 3 {
		t.Errorf("mended: %v, %v", changes, err)
	}
	for _, want := range wanted {
		have := c.bindings[want.Name]
		if have.ResourceVersion = ""; !reflect.DeepEqual(have, want) {
			t.Errorf("%+v, want %+v", have, want)
		}
	}
}

// If two masters create the same binding, one of them is too late, which is not an error.
func TestEnsureBesideAnotherMaster(t *testing.T) {
	c := &cluster{}
	once := sync.Once{}
	c.meddle = func(*http.Request) {
		once.Do(func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			for _, b := range wanted {
				c.put(b)
			}
		})
	}
	if changes, err := Ensure(t.Context(), serve(t, c)); err != nil || changes != nil {
		t.Errorf("%v, %v", changes, err)
	}
}

// Changes that somebody made since it was read are not overwritten.
func TestEnsureKeepsWhatChangedMeanwhile(t *testing.T) {
	c := &cluster{bindings: map[string]binding{}}
	b := wanted[0]
	b.Subjects = nil
	c.put(b)
	ada := rbacv1.Subject{APIGroup: rbacv1.GroupName, Kind: "User", Name: "ada"}
	c.meddle = func(*http.Request) {
		c.mu.Lock()
		defer c.mu.Unlock()
		b.Subjects, b.ResourceVersion = []rbacv1.Subject{ada}, "99"
		c.bindings[b.Name] = b
	}
	_, err := Ensure(t.Context(), serve(t, c))
	if err == nil || !strings.Contains(err.Error(), "has been modified") || !reflect.DeepEqual(c.bindings[b.Name].Subjects, []rbacv1.Subject{ada}) {
		t.Errorf("%v; %v", err, c.bindings)
	}
}

// Bindings without an effect are an error, because otherwise certificates would lose their
// permissions.
func TestEnsureAsksWhetherTheyCount(t *testing.T) {
	c := &cluster{bindings: map[string]binding{}, noRoles: true}
	for _, b := range wanted {
		c.put(b)
	}
	if _, err := Ensure(t.Context(), serve(t, c)); !errors.Is(err, ErrNoRight) || !strings.Contains(err.Error(), "kubernetes-admin") {
		t.Errorf("%v", err)
	}
}
