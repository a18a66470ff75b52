package testrestore

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/pki"
)

const (
	// apiServerTimeout is how long the API server may take to start, to become ready, or to answer a request.
	// It reads all pods and nodes first, and may run at the lowest priority.
	apiServerTimeout = 5 * time.Minute
	askEvery         = 250 * time.Millisecond
	pageSize         = "500"
)

// client calls the API server under test, as a member of system:masters, whom no authorizer can refuse.
type client struct {
	http    *http.Client
	address string
}

func newClient(l layout.Layout, address string) (*client, error) {
	k, err := pki.ReadKubeconfig(l.Kubeconfig("super-admin"))
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(k.Cert, k.Key)
	if err != nil {
		return nil, err
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	conf.RootCAs.AppendCertsFromPEM(k.CA)
	return &client{&http.Client{Transport: &http.Transport{TLSClientConfig: conf}}, address}, nil
}

// examine adds to r what the API server shows. It reads the data before it waits for readiness: an API
// server that cannot decode an object never becomes ready, and only a list says why.
func (c *client) examine(ctx context.Context, r Result, firstPages bool) (_ Result, err error) {
	var version struct{ GitVersion string }
	if err := c.get(ctx, "/version", &version); err != nil {
		return r, err
	}
	if r.Secrets, err = c.list(ctx, secrets, false); err != nil {
		return r, err
	}
	if err := c.listAll(ctx, firstPages); err != nil {
		return r, err
	}
	if err := c.get(ctx, readiness, nil); err != nil {
		return r, err
	}
	if r.Secrets == 0 { // a new one still shows that the key works
		name := "test-restore-" + strings.ToLower(rand.Text())
		for _, resource := range []apiclient.Resource{apiclient.Namespaces, apiclient.Secrets.In(name)} {
			if err := c.call(ctx, http.MethodPost, string(resource), `{"metadata": {"name": "`+name+`"}}`, nil); err != nil {
				return r, err
			}
		}
		if _, err := c.list(ctx, secrets, false); err != nil {
			return r, err
		}
	}
	r.APIServer = version.GitVersion
	return r, nil
}

const (
	secrets   = string(apiclient.Secrets)
	readiness = "/readyz"
)

// listAll lists the resources that the API server stores by itself, except Secrets. Custom ones may
// need a conversion webhook.
func (c *client) listAll(ctx context.Context, firstPages bool) error {
	var services struct {
		Items []struct {
			Spec struct{ Group, Version string }
		}
	}
	builtIn := apiclient.APIServices.With("labelSelector=kube-aggregator.kubernetes.io/automanaged=onstart")
	if err := c.get(ctx, builtIn, &services); err != nil {
		return err
	}
	for _, s := range services.Items {
		group := path.Join("/apis", s.Spec.Group, s.Spec.Version)
		if s.Spec.Group == "" {
			group = "/api/v1"
		}
		var found metav1.APIResourceList
		if err := c.get(ctx, group, &found); err != nil && !errors.Is(err, errNotServed) { // the old cluster may have had more
			return err
		}
		for _, r := range found.APIResources {
			if resource := group + "/" + r.Name; slices.Contains(r.Verbs, "watch") && resource != secrets { // the others are not stored
				if _, err := c.list(ctx, resource, firstPages); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// list returns the number of objects of a resource.
func (c *client) list(ctx context.Context, resource string, firstPage bool) (n int, err error) {
	for next := ""; ; {
		var page metav1.PartialObjectMetadataList
		if err := c.get(ctx, resource+"?limit="+pageSize+"&continue="+url.QueryEscape(next), &page); err != nil {
			return n, err
		}
		n, next = n+len(page.Items), page.Continue
		if next == "" || firstPage {
			return n, nil
		}
	}
}

func (c *client) get(ctx context.Context, path string, out any) error {
	return c.call(ctx, http.MethodGet, path, "", out)
}

// errNotServed is wrapped if the API server has no such path.
var errNotServed = errors.New("not served")

// call repeats a request for as long as the API server is starting.
func (c *client) call(ctx context.Context, method, path, body string, out any) (err error) {
	ctx, cancel := context.WithTimeout(ctx, apiServerTimeout)
	defer cancel()
	resource, _, _ := strings.Cut(path, "?")
	for {
		again, now := c.once(ctx, method, path, body, out)
		if now == nil {
			return nil
		}
		if err == nil || ctx.Err() == nil { // the last answer says more than the timeout
			err = fmt.Errorf("%s %s: %w", method, resource, now)
		}
		if !again || !sleep.For(ctx, askEvery) {
			return err
		}
	}
}

func (c *client) once(ctx context.Context, method, path, body string, out any) (again bool, err error) {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+c.address+path, strings.NewReader(body))
	if err != nil {
		return false, err
	}
	req.Header.Set("Content-Type", "application/json")
	if strings.Contains(path, "?limit=") { // it still decodes the whole objects
		req.Header.Set("Accept", "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return !errors.As(err, new(*tls.CertificateVerificationError)), err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusNotFound:
		return false, errNotServed
	case resp.StatusCode >= http.StatusMultipleChoices:
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<20)) // the status alone will do
		starting := resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable || path == readiness
		return starting, fmt.Errorf("%s: %.1000s", resp.Status, reason(text))
	case out == nil:
		return false, nil
	}
	return false, json.NewDecoder(resp.Body).Decode(out)
}

// reason returns the message of a Status, or the failed checks of /readyz.
func reason(answer []byte) string {
	var status struct{ Message string }
	if json.Unmarshal(answer, &status) == nil {
		return status.Message
	}
	passed := func(line string) bool { return strings.HasPrefix(line, "[+]") }
	return strings.Join(slices.DeleteFunc(strings.Split(strings.TrimSpace(string(answer)), "\n"), passed), "; ")
}
