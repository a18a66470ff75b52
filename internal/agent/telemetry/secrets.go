package telemetry

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/pki"
)

// keepEvery is the pause between two checks of a Secret that was in order.
const keepEvery = time.Minute

// secret is a Secret with a pod's certificate and key, and etcd's CA, by which the pod knows the agents.
type secret struct {
	namespace, subject string
	renew              func(s *pki.Store, subject string, have pki.Pair) (pki.Pair, error)
}

var (
	collectorSecret = secret{builtin.LoggingNamespace, builtin.CollectorHost, (*pki.Store).RenewServer}
	readerSecret    = secret{builtin.MonitoringNamespace, "hactl-monitoring", (*pki.Store).RenewReader}
)

// keeper returns the task that keeps the Secret valid.
func (s secret) keeper(l layout.Layout) func(context.Context, func(error)) {
	return func(ctx context.Context, report func(error)) {
		for pause := time.Duration(0); sleep.For(ctx, pause); {
			api, err := kube.API(l.Kubeconfig("super-admin"))
			if err == nil {
				err = s.keep(ctx, api, l.PKI())
				api.Close()
			}
			if ctx.Err() != nil {
				return
			}
			report(err)
			if pause = keepEvery; err != nil {
				pause = checkEvery
			}
		}
	}
}

// keep writes the Secret's data if it is missing, due, or from before a rotation.
func (s secret) keep(ctx context.Context, api *apiclient.Client, pkiDir string) error {
	path := apiclient.Secrets.In(s.namespace).Named(builtin.CertificateSecret)
	var have corev1.Secret
	if err := api.Do(ctx, http.MethodGet, path, nil, &have); err != nil {
		return fmt.Errorf("read Secret %s/%s: %w", s.namespace, builtin.CertificateSecret, err)
	}
	store, err := pki.New(pki.Config{Dir: pkiDir})
	if err != nil {
		return err
	}
	pair, err := s.renew(store, s.subject, pki.Pair{Cert: have.Data["tls.crt"], Key: have.Data["tls.key"]})
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(filepath.Join(pkiDir, "etcd", "ca.crt"))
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
		return fmt.Errorf("write Secret %s/%s: %w", s.namespace, builtin.CertificateSecret, err)
	}
	return nil
}
