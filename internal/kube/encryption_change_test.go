package kube

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// keysOf lists the names of a file's keys in their order.
func keysOf(t *testing.T, text []byte) string {
	t.Helper()
	providers, err := parseEncryption(text)
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	var names []string
	for _, p := range providers {
		for kind, conf := range p {
			name := kind
			if kind == "secretbox" {
				name = conf.(map[string]any)["keys"].([]any)[0].(map[string]any)["name"].(string)
			}
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

func TestChangeEncryption(t *testing.T) {
	key := make([]byte, 32)
	for now, want := range map[string][3]string{
		string(EncryptionOf("key1", key, false)): {"key1 key2", "key2 key1", "key2"},
		// For a cluster that did not encrypt at first: at the end nothing is stored as plain text.
		string(EncryptionOf("key1", key, true)): {"key1 identity key2", "key2 key1 identity", "key2"},
	} {
		for n := range 3 {
			known, used, alone, err := ChangeEncryption([]byte(now), "")
			must.Do(t, err)
			if got := [3]string{keysOf(t, known), keysOf(t, used), keysOf(t, alone)}; got != want {
				t.Errorf("%q, want %q", got, want)
			}
			as, err := EncryptedAs(used)
			if err != nil || as != "k8s:enc:secretbox:v1:"+strings.Fields(want[1])[0]+":" {
				t.Errorf("%q, %v", as, err)
			}
			// Again, starting from the result: each time the key gets a new name.
			next := fmt.Sprintf("key%d", n+3)
			now, want = string(alone), [3]string{want[2] + " " + next, next + " " + want[2], next}
		}
	}
}

// From hactl's key to a plugin's, and back.
func TestChangeToKMS(t *testing.T) {
	_, used, alone, err := ChangeEncryption(EncryptionOf("key1", make([]byte, 32), false), "unix:///run/kms.sock")
	must.Do(t, err)
	if as, err := EncryptedAs(used); err != nil || as != "k8s:enc:kms:v2:key2:" || !strings.Contains(string(alone), "endpoint: unix:///run/kms.sock") || strings.Contains(string(alone), "secretbox") {
		t.Errorf("%q, %v\n%s", as, err, alone)
	}
	if _, used, _, err = ChangeEncryption(alone, ""); err != nil || keysOf(t, used) != "key3 kms" {
		t.Errorf("back: %q, %v", keysOf(t, used), err)
	}
}

func TestOwnEncryptionIsNotChanged(t *testing.T) {
	for _, text := range []string{
		"", "resources: 7", "resources: [{resources: [secrets, configmaps], providers: [{identity: {}}]}]",
		"resources: [{resources: [secrets]}]", "resources: [{resources: [secrets], providers: [{identity: {}}]}, {resources: [configmaps], providers: [{identity: {}}]}]",
	} {
		if _, _, _, err := ChangeEncryption([]byte(text), ""); err == nil {
			t.Errorf("%q was changed", text)
		}
	}
	if as, err := EncryptedAs([]byte("resources: [{resources: [secrets], providers: [{identity: {}}]}]")); err == nil {
		t.Errorf("plain text begins with %q", as)
	}
}

func TestUsesEncryptionConfiguration(t *testing.T) {
	text := []byte("keys")
	var metrics string
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, metrics) }))
	defer s.Close()
	info := func(text string) string {
		return fmt.Sprintf("# HELP x y\napiserver_encryption_config_controller_last_config_info{apiserver_id_hash=\"sha256:1\",hash=\"sha256:%x\"} 1\nmore 1\n", sha256.Sum256([]byte(text)))
	}
	if metrics = info("keys"); UsesEncryption(t.Context(), s.Client(), s.URL, text) != nil {
		t.Error("it does not")
	}
	if metrics = info("before"); !errors.Is(UsesEncryption(t.Context(), s.Client(), s.URL, text), ErrOtherEncryption) {
		t.Error("it goes by another one")
	}
	metrics = "go_goroutines 7\n"
	if err := UsesEncryption(t.Context(), s.Client(), s.URL, text); err == nil || errors.Is(err, ErrOtherEncryption) {
		t.Errorf("it does not tell: %v", err)
	}
}
