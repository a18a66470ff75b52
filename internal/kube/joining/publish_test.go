package joining

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/must"
)

// store is a fake API server that stores any object under its path. The lab's tests use a real
// one.
type store struct {
	mu      sync.Mutex
	objects map[string]map[string]any
	writes  []string
}

func (s *store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var sent map[string]any
	_ = json.NewDecoder(r.Body).Decode(&sent)
	at := r.URL.Path
	if r.Method == http.MethodPost {
		at = path.Join(at, sent["metadata"].(map[string]any)["name"].(string))
	}
	have, there := s.objects[at]
	if r.Method != http.MethodGet {
		s.writes = append(s.writes, r.Method+" "+path.Base(at))
	}
	switch {
	case r.URL.Query().Get("watch") != "":
		for at, o := range s.objects {
			if strings.HasPrefix(at, r.URL.Path+"/") {
				_ = json.NewEncoder(w).Encode(map[string]any{"type": "ADDED", "object": o})
			}
		}
		return
	case r.Method == http.MethodGet && r.URL.RawQuery != "":
		items := []any{}
		for at, o := range s.objects {
			if strings.HasPrefix(at, r.URL.Path+"/") {
				items = append(items, o)
			}
		}
		have = map[string]any{"items": items}
	case r.Method == http.MethodPost && there:
		http.Error(w, `{"message": "there already"}`, http.StatusConflict)
		return
	case r.Method == http.MethodPost || r.Method == http.MethodPut:
		s.objects[at], have = sent, sent
	case !there:
		http.Error(w, `{"message": "not found"}`, http.StatusNotFound)
		return
	case r.Method == http.MethodDelete:
		delete(s.objects, at)
	}
	_ = json.NewEncoder(w).Encode(have)
}

func (s *store) data(t *testing.T, name string) map[string]any {
	t.Helper()
	o, ok := s.objects[configMaps.Named(name)]
	if !ok {
		t.Fatalf("there is no ConfigMap %s", name)
	}
	return o["data"].(map[string]any)
}

func serve(t *testing.T) (*store, *apiclient.Client) {
	s := &store{objects: map[string]map[string]any{}}
	return s, clientOf(t, s)
}

// clientOf starts a fake API server.
func clientOf(t *testing.T, h http.Handler) *apiclient.Client {
	server := httptest.NewTLSServer(h)
	t.Cleanup(server.Close)
	return apiclient.Over(server.Client(), server.URL)
}

func cluster() *config.Cluster {
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{{Name: "m1", Address: "10.0.0.1"}, {Name: "m2", Address: "10.0.0.2"}, {Name: "m3", Address: "10.0.0.3"}}
	return c
}

func TestPublish(t *testing.T) {
	s, api := serve(t)
	c, ctx := cluster(), t.Context()
	publish := func() {
		t.Helper()
		s.writes = nil
		must.Do(t, Publish(ctx, api, c, CA{[]byte("the CA"), []byte("who signs")}))
	}
	publish()
	if len(s.objects) != 10 {
		t.Errorf("%d objects: %v", len(s.objects), s.writes)
	}
	// A worker's balancer reads this file like a master's balancer reads its own.
	read, err := config.Parse("x", []byte(s.data(t, ConfigMap)[KeyCluster].(string)))
	if err != nil || !reflect.DeepEqual(read.Masters, c.Masters) || read.APIServer.Port != c.APIServer.Port || read.LoadBalancer != c.LoadBalancer {
		t.Errorf("%+v, %v", read, err)
	}
	publish()
	if len(s.writes) != 0 {
		t.Errorf("done again, it wrote %v", s.writes)
	}
	// Settings that hactl manages follow the configuration; the administrator's changes stay.
	s.data(t, KubeletConfig)[KeyKubelet] = "maxPods: 50"
	own := s.objects["/api/v1/namespaces/kube-system/configmaps/kubeadm-config"]
	own["metadata"] = map[string]any{"name": "kubeadm-config"}
	c.Masters = c.Masters[:1]
	c.Kubernetes.Version = "v1.37.0"
	publish()
	if want := []string{"PUT " + ConfigMap}; !slices.Equal(s.writes, want) || s.data(t, ConfigMap)[KeyVersion] != "v1.37.0" {
		t.Errorf("it wrote %v, want %v", s.writes, want)
	}
	c.Kubernetes.Emulation = config.Emulating("v1.36.3")
	if publish(); s.data(t, ConfigMap)[KeyVersion] != "v1.36.3" {
		t.Error("a kubelet that is newer than the emulated version could join")
	}
	// Nobody can keep nodes from following by making the ConfigMap their own.
	s.objects[configMaps.Named(ConfigMap)] = map[string]any{"metadata": map[string]any{"name": ConfigMap}, "immutable": true}
	publish()
	if want := []string{"DELETE " + ConfigMap, "POST " + ConfigMap}; !slices.Equal(s.writes, want) {
		t.Errorf("it wrote %v, want %v", s.writes, want)
	}
}

func TestKubeletConfiguration(t *testing.T) {
	k := config.Default().Kubernetes
	text := must.Get(yaml.Marshal(kubeletConfiguration(k)))(t)
	must.Contain(t, string(text), "rotateCertificates: true", "serverTLSBootstrap: true", "clusterDNS:\n- 10.96.0.10\n", "anonymous:\n    enabled: false")
	k.ServiceCIDR = "10.96.0.0/29"
	if _, has := kubeletConfiguration(k)["clusterDNS"]; has {
		t.Error("the cluster's DNS is outside of the services' range")
	}
}

func TestTokens(t *testing.T) {
	s, api := serve(t)
	ctx := t.Context()
	until := time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	text, err := CreateToken(ctx, api, Token{Until: until, Note: "on m1"})
	if err != nil || !tokenForm.MatchString(text) {
		t.Fatalf("%q, %v", text, err)
	}
	id, _, _ := strings.Cut(text, ".")
	made := s.objects[secrets.Named(namePrefix+id)]
	data := made["stringData"].(map[string]any)
	if data["auth-extra-groups"] != group || data["expiration"] != until.Format(time.RFC3339) || made["type"] != "bootstrap.kubernetes.io/token" {
		t.Errorf("%v", made)
	}
	// The API server returns stringData as data. Tokens for other purposes are not listed.
	show := func(name string, data map[string][]byte) {
		s.objects[secrets.Named(name)] = object{"metadata": object{"name": name}, "data": data}
	}
	show(namePrefix+id, map[string][]byte{
		"token-id": []byte(id), "description": []byte("on m1"), "expiration": []byte(until.Format(time.RFC3339)),
		"auth-extra-groups": []byte(group), "usage-bootstrap-authentication": []byte("true"),
	})
	show(namePrefix+"others", map[string][]byte{"token-id": []byte("others"), "usage-bootstrap-authentication": []byte("true")})
	if got, err := Tokens(ctx, api); err != nil || !reflect.DeepEqual(got, []Token{{ID: id, Until: until, Note: "on m1"}}) {
		t.Errorf("%+v, %v", got, err)
	}
	if err := RevokeToken(ctx, api, id); err != nil {
		t.Error(err)
	}
	for _, wrong := range []string{id, "../x", ""} {
		if err := RevokeToken(ctx, api, wrong); !errors.Is(err, ErrNoToken) {
			t.Errorf("revoke %q: %v", wrong, err)
		}
	}
}
