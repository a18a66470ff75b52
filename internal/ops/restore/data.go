package restore

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/master/testrestore"
	"github.com/hactl/hactl/internal/ops/backups"
)

// Prepare copies the source's data to the member's machine, ready for use.
func (s *Source) Prepare(ctx context.Context, member etcdconf.Config) (*etcdrestore.Prepared, error) {
	from, stop := piped(s.snapshot)
	defer stop()
	defer context.AfterFunc(ctx, stop)()
	src := etcdrestore.Source{
		Database: s.database(from), Size: s.Manifest.Size, Cause: etcddata.Restoring, From: s.ID,
		Trial: s.trial, Unlabelled: master.HasExternalCA(s.Secrets),
	}
	if s.point != nil {
		src.Changes = s.point.Changes(ctx)
	}
	if s.Manifest.EtcdID != "" {
		src.Ancestors = []string{s.Manifest.EtcdID}
	}
	p, err := etcdrestore.Prepare(member, src)
	if ctx.Err() != nil {
		return nil, errors.Join(context.Cause(ctx), p.Discard())
	}
	if err != nil {
		return nil, backups.Explain(s.name, err)
	}
	return p, nil
}

// piped returns a reader of what write writes. stop makes write fail, and waits until it has returned.
func piped(write func(io.Writer) error) (r io.Reader, stop func()) {
	from, to := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		buffered := bufio.NewWriterSize(to, etcdrestore.ReadSize)
		err := write(buffered)
		if err == nil {
			err = buffered.Flush()
		}
		_ = to.CloseWithError(err)
	}()
	return from, func() {
		_ = from.Close()
		<-done
	}
}

// Test is the test restore: it runs the prepared data as the master l would, with the configuration c
// and the named files in files. If that fails, it discards the data.
func (s *Source) Test(ctx context.Context, p *etcdrestore.Prepared, c *config.Cluster, l layout.Layout, files master.FileSource) error {
	if p.AuthDisabled {
		s.warn("etcd's own authentication is on in the data, without users for the control plane: it will be off in the restored cluster")
	}
	if s.from.SkipTest {
		return nil
	}
	test, err := testrestore.New(testrestore.Config{
		Cluster: c, Secrets: s.Secrets, Files: files, WrittenBy: s.Manifest.Versions.Kubernetes,
		APIServer: testrestore.FindAPIServer(ctx, c, l, s.from.KubeDir),
	})
	if err == nil {
		err = job.TestRestorePrepared(ctx, p, l, test)
	}
	if ctx.Err() != nil {
		return errors.Join(context.Cause(ctx), p.Discard())
	}
	if err != nil {
		hint := exitcode.HintOf(err)
		if hint != "" {
			hint += "; or, "
		}
		refusal := exitcode.Errorf(exitcode.Refused, "%s failed the test restore, and nothing was changed: %w", s.name, err)
		return errors.Join(refusal.WithHint("%sto restore it as it is: --skip-test-restore", hint), p.Discard())
	}
	if served := test.String(); served != "" {
		fmt.Fprintln(s.progress, "test restore: "+plain.Text(served))
	}
	s.warn(test.Warnings...)
	s.repeats = test.Repeats
	return nil
}
