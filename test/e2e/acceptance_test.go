//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/acceptance"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

// TestOneMaster contains the tests for which one master is enough. Its cluster uses attribute-based
// access control, which needs a separate control plane.
func TestOneMaster(t *testing.T) {
	t.Parallel() // one master: see the package comment
	c := newCluster(t, "127.0.24.0")
	files := t.TempDir()
	policy, tokens, err := acceptance.ABACFiles(files)
	must.Do(t, err)
	dropIn := filepath.Join(files, "abac.yaml")
	text := fmt.Sprintf("apiServer:\n  authorizationModes: [Node, ABAC]\n  abacPolicyFile: %s\n  tokenAuthFile: %s\netcd: {backup: {continuous: true}}\n", policy, tokens)
	must.Do(t, os.WriteFile(dropIn, []byte(text), 0o600))
	c.up(t, "--masters", "1", "--drop-in", dropIn)
	t.Run("ABAC", func(t *testing.T) { acceptance.RunABAC(t, c.acceptance(t)) })
	t.Run("renewed certificates", func(t *testing.T) { c.takesNewCertificates(t) })
	t.Run("hactl addon", c.addonCommands)
	t.Run("hactl undelete", c.undelete)
	t.Run("hactl undelete of applications", c.undeleteApplications)
	t.Run("etcd's own tools", func(t *testing.T) { c.servesStockEtcdTools(t) }) // last: it stops the master
}

func (c *cluster) acceptance(t *testing.T) acceptance.Config {
	t.Helper()
	kwok := kwokPrograms(t)
	return acceptance.Config{
		Kubectl: c.kubectl, Kubeconfig: c.Kubeconfig(),
		KWOK: filepath.Join(kwok, "kwok"), KWOKStages: filepath.Join(kwok, "kwok-stages"),
		EtcdGet: c.etcdGet(t),
	}
}

// kwokPrograms returns the folder with KWOK, which it builds if necessary.
func kwokPrograms(t *testing.T) string { return folder(t, programs.KWOK) }

// folder returns the folder with the programs of a set.
func folder(t *testing.T, of func(root string) (programs.Set, error)) string {
	t.Helper()
	dir, _, err := programs.Find(t.Context(), of)
	must.Do(t, err)
	return dir
}

// etcd returns a client with the first master's own certificate.
func (c *cluster) etcd(t *testing.T) *clientv3.Client {
	t.Helper()
	dir := filepath.Join(c.Dir, "m1", "etc/kubernetes/pki/etcd")
	tlsConfig, err := pki.ClientTLS(pki.Files{
		Cert: filepath.Join(dir, "healthcheck-client.crt"), Key: filepath.Join(dir, "healthcheck-client.key"), CA: filepath.Join(dir, "ca.crt"),
	})
	must.Do(t, err)
	cl, err := clientv3.New(clientv3.Config{Endpoints: []string{"https://" + c.first() + ":2379"}, TLS: tlsConfig, Logger: zap.NewNop()})
	must.Do(t, err)
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}

func (c *cluster) etcdGet(t *testing.T) func(context.Context, string) ([]byte, error) {
	t.Helper()
	cl := c.etcd(t)
	return func(ctx context.Context, key string) ([]byte, error) {
		r, err := cl.Get(ctx, key)
		if err != nil || len(r.Kvs) == 0 {
			return nil, err
		}
		return r.Kvs[0].Value, nil
	}
}
