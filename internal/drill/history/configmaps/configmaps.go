// Package configmaps records and judges a history of ConfigMaps, which clients of the Kubernetes API
// write, read and watch.
package configmaps

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/drill/history"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// Store is a namespace as one client sees it. It implements history.Store.
type Store struct {
	HTTP      *http.Client
	Server    string // https://HOST:PORT
	Namespace string
}

// prefix is what the names of the ConfigMaps begin with that a history.History writes; every namespace
// also has one with the CA.
const prefix = "written-"

func revision(o interface{ GetResourceVersion() string }) (int64, error) {
	return strconv.ParseInt(o.GetResourceVersion(), 10, 64)
}

// Write creates a ConfigMap.
func (s Store) Write(ctx context.Context, name string) (int64, error) {
	var made metav1.PartialObjectMetadata
	body := fmt.Sprintf(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":%q}}`, name)
	if err := s.do(ctx, http.MethodPost, body, http.StatusCreated, &made); err != nil {
		return 0, err
	}
	return revision(&made)
}

// Read lists the ConfigMaps that were written.
func (s Store) Read(ctx context.Context) (history.Seen, error) {
	seen := history.Seen{Written: map[string]int64{}}
	var list metav1.PartialObjectMetadataList
	err := s.do(ctx, http.MethodGet, "", http.StatusOK, &list)
	if err != nil {
		return seen, err
	}
	if seen.Revision, err = revision(&list); err != nil {
		return seen, err
	}
	for _, o := range list.Items {
		if strings.HasPrefix(o.Name, prefix) {
			if seen.Written[o.Name], err = revision(&o); err != nil {
				return seen, err
			}
		}
	}
	return seen, nil
}

func (s Store) do(ctx context.Context, method, body string, want int, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, s.Server+string(apiclient.ConfigMaps.In(s.Namespace)), strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodGet {
		req.Header.Set("Accept", "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1")
	}
	resp, err := s.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != want {
		return fmt.Errorf("%s: %.200s", resp.Status, data)
	}
	return json.Unmarshal(data, out)
}
