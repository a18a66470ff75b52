package telemetry

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/cert"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/pki"
)

// keepEvery is the pause between two checks of an object that was in order.
const keepEvery = time.Minute

// secret is a Secret with a pod's certificate and key, and a CA.
type secret struct {
	namespace, name, subject string
	renew                    func(s *pki.Store, subject string, have pki.Pair) (pki.Pair, error)
	ca                       string // etcd's, by which the pod knows the agents; or the issuer, by which API servers know the pod
}

// The values of secret.ca, which are files in the directory of keys.
const etcdCA, issuerCA = "etcd/ca.crt", "ca.crt"

var (
	collectorSecret = secret{builtin.LoggingNamespace, builtin.CertificateSecret, builtin.CollectorHost, (*pki.Store).RenewServer, etcdCA}
	readerSecret    = secret{builtin.MonitoringNamespace, builtin.CertificateSecret, "hactl-monitoring", (*pki.Store).RenewReader, etcdCA}
	metricsSecret   = secret{metav1.NamespaceSystem, builtin.MetricsSecret, builtin.MetricsHost, (*pki.Store).RenewServer, issuerCA}
)

// keeper returns the task that keeps the Secret valid.
func (s secret) keeper(l layout.Layout) func(context.Context, func(error)) {
	return periodic(l, checkEvery, func(ctx context.Context, api *apiclient.Client) error { return s.keep(ctx, api, l.PKI()) })
}

// periodic returns a task that calls check again and again; after a failure, it pauses for retry.
func periodic(l layout.Layout, retry time.Duration, check func(context.Context, *apiclient.Client) error) func(context.Context, func(error)) {
	return func(ctx context.Context, report func(error)) {
		for pause := time.Duration(0); sleep.For(ctx, pause); {
			api, err := kube.API(l.Kubeconfig("super-admin"))
			if err == nil {
				err = check(ctx, api)
				api.Close()
			}
			if ctx.Err() != nil {
				return
			}
			report(apiclient.Ignore(err, http.StatusNotFound)) // in an upgrade the object may come later
			pause = inject.Timer(keepEvery)
			if err != nil {
				pause = retry
			}
		}
	}
}

// keep writes the Secret's data if it is missing, due, or from before a rotation.
func (s secret) keep(ctx context.Context, api *apiclient.Client, pkiDir string) error {
	path := apiclient.Secrets.In(s.namespace).Named(s.name)
	var have corev1.Secret
	if err := api.Do(ctx, http.MethodGet, path, nil, &have); err != nil {
		return fmt.Errorf("read Secret %s/%s: %w", s.namespace, s.name, err)
	}
	pair, ca, err := s.contents(pkiDir, pki.Pair{Cert: have.Data["tls.crt"], Key: have.Data["tls.key"]})
	if err != nil {
		return err
	}
	data := map[string][]byte{}
	maps.Copy(data, have.Data)
	data["tls.crt"], data["tls.key"], data["ca.crt"] = pair.Cert, pair.Key, ca
	if maps.EqualFunc(data, have.Data, bytes.Equal) {
		return nil
	}
	// With the resourceVersion, only the first of several masters writes.
	patch := map[string]any{"metadata": metav1.ObjectMeta{ResourceVersion: have.ResourceVersion}, "data": data}
	if err := api.Do(ctx, http.MethodPatch, path, patch, nil); err != nil && !apiclient.Is(err, http.StatusConflict) {
		return fmt.Errorf("write Secret %s/%s: %w", s.namespace, s.name, err)
	}
	return nil
}

// contents returns have or its successor, and the CA.
func (s secret) contents(pkiDir string, have pki.Pair) (pair pki.Pair, ca []byte, err error) {
	if s.ca == issuerCA && pki.HasExternalKey(pkiDir, "ca.key") {
		pair, err = selfSigned(s.subject, have)
		return pair, pair.Cert, err
	}
	store, err := pki.New(pki.Config{Dir: pkiDir})
	if err != nil {
		return pair, nil, err
	}
	if pair, err = s.renew(store, s.subject, have); err != nil {
		return pair, nil, err
	}
	ca, err = os.ReadFile(filepath.Join(pkiDir, s.ca))
	return pair, ca, err
}

// selfSigned is for masters that cannot sign with the cluster's CA. It returns have if that is valid for another year.
func selfSigned(host string, have pki.Pair) (pair pki.Pair, err error) {
	const year = 365 * 24 * time.Hour
	if old, err := tls.X509KeyPair(have.Cert, have.Key); err == nil && time.Until(old.Leaf.NotAfter) > year {
		return have, nil
	}
	pair.Cert, pair.Key, err = cert.GenerateSelfSignedCertKeyWithOptions(cert.SelfSignedCertKeyOptions{Host: host, MaxAge: 10 * year})
	return pair, err
}
