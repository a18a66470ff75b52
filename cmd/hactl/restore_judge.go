package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/master/testrestore"
)

const skipTestName = "skip-test-restore"

func skipTestFlag() cli.Flag {
	return &cli.BoolFlag{Name: skipTestName, EnvVars: []string{"HACTL_SKIP_TEST_RESTORE"}, Usage: "do not try the data with a temporary API server first; the restored cluster may not serve"}
}

// prepare copies the source's data to this machine, and tests them with the files that it will have.
func (t *restoring) prepare(ctx context.Context, cfg etcdconf.Config) (*etcdrestore.Prepared, error) {
	p, err := t.src.prepare(ctx, cfg)
	if err != nil {
		return nil, err
	}
	written := master.Archived{}
	for _, path := range t.files.Missing {
		written[path[1:]] = t.src.files[path[1:]]
	}
	files := master.Layers{written, master.Disk(t.layout), master.Disk{}} // a master of hactl dev reads them outside its root
	if err := t.src.test(ctx, t.env, p, t.cluster, t.layout, files); err != nil {
		return nil, err
	}
	return p, nil
}

// test tries the prepared data as the master l would run them, with the configuration c and the named
// files in files. It discards the data if it fails.
func (s *restoreSource) test(ctx context.Context, e *env, p *etcdrestore.Prepared, c *config.Cluster, l layout.Layout, files master.FileSource) error {
	if p.AuthDisabled {
		warn(e, "etcd's own authentication is on in the data, without users for the control plane: it will be off in the restored cluster")
	}
	if s.untested {
		return nil
	}
	test, err := testrestore.New(testrestore.Config{
		Cluster: c, Secrets: s.secrets, Files: files, WrittenBy: s.manifest.Versions.Kubernetes, APIServer: findAPIServer(ctx, e, c, l),
	})
	if err == nil {
		err = job.RehearsePrepared(ctx, p, l, test)
	}
	if ctx.Err() != nil {
		return errors.Join(context.Cause(ctx), p.Discard())
	}
	if err != nil {
		hint, coded := "", (*exitcode.Error)(nil)
		if errors.As(err, &coded) && coded.Hint != "" {
			hint = coded.Hint + "; or, "
		}
		refusal := exitcode.Errorf(exitcode.Refused, "%s failed the test restore, and nothing was changed: %w", s.name, err)
		return errors.Join(refusal.WithHint("%sto restore it as it is: --%s", hint, skipTestName), p.Discard())
	}
	if served := test.String(); served != "" {
		fmt.Fprintln(e.stderr, "test restore: "+plain.Text(served))
	}
	warn(e, test.Warnings...)
	return nil
}

func warn(e *env, warnings ...string) {
	for _, w := range warnings {
		fmt.Fprintln(e.stderr, "warning: "+plain.Text(w))
	}
}

// findAPIServer returns the kube-apiserver that the master l would run with c, or else the one of
// hactl dev; empty: there is none.
func findAPIServer(ctx context.Context, e *env, c *config.Cluster, l layout.Layout) string {
	self, _ := os.Executable() // without it there is one place less
	bin := binaries.Bin{Dir: c.Kubernetes.BinDir, Packaged: l.Under(binaries.Packaged)}
	for _, dir := range []string{bin.Source(ctx, c.Kubernetes.Version), devKube(self, e.getenv)} {
		path := filepath.Join(dir, "kube-apiserver")
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

// testOf returns the test restore of a backup from its own files alone. apiServer is this machine's:
// a backup does not choose what is run.
func testOf(files master.Archived, writtenBy, apiServer string, gentle bool) (*testrestore.Test, error) {
	c, err := master.ConfigIn(files)
	if err != nil {
		return nil, err
	}
	return testrestore.New(testrestore.Config{Cluster: c, Secrets: master.SecretsIn(files), Files: files, WrittenBy: writtenBy, APIServer: apiServer, Gentle: gentle})
}
