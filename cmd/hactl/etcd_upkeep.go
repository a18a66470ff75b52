package main

import (
	"cmp"
	"context"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

func etcdSnapshotCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "snapshot",
		Usage: "save a snapshot of etcd's data",
		Subcommands: []*cli.Command{{
			Name: "save", Usage: "write a snapshot to a new file, and check it", ArgsUsage: "FILE",
			Flags:  etcdAdminFlags(jsonFlag("table"), dryRunFlag()),
			Action: etcdAction(e, 1, etcdSnapshotSave),
		}},
	}
}

func etcdSnapshotSave(ctx context.Context, t etcdTool) error {
	if t.dryRun {
		m, err := t.PlanSave(ctx, t.arg)
		if err != nil {
			return err
		}
		t.say("would save a snapshot of %s (%s) to %s", m.Name, etcdBytes(m.DBSize), t.arg)
		return t.endDryRun()
	}
	last := time.Now()
	s, err := t.Save(ctx, t.arg, func(done, total int64) {
		if time.Since(last) > 2*time.Second {
			last = time.Now()
			t.say("%s of %s", etcdBytes(done), etcdBytes(total))
		}
	})
	if err != nil {
		return err
	}
	if t.json {
		return writeEscapedJSON(t.env.stdout, s)
	}
	rows := plain.Rows{{"FILE", "SIZE", "REVISION", "MEMBER", "VERSION", "SHA256"}}
	rows.Add(s.File, etcdBytes(s.Size), s.Revision, s.Member, s.Version, s.SHA256)
	return plain.Table(t.env.stdout, rows)
}

func etcdDefragCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "defrag",
		Usage: "return free space to the disks, one member at a time: followers first, the leader after it handed over",
		Description: "Refused (exit code 3) while there is an alarm, a learner or a member that does not respond: while a member\n" +
			"is defragmented, another one serves its clients.",
		Flags:  etcdDefragFlags(dryRunFlag()),
		Action: etcdAction(e, 0, etcdDefrag),
	}
}

func etcdDefrag(ctx context.Context, t etcdTool) error {
	order, err := t.PlanDefrag(ctx)
	if err != nil {
		return err
	}
	t.saySizes(order)
	if t.dryRun {
		return t.endDryRun()
	}
	return t.Defrag(ctx, t.sayDefragmented)
}

func (t etcdTool) saySizes(ms []etcdadmin.MemberStatus) {
	for _, m := range ms {
		t.say("%s (%s): %s, of which %s are in use", m.Name, m.Role, etcdBytes(m.DBSize), etcdBytes(m.DBInUse))
	}
}

func (t etcdTool) sayDefragmented(d etcdadmin.Defragmented) {
	t.say("%s: from %s to %s in %v", d.Member, etcdBytes(d.Before), etcdBytes(d.After), d.Took.Round(time.Millisecond))
}

// sayDown names the members that were unavailable during a repair.
func (t etcdTool) sayDown(ctx context.Context) error {
	ms, err := t.Members(ctx)
	for _, m := range ms {
		if !m.Healthy() && !m.Unlisted {
			t.say("%s is down: if its database is still full when it comes back, the alarm returns; then its agent makes room, or run the same command again",
				cmp.Or(m.Name, m.Endpoint))
		}
	}
	return err
}

func etcdMoveLeaderCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "move-leader", Usage: "move leadership to another member", ArgsUsage: "[NAME|ID]",
		Description: "Without an argument: to the follower that lags least.",
		Flags:       etcdAdminFlags(dryRunFlag()),
		Action:      func(c *cli.Context) error { return etcdAction(e, min(c.NArg(), 1), etcdMoveLeader)(c) },
	}
}

func etcdMoveLeader(ctx context.Context, t etcdTool) error {
	if t.dryRun {
		from, to, err := t.PlanMoveLeader(ctx, t.arg)
		if err != nil {
			return err
		}
		t.say("%s would be the leader; now it is %s", to.Name, from.Name)
		return t.endDryRun()
	}
	m, err := t.MoveLeader(ctx, t.arg)
	if err != nil {
		return err
	}
	t.say("%s is the leader", m.Name)
	return nil
}

func etcdAlarmCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "alarm",
		Usage: "list alarms, and clear them once their cause is gone",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list the cluster's alarms", Flags: etcdAdminFlags(jsonFlag("table")),
				Action: etcdAction(e, 0, etcdAlarmList),
			},
			{
				Name: "disarm", Usage: "clear the alarms whose cause is gone", Flags: etcdAdminFlags(dryRunFlag()),
				Description: "With CORRUPT it first compares the members' data, and makes the alarm name those that differ from a majority.\n" +
					"Refused (exit code 3) while a database is nearly full or damaged.",
				Action: etcdAction(e, 0, etcdAlarmDisarm),
			},
			{
				Name: "repair", Usage: "clear NOSPACE: compact all history, defragment every member, disarm", Flags: etcdDefragFlags(dryRunFlag(), yesFlag()),
				Action: etcdAction(e, 0, etcdAlarmRepair),
			},
		},
	}
}

func etcdAlarmList(ctx context.Context, t etcdTool) error {
	ms, err := t.Members(ctx)
	if err != nil {
		return err
	}
	alarms := append([]etcdadmin.Alarm{}, etcdadmin.Alarms(ms)...) // in JSON a list, even if it is empty
	if t.json {
		return writeEscapedJSON(t.env.stdout, alarms)
	}
	if len(alarms) == 0 {
		t.say("no alarms")
		return nil
	}
	rows := plain.Rows{{"MEMBER", "ID", "ALARM", "NEXT"}}
	for _, a := range alarms {
		next := "hactl etcd alarm repair"
		switch {
		case a.Kind != etcdadmin.Corrupt:
		case a.Member == "":
			next = "hactl etcd alarm disarm, which compares the members"
		default:
			next = "hactl etcd alarm disarm, which compares the members; if the alarm stays: hactl etcd member replace " + a.Member + ", on that machine"
		}
		rows.Add(unlessZero(a.Member), a.ID, a.Kind, next)
	}
	return plain.Table(t.env.stdout, rows)
}

func etcdAlarmDisarm(ctx context.Context, t etcdTool) error {
	if t.dryRun {
		alarms, err := t.PlanDisarm(ctx)
		if err != nil {
			return err
		}
		for _, a := range alarms {
			if a.Kind == etcdadmin.Corrupt {
				t.say("would compare the members, and clear %s of %s unless one differs", a.Kind, a.Cause())
			} else {
				t.say("would clear %s of %s", a.Kind, a.Cause())
			}
		}
		return t.endDryRun()
	}
	if err := t.Disarm(ctx); err != nil {
		return err
	}
	t.say("no alarms are left")
	return nil
}

func etcdAlarmRepair(ctx context.Context, t etcdTool) error {
	if t.dryRun {
		order, err := t.PlanRepairSpace(ctx)
		if err != nil {
			return err
		}
		t.say("would compact all history, defragment these members, and clear the alarms:")
		t.saySizes(order)
		return t.endDryRun()
	}
	const question = "Compact all history and defragment every member, one by one? Clients that watch old revisions have to list again."
	if yes, err := t.confirm(question); !yes || err != nil {
		return err
	}
	if err := t.RepairSpace(ctx, t.sayDefragmented); err != nil {
		return err
	}
	t.say("no alarms are left")
	return t.sayDown(ctx)
}
