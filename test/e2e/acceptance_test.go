//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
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
	policy, tokens, err := acceptance.ABACFiles(t.TempDir())
	must.Do(t, err)
	text := fmt.Sprintf("apiServer:\n  authorizationModes: [Node, ABAC]\n  abacPolicyFile: %s\n  tokenAuthFile: %s\netcd: {backup: {continuous: true}}\n", policy, tokens)
	c.up(t, "--masters", "1", "--drop-in", tempFile(t, "abac.yaml", text))
	t.Run("ABAC", func(t *testing.T) { acceptance.RunABAC(t, c.acceptance(t)) })
	t.Run("renewed certificates", func(t *testing.T) { c.takesNewCertificates(t) })
	t.Run("hactl addon", c.addonCommands)
	t.Run("hactl undelete", c.undelete)
	t.Run("hactl undelete of applications", c.undeleteApplications)
	t.Run("etcd's own tools", func(t *testing.T) { c.servesStockEtcdTools(t) }) // last: it stops the master
}

func (c *cluster) acceptance(t *testing.T) acceptance.Config {
	t.Helper()
	kwok := folder(t, programs.KWOK)
	return acceptance.Config{
		Kubectl: c.kubectl, Kubeconfig: c.Kubeconfig(),
		KWOK: filepath.Join(kwok, "kwok"), KWOKStages: filepath.Join(kwok, "kwok-stages"),
		EtcdGet: c.etcdGet(t),
	}
}

// folder returns the folder with the programs of a set, which it builds if necessary.
func folder(t testing.TB, of func(root string) (programs.Set, error)) string {
	t.Helper()
	dir, _, err := programs.Find(t.Context(), of)
	must.Do(t, err)
	return dir
}

// etcd returns a client with the first master's own certificate.
func (c *cluster) etcd(t *testing.T) *clientv3.Client { return c.member(t, 1) }

// member returns a client of the nth master's member, with that master's own certificate.
func (c *cluster) member(t *testing.T, n int) *clientv3.Client {
	t.Helper()
	files := etcdconf.ClientFiles(layout.Layout{Root: c.root(fmt.Sprint("m", n))})
	conf := must.Get(pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA}))(t)
	cl := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{"https://" + c.Address(n) + ":2379"}, TLS: conf, Logger: zap.NewNop()}))(t)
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
