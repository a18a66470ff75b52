package singleton

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/base/sleep"
)

// KubeletConfig says how to ask this host's kubelet whether a static pod has stopped.
type KubeletConfig struct {
	URL      string // https://127.0.0.1:10250, or the read-only http://127.0.0.1:10255
	CAFile   string // verifies kubelet's certificate
	CertFile string // client certificate; its user needs get on nodes/proxy
	KeyFile  string
	Insecure bool          // do not verify https; only for loopback addresses
	Manifest string        // the pod's manifest, for its name and namespace
	Timeout  time.Duration // of one request; default 1s
	// Settle is longer than the greatest age of kubelet's answers; see Stopped. Default 3.5s,
	// because kubelet's runtime cache is up to 3 s old.
	Settle time.Duration
}

// Kubelet asks a kubelet about one static pod.
type Kubelet struct {
	cfg             KubeletConfig
	name, namespace string
	client          *http.Client
}

// NewKubelet reads the manifest, and returns an error if cfg is invalid.
func NewKubelet(cfg KubeletConfig) (*Kubelet, error) {
	u, err := url.Parse(cfg.URL)
	if err != nil || !isHTTP(u) {
		return nil, fmt.Errorf("kubelet URL %q: want https://ADDRESS:10250", cfg.URL)
	}
	tlsConfig, err := clientTLS(u, "kubelet", cfg.CAFile, cfg.Insecure)
	if err != nil {
		return nil, err
	}
	if (cfg.CertFile == "") != (cfg.KeyFile == "") {
		return nil, errors.New("kubelet: give both the certificate and its key, or neither")
	}
	if cfg.CertFile != "" {
		if _, err := tls.LoadX509KeyPair(cfg.CertFile, cfg.KeyFile); err != nil {
			return nil, fmt.Errorf("kubelet: %w", err)
		}
		// Read the certificate for each handshake, because it is renewed meanwhile.
		tlsConfig.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, err := tls.LoadX509KeyPair(cfg.CertFile, cfg.KeyFile)
			return &pair, err
		}
	}
	cfg.Timeout = cmp.Or(cfg.Timeout, time.Second)
	cfg.Settle = cmp.Or(cfg.Settle, 3500*time.Millisecond)
	transport := &http.Transport{TLSClientConfig: tlsConfig, DisableKeepAlives: true, Proxy: nil}
	k := &Kubelet{cfg: cfg, client: &http.Client{Timeout: cfg.Timeout, Transport: transport}}
	k.name, k.namespace, err = podIn(cfg.Manifest)
	return k, err
}

// podIn reads the name and namespace of the pod in a manifest.
func podIn(file string) (name, namespace string, err error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return "", "", fmt.Errorf("manifest: %w", err)
	}
	var pod struct {
		Kind     string `yaml:"kind"`
		Metadata struct {
			Name      string `yaml:"name"`
			Namespace string `yaml:"namespace"`
		} `yaml:"metadata"`
	}
	if err := yaml.Unmarshal(data, &pod); err != nil {
		return "", "", fmt.Errorf("manifest %s: %w", file, err)
	}
	if pod.Kind != "Pod" || pod.Metadata.Name == "" {
		return "", "", fmt.Errorf("manifest %s: no Pod with a name, which kubelet could be asked about", file)
	}
	return pod.Metadata.Name, cmp.Or(pod.Metadata.Namespace, "default"), nil
}

// Stopped returns nil once kubelet has removed the pod and runs none of its containers. It
// returns an error at once if kubelet has not removed the pod yet; otherwise it waits for the
// containers until ctx ends.
//
// Kubelet has two lists. /pods does not tell whether the containers run: kubelet removes a
// static pod from /pods as soon as the manifest is gone, and only then begins to stop the
// containers. /runningpods/ is the state of the container runtime at most Settle ago. Kubelet
// offers that list unless its debugging handlers are disabled. So a /runningpods/ without the pod
// counts only if it is newer than the pod's removal from /pods: if an earlier answer still had the
// pod, or after Settle. Otherwise a pod whose manifest existed only briefly could seem stopped
// while it runs, because the list is from before its start.
func (k *Kubelet) Stopped(ctx context.Context) error {
	running, err := k.runningPod(ctx)
	if err != nil {
		return err
	}
	if running == "" {
		if !sleep.For(ctx, k.cfg.Settle) {
			return ctx.Err()
		}
		if running, err = k.runningPod(ctx); err != nil {
			return err
		}
	}
	for running != "" {
		still := fmt.Errorf("kubelet /runningpods/ still has %s", running)
		if !sleep.For(ctx, 100*time.Millisecond) {
			return still
		}
		running, err = k.runningPod(ctx)
		switch {
		case ctx.Err() != nil:
			return still
		case err != nil:
			return err
		}
	}
	return nil
}

// runningPod returns the pod's name if it is in /runningpods/, or "". It returns an error if the
// pod is still in /pods, or kubelet does not answer.
func (k *Kubelet) runningPod(ctx context.Context) (name string, err error) {
	wanted, err := k.listed(ctx, "/pods")
	if err != nil {
		return "", fmt.Errorf("kubelet /pods: %w", err)
	}
	if wanted != "" {
		return "", fmt.Errorf("kubelet /pods still has %s", wanted)
	}
	if name, err = k.listed(ctx, "/runningpods/"); err != nil {
		return "", fmt.Errorf("kubelet /runningpods/: %w", err)
	}
	return name, nil
}

// maxPods limits the size of an answer.
const maxPods = 64 << 20

// listed returns the pod's name in one of kubelet's lists, or "". Kubelet appends the node's
// name to that of a static pod, so any pod whose name begins the same way counts.
func (k *Kubelet) listed(ctx context.Context, path string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(k.cfg.URL, "/")+path, nil)
	if err != nil {
		return "", err
	}
	resp, err := k.client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxPods+1))
	switch {
	case err != nil:
		return "", err
	case resp.StatusCode != http.StatusOK:
		return "", fmt.Errorf("%s: %.200s", resp.Status, body)
	case len(body) > maxPods:
		return "", errors.New("the answer is too long")
	}
	var list struct {
		Kind  string
		Items []struct {
			Metadata struct{ Name, Namespace string }
		}
	}
	if err := json.Unmarshal(body, &list); err != nil {
		return "", err
	}
	if list.Kind != "PodList" {
		return "", fmt.Errorf("the answer is no PodList but %q", list.Kind)
	}
	for _, pod := range list.Items {
		m := pod.Metadata
		named := m.Name == k.name || strings.HasPrefix(m.Name, k.name+"-")
		if named && m.Namespace == k.namespace {
			return m.Namespace + "/" + m.Name, nil
		}
	}
	return "", nil
}

// both returns nil only if each of stopped does.
func both(stopped ...func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, s := range stopped {
			if err := s(ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

// Confirm returns a function for ManifestConfig.Stopped that asks the health port, kubelet, or
// both; nil if neither is given.
func Confirm(h *Health, k *Kubelet) func(context.Context) error {
	switch {
	case h != nil && k != nil:
		return both(h.Stopped, k.Stopped)
	case h != nil:
		return h.Stopped
	case k != nil:
		return k.Stopped
	default:
		return nil
	}
}

// clientTLS returns the TLS settings for u. It refuses insecure unless u is a loopback address.
func clientTLS(u *url.URL, what, caFile string, insecure bool) (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if insecure {
		if loopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback(); !loopback {
			return nil, fmt.Errorf("%s URL %q: not verifying is for loopback addresses only; give a CA file", what, u)
		}
		cfg.InsecureSkipVerify = true //nolint:gosec // loopback only, and nothing secret is sent
	}
	if caFile == "" {
		return cfg, nil
	}
	pem, err := os.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("%s CA: %w", what, err)
	}
	cfg.RootCAs = x509.NewCertPool()
	if !cfg.RootCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s CA: %s: no certificate in it", what, caFile)
	}
	return cfg, nil
}
