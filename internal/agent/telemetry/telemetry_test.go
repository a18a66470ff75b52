package telemetry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

func TestATaskRunsWhileItsAddonIsEnabled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var enabled, etcdDown atomic.Bool
		var running atomic.Int32
		tm := &Telemetry{Env: part.Env{Logger: logging.Discard()}, Addons: func(context.Context) ([]addons.Addon, error) {
			if etcdDown.Load() {
				return nil, errors.New("no etcd")
			}
			return []addons.Addon{
				{Record: addons.Record{Name: "dns", Spec: addons.Spec{Enabled: true}}},
				{Record: addons.Record{Name: "logging", Spec: addons.Spec{Enabled: enabled.Load()}}},
			}, nil
		}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go tm.follow(ctx, []task{{"logging", "ship", func(ctx context.Context, report func(error)) {
			running.Add(1)
			defer running.Add(-1)
			for sleep.For(ctx, time.Second) {
				report(errors.New("no store"))
			}
		}}})
		after := func(what string, d time.Duration, tasks int32, notices int) {
			t.Helper()
			time.Sleep(d + checkEvery + time.Millisecond)
			if running.Load() != tasks || len(tm.Notices()) != notices {
				t.Errorf("%s: %d tasks and %v, want %d and %d notices", what, running.Load(), tm.Notices(), tasks, notices)
			}
		}
		after("disabled", 0, 0, 0)
		enabled.Store(true)
		after("enabled", time.Minute, 1, 0)
		etcdDown.Store(true)
		after("without etcd", failureGrace, 1, 1)
		enabled.Store(false)
		etcdDown.Store(false)
		after("disabled again", 0, 0, 0)
		enabled.Store(true)
		after("enabled again", 0, 1, 0)
		cancel()
		after("stopped", 0, 0, 0)
	})
}

func TestObjectsAreCheckedEveryMinute(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	store := must.Get(pki.New(pki.Config{Dir: l.PKI(), Cluster: "prod"}))(t)
	must.Get(store.EnsureCAs())(t)
	must.Get(store.EnsureKubeconfigs(filepath.Dir(l.Kubeconfig("admin")), "https://unused.invalid:6443"))(t)
	for name, run := range map[string]func(context.Context, func(error)){
		"an object in order":           periodic(l, time.Second, func(context.Context, *apiclient.Client) error { return nil }),
		"a guard without a kubeconfig": (&Telemetry{Env: part.Env{Layout: layout.Layout{Root: t.TempDir()}}}).guard(builtin.LogStore(), config.Storage{}),
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
			defer cancel()
			began, at := time.Now(), []time.Duration{}
			run(ctx, func(error) { at = append(at, time.Since(began)) })
			if !slices.Equal(at, []time.Duration{0, time.Minute}) {
				t.Errorf("%s: checks at %v", name, at)
			}
		})
	}
}

// secretServer is an API server with one Secret.
type secretServer struct {
	secret struct {
		Metadata struct{ ResourceVersion string } `json:"metadata"`
		Data     map[string][]byte                `json:"data"`
	}
	writes int
}

func (s *secretServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPatch {
		s.writes++
		s.secret.Metadata.ResourceVersion = ""
		if json.NewDecoder(r.Body).Decode(&s.secret) != nil || s.secret.Metadata.ResourceVersion == "" {
			w.WriteHeader(http.StatusBadRequest)
		}
	}
	s.secret.Metadata.ResourceVersion = "7"
	_ = json.NewEncoder(w).Encode(s.secret)
}

// ensureCAs makes the CAs that dir lacks, and returns the certificate of the cluster's.
func ensureCAs(t *testing.T, dir string) []byte {
	t.Helper()
	store := must.Get(pki.New(pki.Config{Dir: dir, Cluster: "prod"}))(t)
	must.Get(store.EnsureCAs())(t)
	return must.Get(os.ReadFile(filepath.Join(dir, "ca.crt")))(t)
}

func TestASecretIsFilledOnceAndOpensNoEtcd(t *testing.T) {
	dir := t.TempDir()
	ensureCAs(t, dir)
	etcdFile := filepath.Join(dir, "etcd", "ca.crt")
	for _, s := range []secret{readerSecret, collectorSecret} {
		held := &secretServer{}
		server := httptest.NewServer(held)
		defer server.Close()
		keep := func(writes int) {
			t.Helper()
			must.Do(t, s.keep(t.Context(), apiclient.Over(server.Client(), server.URL), dir))
			if held.writes != writes {
				t.Errorf("%s: %d writes, want %d", s.namespace, held.writes, writes)
			}
		}
		keep(1)
		keep(1)

		pair := must.Get(tls.X509KeyPair(held.secret.Data["tls.crt"], held.secret.Data["tls.key"]))(t)
		etcd := x509.NewCertPool()
		if !etcd.AppendCertsFromPEM(held.secret.Data["ca.crt"]) {
			t.Errorf("%s has no CA", s.namespace)
		}
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: etcd, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err == nil {
			t.Errorf("etcd would accept the certificate in %s", s.namespace)
		}

		ca := must.Get(os.ReadFile(etcdFile))(t)
		must.Do(t, os.WriteFile(etcdFile, append(ca, ca...), 0o644)) // a rotation adds a CA
		keep(2)
		if len(held.secret.Data["ca.crt"]) != 2*len(ca) {
			t.Errorf("%s lacks the new CA", s.namespace)
		}
	}
}

// An API server that trusts the Secret's CA accepts its certificate, whatever happens to the cluster's CA.
func TestMetricsServerCanBeVerified(t *testing.T) {
	held := &secretServer{}
	server := httptest.NewServer(held)
	defer server.Close()
	verifies := func(ca []byte) error {
		pair := must.Get(tls.X509KeyPair(held.secret.Data["tls.crt"], held.secret.Data["tls.key"]))(t)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca)
		_, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "metrics-server.kube-system.svc"})
		return err
	}
	keep := func(when, dir string, issuer []byte) {
		t.Helper()
		before := held.writes
		for range 2 {
			must.Do(t, metricsSecret.keep(t.Context(), apiclient.Over(server.Client(), server.URL), dir))
		}
		if held.writes != before+1 {
			t.Errorf("%s: %d writes, want one", when, held.writes-before)
		}
		if err := verifies(held.secret.Data["ca.crt"]); err != nil {
			t.Errorf("%s: %v", when, err)
		}
		if err := verifies(issuer); issuer != nil && err != nil {
			t.Errorf("%s: it is not from the current CA: %v", when, err)
		}
	}
	oldDir, nextDir, otherDir := t.TempDir(), t.TempDir(), t.TempDir()
	old, next := ensureCAs(t, oldDir), ensureCAs(t, nextDir)
	keep("at first", oldDir, old)
	for _, dir := range []string{oldDir, nextDir} {
		must.Do(t, os.WriteFile(filepath.Join(dir, "ca.crt"), slices.Concat(old, next), 0o644))
	}
	keep("with both CAs", oldDir, old)
	keep("once the new CA signs", nextDir, next)
	must.Do(t, os.WriteFile(filepath.Join(nextDir, "ca.crt"), next, 0o644))
	keep("without the old CA", nextDir, next)
	if verifies(old) == nil {
		t.Error("the old CA still verifies it")
	}
	keep("after a restore with other keys", otherDir, ensureCAs(t, otherDir))

	elsewhere := t.TempDir()
	must.Do(t, os.WriteFile(filepath.Join(elsewhere, "ca.crt"), old, 0o644))
	ensureCAs(t, elsewhere)
	held.secret.Data = nil
	keep("without the CA's key", elsewhere, nil)
}
