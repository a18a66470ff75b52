package apiclient

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/transport"
)

// timeout limits each request of Do, and each page of a list.
const timeout = 10 * time.Second

// Config is the address of an API, and the credentials for it.
type Config struct {
	Server string // https://HOST:PORT
	CA     []byte // PEM; the CA of the server's certificate
	// ServerName is the name to expect in the server's certificate; empty: its host.
	ServerName string
	Cert, Key  []byte // PEM, a client certificate; or
	Token      string // a bearer token
}

// Client sends requests to a Kubernetes API. Close it after use.
type Client struct {
	server      string
	connections *http.Client
	via         http.RoundTripper // adds the credentials
	rest        *rest.RESTClient
	invalid     error // why there is no REST client; every request returns it
}

// New returns a Client, which connects at the first request.
func New(cfg Config) (*Client, error) {
	if len(cfg.CA) == 0 { // client-go would trust the machine's CAs
		return nil, errors.New("no CA for the Kubernetes API")
	}
	conf, err := transport.TLSConfigFor(&transport.Config{
		TLS: transport.TLSConfig{CAData: cfg.CA, ServerName: cfg.ServerName, CertData: cfg.Cert, KeyData: cfg.Key},
	})
	if err != nil {
		return nil, err
	}
	// client-go's own transports are shared by the whole process, and follow HTTPS_PROXY.
	connections := &http.Client{Transport: &http.Transport{TLSClientConfig: conf}}
	via := connections.Transport
	if cfg.Token != "" {
		via = transport.NewBearerAuthRoundTripper(cfg.Token, via)
	}
	c := newClient(cfg.Server, connections, via)
	return c, c.invalid
}

// Over returns a Client for server, https://HOST:PORT, that uses the connections and credentials
// of client.
func Over(client *http.Client, server string) *Client {
	return newClient(server, client, client.Transport)
}

// At returns a Client for another server, with the credentials of c. Closing one closes both.
func (c *Client) At(server string) *Client { return newClient(server, c.connections, c.via) }

// As returns a Client that impersonates the user, over the connections of c.
func (c *Client) As(user string, groups ...string) *Client {
	who := transport.ImpersonationConfig{UserName: user, Groups: groups}
	return newClient(c.server, c.connections, transport.NewImpersonatingRoundTripper(who, c.via))
}

func newClient(server string, connections *http.Client, via http.RoundTripper) *Client {
	statuses := runtime.NewScheme()
	statuses.AddUnversionedTypes(schema.GroupVersion{Version: "v1"}, &metav1.Status{})
	c := &Client{server: server, connections: connections, via: via}
	c.rest, c.invalid = rest.UnversionedRESTClientForConfigAndClient(&rest.Config{
		Host: server, QPS: -1, WarningHandler: rest.NoWarnings{},
		ContentConfig: rest.ContentConfig{
			ContentType: runtime.ContentTypeJSON, NegotiatedSerializer: serializer.NewCodecFactory(statuses).WithoutConversion(),
		},
	}, &http.Client{
		Transport:     via,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	})
	return c
}

// Close closes the client's idle connections.
func (c *Client) Close() { c.connections.CloseIdleConnections() }

// Do sends a request with in as its JSON body, and decodes the response into out. Either can be nil.
// A PATCH is a merge patch.
func (c *Client) Do(ctx context.Context, method, path string, in, out any) error {
	return c.within(ctx, timeout, method, path, in, out)
}

func (c *Client) within(ctx context.Context, limit time.Duration, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	response, err := c.send(ctx, method, path, in)
	if err != nil {
		return err
	}
	defer response.Close()
	text, err := io.ReadAll(response)
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(text, out)
}

// Open requests something that is not JSON, such as metrics. The caller closes it.
func (c *Client) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	return c.send(ctx, http.MethodGet, path, nil)
}

// send returns the body of a successful response.
func (c *Client) send(ctx context.Context, method, path string, in any) (io.ReadCloser, error) {
	if c.invalid != nil {
		return nil, c.invalid
	}
	req := c.rest.Verb(method).RequestURI(path).MaxRetries(0).SetHeader("User-Agent", "hactl")
	if in != nil {
		body, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}
		kind := runtime.ContentTypeJSON
		if method == http.MethodPatch {
			kind = string(types.MergePatchType)
		}
		req.SetHeader("Content-Type", kind).Body(body)
	}
	response, err := req.Stream(ctx)
	return response, translate(err)
}
