package main

import (
	"context"
	"encoding/json"
	"fmt"
	"html/template"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"
)

const versionHeader = "X-Version"

var page = template.Must(template.New("").Parse(`<!doctype html>
<title>Guestbook</title>
<h1>Guestbook, version {{.Version}}</h1>
<form method="post"><input name="text" aria-label="Your message" maxlength="200" required> <button>Sign</button></form>
{{range .Entries}}<p>{{.}}</p>
{{end}}`))

// web serves the page with the entries of the store.
type web struct {
	store, password, version string
	log                      *slog.Logger
}

// resolve waits for the address of the store's Service. That never changes, so it is looked up only
// once: when a node is lost, queries go to its DNS pod until Kubernetes notices.
func resolve(ctx context.Context, host string, log *slog.Logger) (string, error) {
	for {
		addresses, err := net.DefaultResolver.LookupHost(ctx, host)
		if err == nil {
			return net.JoinHostPort(addresses[0], "80"), nil
		}
		log.Warn("waiting for a name", "err", err)
		select {
		case <-ctx.Done():
			return "", err
		case <-time.After(time.Second):
		}
	}
}

func (s *web) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	text := strings.TrimSpace(r.PostFormValue("text"))
	if r.Method == http.MethodPost && text == "" {
		http.Error(w, "write a short message", http.StatusBadRequest)
		return
	}
	entries, err := s.ask(r.Context(), r.Method, text)
	if err != nil {
		s.log.Error("the store does not answer", "err", err)
		http.Error(w, "the store does not answer", http.StatusBadGateway)
		return
	}
	if r.Method == http.MethodPost {
		s.log.Info("signed", "text", text, "version", s.version)
	}
	w.Header().Set(versionHeader, s.version)
	_ = page.Execute(w, map[string]any{"Version": s.version, "Entries": entries}) // fails if the client has left
}

// ask returns the newest entries. A POST adds one first.
func (s *web) ask(ctx context.Context, method, text string) (entries []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if method == http.MethodHead {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(ctx, method, s.store, strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	req.SetBasicAuth("web", s.password)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", s.store, resp.Status)
	}
	err = json.NewDecoder(resp.Body).Decode(&entries)
	return entries, err
}
