package telemetry

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/pki"
)

const (
	connectLimit = 10 * time.Second
	// sendLimit is longer than the collector's own for the store, so that its reason arrives.
	sendLimit = 45 * time.Second
)

// collector is the client of the collectors' Service. It is for one goroutine.
type collector struct {
	layout  layout.Layout
	tunnel  bool         // this master reaches Services as its API server does, through the egress proxy
	address string       // the Service's, as last known; masters have no cluster DNS
	client  *http.Client // nil: not connected
}

// send posts an OTLP request. After a failure, the next one starts afresh: with the Service's current
// address, the current CAs, and perhaps another collector.
func (c *collector) send(ctx context.Context, otlp []byte) (err error) {
	if c.client == nil {
		if err := c.connect(ctx); err != nil {
			return err
		}
	}
	if err = c.post(ctx, otlp); err != nil {
		c.close()
	}
	return err
}

func (c *collector) post(ctx context.Context, otlp []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+c.address+"/v1/logs", bytes.NewReader(otlp))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10)) // the status decides
	if resp.StatusCode != http.StatusOK {
		why := struct{ Message string }{string(text)}
		_ = json.Unmarshal(text, &why) // a google.rpc.Status, as a rule
		return fmt.Errorf("the collector answered %d: %.300s", resp.StatusCode, plain.Line(why.Message))
	}
	return nil
}

func (c *collector) connect(ctx context.Context) error {
	// The last known address serves while the API is down.
	if err := c.lookUp(ctx); err != nil && c.address == "" {
		return fmt.Errorf("find the collectors' Service: %w", err)
	}
	dir := c.layout.PKI()
	conf, err := pki.ClientTLS(pki.Files{
		Cert: filepath.Join(dir, "hactl", "agent.crt"), Key: filepath.Join(dir, "hactl", "agent.key"),
		CA: filepath.Join(dir, "ca.crt"), ServerName: builtin.CollectorHost,
	})
	if err != nil {
		return err
	}
	dialer := &net.Dialer{Timeout: connectLimit}
	via := &http.Transport{TLSClientConfig: conf, TLSHandshakeTimeout: connectLimit, DialContext: dialer.DialContext}
	if c.tunnel {
		via.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: "egress"})
		via.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", c.layout.EgressSocket())
		}
	}
	c.client = &http.Client{
		Transport: via, Timeout: sendLimit,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return nil
}

func (c *collector) lookUp(ctx context.Context) error {
	api, err := kube.API(c.layout.Kubeconfig("super-admin"))
	if err != nil {
		return err
	}
	defer api.Close()
	var service corev1.Service
	if err := api.Get(ctx, apiclient.Services.In(builtin.LoggingNamespace), builtin.CollectorService, &service); err != nil {
		return err
	}
	c.address = net.JoinHostPort(service.Spec.ClusterIP, builtin.CollectorPort)
	return nil
}

func (c *collector) close() {
	if c.client != nil {
		c.client.CloseIdleConnections()
		c.client = nil
	}
}
