package etcdadmin

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

const (
	// adminTimeout is how long a member may take to answer with its status. With less, a slow
	// member would count as dead, and a change be refused without a reason.
	adminTimeout = 5 * time.Second
	// changeTimeout limits a call that changes something: enough for an election and etcd's own
	// request timeout.
	changeTimeout = 10 * time.Second
	// retryPause is the pause between two checks while waiting for something.
	retryPause = 500 * time.Millisecond
	// settleTime is how long to wait while etcd answers "unhealthy cluster": it accepts a
	// change only after its members have been connected for 5 s.
	settleTime = 15 * time.Second
)

// Config configures an Admin.
type Config struct {
	Endpoints []string     // client URLs of some members, preferably of all
	TLS       *tls.Config  // nil: plain text
	Logger    *slog.Logger // nil: nothing is logged
	// StateDir is the state directory of this machine's member, if there is one. A snapshot of it
	// needs no network.
	StateDir string
	// Kubernetes says for which keys Usage distinguishes the kinds of their objects.
	Kubernetes etcdconf.KubernetesKeys
	// Late is called for each member that takes longer than ObserveTimeout to answer, possibly for
	// several simultaneously. Default: nobody is told.
	Late func(endpoint string)
	// Waiting is called with the reason when Defrag or RepairSpace begins to wait for other work on a member.
	// Default: nobody is told.
	Waiting func(why string)
}

// Admin changes a running cluster, one step at a time. Before each step, Guard checks the
// members' present state.
type Admin struct{ cfg Config }

// New returns an Admin. It does not connect yet.
func New(cfg Config) *Admin {
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	cfg.Endpoints = slices.Clone(cfg.Endpoints)
	return &Admin{cfg: cfg}
}

// Members returns the status of all members, or ErrUnreachable if none of them answers.
func (a *Admin) Members(ctx context.Context) ([]MemberStatus, error) {
	ms := observe(ctx, a.cfg.Endpoints, a.cfg.TLS, adminTimeout, a.cfg.Late)
	if !slices.ContainsFunc(ms, func(m MemberStatus) bool { return m.Reachable }) {
		var why []string
		for _, m := range ms {
			why = append(why, fmt.Sprintf("%s: %s", m.Endpoint, m.Error))
		}
		if err := ctx.Err(); err != nil {
			return ms, fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
		return ms, fmt.Errorf("%w: %s", ErrUnreachable, strings.Join(why, "; "))
	}
	return ms, nil
}

// Member returns the status of the member whose name, ID or peer URL is ref. It waits for slow members only
// if the others do not know that one.
func (a *Admin) Member(ctx context.Context, ref string) (MemberStatus, error) {
	if m, err := Find(Observe(ctx, a.cfg.Endpoints, a.cfg.TLS), ref); err == nil {
		return m, nil
	}
	ms, err := a.Members(ctx)
	if err != nil {
		return MemberStatus{}, err
	}
	return Find(ms, ref)
}

// leader returns the leader.
func leader(ms []MemberStatus) (MemberStatus, error) {
	if i := slices.IndexFunc(ms, func(m MemberStatus) bool { return m.Role == Leader }); i >= 0 {
		return ms[i], nil
	}
	return MemberStatus{}, errors.New("the cluster has no leader that can be reached")
}

// call connects to a member and calls f. It takes at most changeTimeout.
func (a *Admin) call(ctx context.Context, m MemberStatus, f func(context.Context, *grpc.ClientConn) error) error {
	return a.callFor(ctx, changeTimeout, m, f)
}

func (a *Admin) callFor(ctx context.Context, limit time.Duration, m MemberStatus, f func(context.Context, *grpc.ClientConn) error) error {
	conn, err := wire.Dial(m.Endpoint, a.cfg.TLS)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return f(ctx, conn)
}

// Do takes a step and returns the member afterwards. If the step was already taken, that is no
// error, so an interrupted plan can be repeated. Promote waits until the learner has caught up,
// or ctx ends. If the step would put the cluster at risk, Do returns a *RefusedError.
func (a *Admin) Do(ctx context.Context, s Step) (MemberStatus, error) {
	settle := time.Now().Add(settleTime)
	for {
		ms, err := a.Members(ctx)
		if err == nil {
			if m, done := isApplied(ms, s); done {
				return m, nil
			}
			err = Guard(ms, s)
		}
		if err == nil {
			err = a.applyStep(ctx, ms, s)
		}
		if err == nil {
			continue // check the result
		}
		if !isTransient(err, s, settle) {
			return MemberStatus{}, explainStep(err, s)
		}
		a.cfg.Logger.Debug("a change of the membership waits", "step", s.String(), "err", err)
		if !sleep.For(ctx, retryPause) {
			return MemberStatus{}, fmt.Errorf("%s %s: %w: %w", s.Kind, s.who(), ctx.Err(), err)
		}
	}
}

// isApplied reports whether s was already taken.
func isApplied(ms []MemberStatus, s Step) (MemberStatus, bool) {
	ms = onlyMembers(ms) // one that was removed may still answer
	i := slices.IndexFunc(ms, s.isAbout)
	switch {
	case s.Kind == Remove:
		return MemberStatus{}, i < 0
	case i < 0:
		return MemberStatus{}, false
	case s.Kind == AddLearner:
		return ms[i], ms[i].Role == Learner
	default:
		return ms[i], ms[i].Role != Learner
	}
}

// isTransient reports whether err may disappear by itself.
func isTransient(err error, s Step, settle time.Time) bool {
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return refused.lags
	}
	switch {
	case errors.Is(err, ErrUnreachable):
		return time.Now().Before(settle)
	case sameError(err, rpctypes.ErrGRPCLearnerNotReady), sameError(err, rpctypes.ErrGRPCNotLeader),
		sameError(err, rpctypes.ErrGRPCLeaderChanged), sameError(err, rpctypes.ErrGRPCMemberNotLearner),
		sameError(err, rpctypes.ErrGRPCMemberNotFound):
		return time.Now().Before(settle) || s.Kind == Promote
	case sameError(err, rpctypes.ErrGRPCUnhealthy), status.Code(err) == codes.Unavailable, status.Code(err) == codes.DeadlineExceeded:
		return time.Now().Before(settle)
	}
	return false
}

func sameError(err, known error) bool {
	return status.Convert(err).Message() == status.Convert(known).Message()
}

// explainStep turns a refusal by etcd into a *RefusedError.
func explainStep(err error, s Step) error {
	var refused *RefusedError
	switch {
	case errors.As(err, &refused), errors.Is(err, ErrUnreachable):
		return err
	case sameError(err, rpctypes.ErrGRPCUnhealthy), sameError(err, rpctypes.ErrMemberNotEnoughStarted), sameError(err, rpctypes.ErrGRPCMemberNotEnoughStarted):
		return s.refuse("bring all voters back first: hactl etcd member list", "etcd: %s", wire.OneLine(status.Convert(err).Message()))
	}
	return fmt.Errorf("%s %s: %w", s.Kind, s.who(), plainError(err))
}

func (a *Admin) applyStep(ctx context.Context, ms []MemberStatus, s Step) error {
	lead, err := leader(ms)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	a.cfg.Logger.Info("change of the membership", "step", string(s.Kind), "member", s.who(), "why", s.Why)
	if s.Kind == AddLearner {
		return a.call(ctx, lead, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := etcdserverpb.NewClusterClient(conn).MemberAdd(ctx, &etcdserverpb.MemberAddRequest{PeerURLs: []string{s.Peer.URL}, IsLearner: true})
			return err
		})
	}
	ms = onlyMembers(ms)
	i := slices.IndexFunc(ms, s.isAbout)
	if i < 0 {
		return rpctypes.ErrGRPCMemberNotFound
	}
	id := ms[i].ID
	if s.Kind == Remove && id == lead.ID {
		// A leader cannot tell the others about its own removal.
		if _, err := a.MoveLeader(ctx, ""); err != nil {
			return err
		}
		if ms, err = a.Members(ctx); err != nil {
			return err
		}
		if lead, err = leader(ms); err != nil || lead.ID == id {
			return rpctypes.ErrGRPCLeaderChanged
		}
	}
	return a.call(ctx, lead, func(ctx context.Context, conn *grpc.ClientConn) error {
		c := etcdserverpb.NewClusterClient(conn)
		var err error
		if s.Kind == Promote {
			_, err = c.MemberPromote(ctx, &etcdserverpb.MemberPromoteRequest{ID: id})
		} else {
			_, err = c.MemberRemove(ctx, &etcdserverpb.MemberRemoveRequest{ID: id})
		}
		return err
	})
}

// MoveLeader moves the leadership to the member to (a name or an ID), or to the most advanced
// voter if to is empty. It returns the new leader, or a *RefusedError if that member cannot
// lead.
func (a *Admin) MoveLeader(ctx context.Context, to string) (MemberStatus, error) {
	lead, target, err := a.PlanMoveLeader(ctx, to)
	if err != nil {
		return MemberStatus{}, err
	}
	if target.ID == lead.ID {
		return target, nil
	}
	err = a.call(ctx, lead, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := etcdserverpb.NewMaintenanceClient(conn).MoveLeader(ctx, &etcdserverpb.MoveLeaderRequest{TargetID: target.ID})
		return err
	})
	if err != nil {
		return MemberStatus{}, fmt.Errorf("move the leader from %s to %s: %w", lead.Name, target.Name, plainError(err))
	}
	target.Role = Leader
	return target, nil
}

// successor returns the member to, or the most advanced voter.
func successor(ms []MemberStatus, to string) (MemberStatus, error) {
	const kind, safe = "move-leader", "move it to a voter that responds: hactl etcd member list"
	if to != "" {
		m, err := Find(ms, to)
		switch {
		case err != nil:
			return m, err
		case m.Role == Learner:
			return m, stepOn(kind, m.Name).refuse(safe, "a learner cannot lead")
		case !m.Reachable:
			return m, stepOn(kind, m.Name).refuse(safe, "it does not respond")
		}
		return m, nil
	}
	var best MemberStatus
	for _, m := range ms {
		if furthest := best.ID == 0 || m.Applied > best.Applied; m.Role == Voter && m.Reachable && m.LeaderID != "" && furthest {
			best = m
		}
	}
	if best.ID == 0 {
		return best, stepOn(kind, "").refuse(safe, "no other voter responds")
	}
	return best, nil
}
