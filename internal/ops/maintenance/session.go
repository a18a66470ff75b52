package maintenance

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

// Options is what the functions of this package need.
type Options struct {
	Layout  layout.Layout
	Machine string // a master of the configuration, or a node

	NodeOnly        bool // of a master, only move the pods
	DeleteUnmanaged bool // also evict pods that no controller would replace
	// Force makes Begin accept an outage, and leave pods that nothing would replace. It makes End skip its waits.
	Force  bool
	DryRun bool
	// AwaitWorkloads makes End also wait until the workloads that Begin has evicted are ready again.
	AwaitWorkloads bool
	// Lapse, for Begin and Renew, makes the maintenance end by itself after that time without a change; 0: never.
	Lapse time.Duration

	Reason, By string
	Timeout    time.Duration // for the whole command; 0: none
	Progress   io.Writer     // nil: none
}

// Result is what begin, end and check print as JSON. State is empty for a machine that is in service.
type Result struct {
	Cluster string `json:"cluster"`
	status.Maintenance
	DryRun    bool           `json:"dryRun,omitempty"`
	Changed   bool           `json:"changed"`
	MayGoDown bool           `json:"mayGoDown"`
	Obstacles []string       `json:"obstacles"`
	Steps     []steps.Result `json:"steps"`
}

// session is one command's connection to the cluster.
type session struct {
	Options
	*steps.Runner
	cluster *config.Cluster
	etcd    *clientv3.Client
	api     *apiclient.Client
	report  func(context.Context) (*status.Report, error)
	pause   time.Duration // between two attempts
	detach  time.Duration // how long Begin waits for volumes
	lapsed  bool          // this End yields to a Begin that comes meanwhile
	result  Result
}

func newSession(o Options, cluster *config.Cluster) *session {
	return &session{
		Options: o, Runner: steps.NewRunner(o.Progress, nil), cluster: cluster, pause: time.Second, detach: 2 * time.Minute,
		result: Result{Cluster: cluster.Name, Maintenance: status.Maintenance{Machine: o.Machine}, DryRun: o.DryRun, Obstacles: []string{}, Steps: []steps.Result{}},
	}
}

// connected calls f with a session on a master.
func connected[T any](ctx context.Context, o Options, f func(context.Context, *session) (*T, error)) (*T, error) {
	cluster, etcd, err := connect.Cluster(o.Layout)
	if err != nil {
		return nil, pki.WithHint(err)
	}
	defer etcd.Close()
	s := newSession(o, cluster)
	s.etcd = etcd
	s.report = func(ctx context.Context) (*status.Report, error) { return api.ClusterReport(ctx, cluster, o.Layout) }
	if s.api, err = connect.API(o.Layout); err != nil {
		return nil, err
	}
	defer s.api.Close()
	if o.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.Timeout)
		defer cancel()
	}
	return f(ctx, s)
}

// command returns a maintenance command for this machine, for hints.
func (s *session) command(verb string) string {
	return "hactl maintenance " + verb + " " + plain.Word(s.Machine) + s.Layout.RootFlag()
}

func (s *session) unreachable(err error) error {
	if _, coded := errors.AsType[*exitcode.Error](err); coded || errors.Is(err, context.Canceled) {
		return err
	}
	return exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status%s", s.Layout.RootFlag())
}

func (s *session) unknownMachine() error {
	return exitcode.Errorf(exitcode.Usage, "cluster %s has no master or node %q", s.cluster.Name, s.Machine).
		WithHint("hactl maintenance ls --all%s", s.Layout.RootFlag())
}

func (s *session) run(ctx context.Context, all ...steps.Step) error {
	done, err := s.Run(ctx, all...)
	s.result.Steps = append(s.result.Steps, done...)
	return err
}

// plan adds a step of a dry run.
func (s *session) plan(step, note string) {
	s.result.Steps = append(s.result.Steps, steps.Result{Name: step, Note: note})
	s.Say("%s: would %s", step, note)
}

// until calls f until there is nothing left to wait for. An error without an exit code is a reason to wait, too:
// servers come and go during maintenance.
func (s *session) until(ctx context.Context, hint string, f func(context.Context) (waits string, err error)) error {
	return steps.Wait{
		Every: s.pause, Passing: steps.Uncoded, Unanswered: errors.New("the cluster does not respond"),
		Say: func(why string) { s.SayWaiting(plain.Text(why)) },
		Ended: func(ctx context.Context, reason error) error {
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return exitcode.Errorf(exitcode.TimedOut, "still waiting: %s", plain.Text(reason.Error())).WithHint("%s", hint)
			}
			return exitcode.Errorf(exitcode.Failed, "%w", context.Cause(ctx)).WithHint("%s", hint)
		},
	}.Until(ctx, f)
}

// errChanged makes until try again.
var errChanged = errors.New("another command has just changed the records")

// put writes a record of the roster, or a new one.
func (s *session) put(ctx context.Context, all downtime.Roster, r downtime.Record) error {
	written, err := all.Put(ctx, s.etcd, r)
	if err != nil || !written {
		return cmp.Or(err, errChanged)
	}
	s.result.Maintenance, s.result.Changed = r.Maintenance, true
	return nil
}
