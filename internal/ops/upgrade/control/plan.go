package control

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	etcdversion "go.etcd.io/etcd/api/v3/version"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/upgrade/artifacts"
	"github.com/hactl/hactl/internal/ops/upgrade/plan"
	"github.com/hactl/hactl/internal/status"
)

// Plan runs the pre-upgrade checks, for hactl or for Kubernetes, and changes nothing.
func Plan(ctx context.Context, o Options) (*plan.Plan, error) {
	if o.Hactl {
		s, err := connect(o)
		if err != nil {
			return nil, err
		}
		defer s.store.Close()
		p, _, err := s.planHactl(ctx)
		return p, err
	}
	cluster, err := config.Load(o.Layout)
	if err != nil {
		return nil, err
	}
	s := session{Options: o, cluster: cluster}
	dir, done, err := s.openBinaries(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	return s.planKubernetes(ctx, dir, plan.Request{TwoSteps: s.TwoSteps})
}

// openBinaries returns the directory with Kubernetes' new binaries. An archive is unpacked into a
// temporary one, which done removes.
func (s *session) openBinaries(ctx context.Context) (dir string, done func(), err error) {
	const hint = "hactl kube get VERSION, then the same command with --from and the directory that it prints"
	bin, managed := preflight.KubeBin(s.Layout, s.cluster, true)
	from := s.From
	if from == "" {
		from = bin.Newest(ctx)
		if from == "" {
			return "", nil, exitcode.Errorf(exitcode.Usage, "--from is missing: where are Kubernetes' new binaries?").WithHint(hint)
		}
	}
	if _, err := os.Stat(from); err != nil {
		return "", nil, exitcode.Errorf(exitcode.Usage, "--from: %s: %w", binaries.Redacted(from), errors.Unwrap(err)).WithHint(hint)
	}
	if from, err = filepath.Abs(from); err != nil {
		return "", nil, err
	}
	scratch := bin.Dir // /tmp is often small or mounted noexec
	if !managed || unix.Access(scratch, unix.W_OK) != nil {
		scratch = os.TempDir()
	}
	return binaries.Open(ctx, from, scratch)
}

// planKubernetes checks the upgrade to the binaries in dir.
func (s *session) planKubernetes(ctx context.Context, dir string, request plan.Request) (*plan.Plan, error) {
	if err := plan.CheckIgnore(s.Ignore); err != nil {
		return nil, badIgnore(err, "plan")
	}
	self, err := local.WhoAmI(s.cluster, s.Name)
	if err != nil {
		return nil, err
	}
	facts, err := plan.Gather(ctx, plan.Config{
		Cluster: s.cluster, Layout: s.Layout, Master: self.Name, From: dir, Report: s.report, Request: request,
		Agent: func(ctx context.Context, m config.Master) (*config.Emulation, error) {
			return artifacts.AgentEmulation(ctx, s.Layout, s.cluster, m)
		},
	})
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err // an interrupted check is not the cluster's fault
	}
	return plan.New(facts, s.Ignore), nil
}

// planHactl checks the upgrade of all masters to this binary. It also returns the package manager that
// installed the binary, or nil.
func (s *session) planHactl(ctx context.Context) (*plan.Plan, *artifacts.PackageManager, error) {
	manager := artifacts.PackageManagerOf(ctx, s.Executable)
	if err := s.checkPackage(ctx, manager); err != nil {
		return nil, nil, err
	}
	if err := plan.CheckIgnoreHactl(s.Ignore); err != nil {
		return nil, nil, badIgnore(err, "plan")
	}
	report, err := s.report(ctx)
	if err != nil {
		return nil, nil, err
	}
	f := plan.Facts{Cluster: s.cluster, Time: time.Now(), Report: report}
	f.Hactl = plan.Hactl{To: version.Build().ID(), Runs: map[string]string{}, EtcdTo: etcdversion.Version}
	if manager != nil && s.Package == "" {
		f.Hactl.Package = manager.Kind()
	}
	for _, m := range s.cluster.Masters {
		runs, err := artifacts.AgentVersion(ctx, s.Layout, s.cluster, m)
		f.Servers = append(f.Servers, plan.Server{Master: m.Name, AgentErr: err})
		if err == nil {
			f.Hactl.Runs[m.Name] = runs
		}
	}
	for _, endpoint := range s.store.Client.Endpoints() {
		asked, cancel := context.WithTimeout(ctx, 5*time.Second)
		if member, err := s.store.Client.Status(asked, endpoint); err == nil { // otherwise the report says what is wrong
			f.Hactl.Etcd = append(f.Hactl.Etcd, member.Version)
		}
		cancel()
	}
	return plan.NewHactl(f, s.Ignore), manager, ctx.Err()
}

// checkPackage returns an error if a Package is given, but this binary was not installed from it.
func (s *session) checkPackage(ctx context.Context, manager *artifacts.PackageManager) error {
	if s.Package == "" {
		return nil
	}
	if manager == nil {
		return exitcode.Errorf(exitcode.Usage, "--package: %s was not installed from a package", s.Executable).
			WithHint("the same command without it: the others get hactl's binaries")
	}
	if err := manager.Check(ctx, s.Package); err != nil {
		return exitcode.Errorf(exitcode.Usage, "--package: %w", err).WithHint("the file from which hactl was installed here")
	}
	return nil
}

func (s *session) report(ctx context.Context) (*status.Report, error) {
	return api.ClusterReport(ctx, s.cluster, s.Layout)
}

func badIgnore(err error, command string) error {
	return exitcode.Errorf(exitcode.Usage, "--ignore: %w", err).WithHint("hactl upgrade %s --help", command)
}
