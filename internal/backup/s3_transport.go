package backup

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/minio/minio-go/v7"
)

// s3Transport returns the connections to the server. login is for the proxy.
func s3Transport(c S3, secure bool, login *url.Userinfo) (http.RoundTripper, error) {
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	transport.DialContext = (&net.Dialer{Timeout: 10 * time.Second, KeepAlive: 15 * time.Second}).DialContext
	transport.ResponseHeaderTimeout = s3Wait
	transport.Proxy = c.DefaultProxy.For
	if c.Proxy != "" {
		own, err := url.Parse(c.Proxy)
		if err != nil || own.Host == "" {
			return nil, errors.New("proxy: want http://HOST:PORT")
		}
		own.User = login
		transport.Proxy = http.ProxyURL(own)
	}
	if secure {
		if transport.TLSClientConfig.RootCAs, err = trustedCAs(c.CAFile); err != nil {
			return nil, err
		}
	}
	return watchedTransport{transport}, nil
}

// trustedCAs returns the system's CAs and those in file. If there is no such file, it uses
// AWS_CA_BUNDLE: a new machine only gets that file from the backup.
func trustedCAs(file string) (*x509.CertPool, error) {
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		file = os.Getenv("AWS_CA_BUNDLE")
		if file == "" {
			return pool, nil
		}
	}
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s has no certificate in PEM", file)
	}
	return pool, nil
}

// watchedTransport fails a response that stalls. net/http only limits the wait for its header.
type watchedTransport struct{ http.RoundTripper }

func (t watchedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err == nil {
		resp.Body = Watch(r.Context(), resp.Body)
	}
	return resp, err
}
