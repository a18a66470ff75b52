package once

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/hactl/hactl/internal/base/sleep"
)

// KubeLists creates two lists for each of the API servers (https://HOST:PORT) in the namespace default.
// One is changed by JSON patches, which the API server applies to whatever it finds. The other is read,
// extended and written, and again after a conflict, as a controller does. name must be new.
//
// A list is the imagePullSecrets of a ServiceAccount: an array that nothing else changes or acts on.
func KubeLists(ctx context.Context, client *http.Client, name string, servers ...string) ([]List, error) {
	var lists []List
	for _, server := range servers {
		for _, patch := range []bool{true, false} {
			l := &kubeList{client: client, accounts: server + "/api/v1/namespaces/default/serviceaccounts", patch: patch}
			l.name = fmt.Sprintf("%s-%d", name, len(lists))
			empty := account{Metadata: metadata{Name: l.name}, ImagePullSecrets: []reference{{"head"}}} // a patch needs an array
			if err := until(ctx, func() error {
				if err := l.do(ctx, http.MethodPost, "", empty, nil); !errors.Is(err, errConflict) { // an attempt without an answer has made it
					return err
				}
				return nil
			}); err != nil {
				return nil, fmt.Errorf("create the ServiceAccount %s: %w", l.name, err)
			}
			lists = append(lists, l)
		}
	}
	return lists, nil
}

type kubeList struct {
	client         *http.Client
	accounts, name string
	patch          bool
}

type account struct {
	Metadata         metadata    `json:"metadata"`
	ImagePullSecrets []reference `json:"imagePullSecrets"`
}

type metadata struct {
	Name            string `json:"name"`
	ResourceVersion string `json:"resourceVersion,omitempty"`
}

type reference struct {
	Name string `json:"name"`
}

func (a account) items() (items []string) {
	for _, r := range a.ImagePullSecrets {
		if r.Name != "head" {
			items = append(items, r.Name)
		}
	}
	return items
}

// errConflict is returned if the API server says that it has written nothing, because the object has changed.
var errConflict = errors.New("conflict")

// Append implements List.
func (l *kubeList) Append(ctx context.Context, item string) error {
	if l.patch {
		return l.do(ctx, http.MethodPatch, "/"+l.name, []map[string]any{{"op": "add", "path": "/imagePullSecrets/-", "value": reference{item}}}, nil)
	}
	for {
		var a account
		if err := l.do(ctx, http.MethodGet, "/"+l.name, nil, &a); err != nil {
			return err
		}
		a.ImagePullSecrets = append(a.ImagePullSecrets, reference{item})
		if err := l.do(ctx, http.MethodPut, "/"+l.name, a, nil); !errors.Is(err, errConflict) {
			return err
		}
	}
}

// Read implements List.
func (l *kubeList) Read(ctx context.Context) ([]string, error) {
	var a account
	err := l.do(ctx, http.MethodGet, "/"+l.name, nil, &a)
	return a.items(), err
}

// Watch implements List. Like an informer it resumes at the last version that it saw, until that has expired.
func (l *kubeList) Watch(ctx context.Context, listed, changed func([]string)) {
	query := "?timeoutSeconds=30&fieldSelector=metadata.name%3D" + l.name
	var list struct {
		Metadata metadata
		Items    []account
	}
	if l.do(ctx, http.MethodGet, query, nil, &list) != nil || len(list.Items) != 1 {
		return
	}
	listed(list.Items[0].items())
	for version := list.Metadata.ResourceVersion; version != "" && ctx.Err() == nil; sleep.For(ctx, retryPause) {
		version = l.follow(ctx, query, version, changed)
	}
}

// follow reads one watch that begins after version, and returns where to resume; empty: that is impossible.
func (l *kubeList) follow(ctx context.Context, query, version string, changed func([]string)) string {
	body, err := l.open(ctx, http.MethodGet, query+"&watch=1&resourceVersion="+version, nil)
	if err != nil {
		return version
	}
	defer body.Close()
	for events := json.NewDecoder(body); ; {
		var e struct {
			Type   string
			Object account
		}
		if events.Decode(&e) != nil {
			return version
		}
		if e.Type == "ERROR" {
			return ""
		}
		changed(e.Object.items())
		version = e.Object.Metadata.ResourceVersion
	}
}

func (l *kubeList) do(ctx context.Context, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	body, err := l.open(ctx, method, path, in)
	if err != nil {
		return err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(text, out)
}

// open sends a request, exactly once, and returns the body of a successful response.
func (l *kubeList) open(ctx context.Context, method, path string, in any) (io.ReadCloser, error) {
	var text bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&text).Encode(in); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, l.accounts+path, &text)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/json-patch+json")
	}
	resp, err := l.client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusMultipleChoices {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusConflict {
		return nil, errConflict
	}
	why, _ := io.ReadAll(io.LimitReader(resp.Body, 200)) // the status says enough if it cannot be read
	return nil, fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(why)))
}
