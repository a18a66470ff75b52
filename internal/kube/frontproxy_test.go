package kube

import (
	"encoding/json"
	"encoding/pem"
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestPublishFrontProxyCA(t *testing.T) {
	cert := func(text string) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(text)}))
	}
	data, writes := map[string]string{"requestheader-client-ca-file": cert("old"), "client-ca-file": "kept"}, 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPatch {
			writes++
			var patch struct{ Data map[string]string }
			_ = json.NewDecoder(r.Body).Decode(&patch)
			maps.Copy(data, patch.Data)
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"data": data})
	}))
	defer s.Close()
	for _, c := range []struct {
		text   string
		writes int
	}{{cert("old"), 0}, {cert("old") + cert("new"), 1}, {cert("new") + cert("old"), 1}, {cert("new"), 2}} {
		if err := PublishFrontProxyCA(t.Context(), s.Client(), s.URL, []byte(c.text)); err != nil || writes != c.writes {
			t.Errorf("%q: %d writes, want %d; %v", c.text, writes, c.writes, err)
		}
		if !sameCerts([]byte(data["requestheader-client-ca-file"]), []byte(c.text)) || data["client-ca-file"] != "kept" {
			t.Errorf("published %q", data)
		}
	}
}
