package etcdadmin

import (
	"context"
	"fmt"
	"io/fs"
	"os"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// The methods here change nothing. Each returns what its counterpart would do, or its refusal, for
// a dry run or a question to the operator.

// PlanAdd returns the step for Do that adds p as a learner.
func (a *Admin) PlanAdd(ctx context.Context, p etcddata.Peer) (Step, error) {
	s := Step{Kind: AddLearner, Peer: p, Why: "it becomes a new member"}
	ms, err := a.Members(ctx)
	if err != nil {
		return s, err
	}
	return s, Guard(ms, s)
}

// PlanPromote returns the step for Do that promotes the member ref (see Find). It does not ask
// Guard, because Do waits until the learner has caught up.
func (a *Admin) PlanPromote(ctx context.Context, ref string) (Step, error) {
	s, _, err := a.stepFor(ctx, Promote, ref, "it votes from now on")
	return s, err
}

// PlanRemove returns the step for Do that removes the member ref (see Find).
func (a *Admin) PlanRemove(ctx context.Context, ref string) (Step, error) {
	s, ms, err := a.stepFor(ctx, Remove, ref, "it leaves the cluster permanently: its data cannot rejoin")
	if err != nil {
		return s, err
	}
	return s, Guard(ms, s)
}

func (a *Admin) stepFor(ctx context.Context, kind StepKind, ref, why string) (Step, []MemberStatus, error) {
	ms, err := a.Members(ctx)
	if err != nil {
		return Step{}, nil, err
	}
	m, err := Find(ms, ref)
	if err != nil {
		return Step{}, nil, err
	}
	return Step{Kind: kind, Peer: m.peer(), ID: m.IDText, Why: why}, ms, nil
}

// PlanMoveLeader returns the present leader, and the one after MoveLeader.
func (a *Admin) PlanMoveLeader(ctx context.Context, to string) (lead, target MemberStatus, err error) {
	ms, err := a.Members(ctx)
	if err != nil {
		return lead, target, err
	}
	if lead, err = leader(ms); err != nil {
		return lead, target, fmt.Errorf("move the leader: %w", err)
	}
	target, err = successor(ms, to)
	return lead, target, err
}

// PlanDefrag returns the members in the order in which Defrag takes them.
func (a *Admin) PlanDefrag(ctx context.Context) ([]MemberStatus, error) {
	ms, err := a.Members(ctx)
	if err != nil {
		return nil, err
	}
	return DefragOrder(ms)
}

// PlanDisarm returns the alarms that Disarm would end. If CORRUPT is among them, that depends on a
// comparison of the members, which it does not make.
func (a *Admin) PlanDisarm(ctx context.Context) ([]Alarm, error) {
	ms, err := a.Members(ctx)
	if err == nil && !HasAlarm(ms, Corrupt) {
		err = mayDisarm(ms)
	}
	return Alarms(ms), err
}

// PlanRepairSpace returns the members that RepairSpace would defragment, in that order. It does not
// compare the members, as RepairSpace does first if there is the alarm CORRUPT.
func (a *Admin) PlanRepairSpace(ctx context.Context) ([]MemberStatus, error) {
	ms, err := a.Members(ctx)
	if err != nil {
		return nil, err
	}
	ms, err = repairable(WithoutUnlisted(ms))
	return byGain(ms), err
}

// PlanSave returns the member whose snapshot Save would write to file.
func (a *Admin) PlanSave(ctx context.Context, file string) (MemberStatus, error) {
	if _, err := os.Lstat(file); err == nil {
		return MemberStatus{}, fmt.Errorf("save a snapshot: %s: %w", file, fs.ErrExist)
	}
	m, _, err := a.SnapshotSource(ctx)
	return m, err
}
