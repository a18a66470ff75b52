package main

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestAnEntryIsStoredAndShownAsText(t *testing.T) {
	file := filepath.Join(t.TempDir(), "entries")
	must.Do(t, os.WriteFile(file, []byte("first\nhalf a li"), 0o600))
	s := must.Get(openStore(file, "secret"))(t)
	server := httptest.NewServer(s)
	defer server.Close()
	sign := func(password string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader("text=<b>%0Ahello"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		(&web{store: server.URL, password: password, log: slog.New(slog.DiscardHandler)}).ServeHTTP(w, r)
		return w
	}
	if w := sign("wrong"); w.Code != http.StatusBadGateway {
		t.Errorf("with a wrong password: %d", w.Code)
	}
	if w := sign("secret"); !strings.Contains(w.Body.String(), "<p>first</p>\n<p>&lt;b&gt; hello</p>") {
		t.Errorf("%d\n%s", w.Code, w.Body)
	}
	if text, err := os.ReadFile(file); string(text) != "first\n<b> hello\n" {
		t.Errorf("the file has %q, %v", text, err)
	}
}
