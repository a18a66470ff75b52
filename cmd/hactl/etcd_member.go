package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

func etcdMemberCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "member",
		Usage: "list and change the members",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "show the state of every member, with or without a quorum",
				Flags:  etcdAdminFlags(jsonFlag("table")),
				Action: etcdAction(e, 0, etcdMemberList),
			},
			{
				Name: "add", Usage: "add a new member to the cluster, as a learner", ArgsUsage: "MASTER",
				Description: "MASTER is one of the configuration's masters. Then, on its machine, run\n" +
					"hactl etcd member replace MASTER.",
				Flags:  etcdAdminFlags(dryRunFlag()),
				Action: etcdAction(e, 1, etcdMemberAdd),
			},
			{
				Name: "promote", Usage: "make a learner a voter once it has caught up", ArgsUsage: "NAME|ID",
				Flags:  etcdAdminFlags(dryRunFlag()),
				Action: etcdAction(e, 1, etcdMemberPromote),
			},
			{
				Name: "remove", Aliases: []string{"rm"}, Usage: "remove a member from the cluster permanently", ArgsUsage: "NAME|ID",
				Description: "Refused (exit code 3) if the members that are left would have no quorum.",
				Flags:       etcdAdminFlags(dryRunFlag(), yesFlag()),
				Action:      etcdAction(e, 1, etcdMemberRemove),
			},
			{
				Name: "replace", Usage: "make this machine a new member, if its data is lost or damaged", ArgsUsage: "MASTER",
				Description: "Run it on the machine itself, with its member stopped. It moves the old data aside, removes the old member\n" +
					"and adds a new one; the machine joins as that when its member is started. If the command is interrupted,\n" +
					"run it again to continue. Refused (exit code 3) unless the other members have the same data.",
				Flags:  etcdAdminFlags(dryRunFlag(), yesFlag()),
				Action: etcdAction(e, 1, etcdMemberReplace),
			},
		},
	}
}

// etcdMembersJSON is the shape of member list -o json (docs/reference/json.md).
type etcdMembersJSON struct {
	Quorum  bool                     `json:"quorum"`           // enough voters answer and follow one leader
	Leader  string                   `json:"leader,omitempty"` // its name
	Members []etcdadmin.MemberStatus `json:"members"`
}

func etcdMemberList(ctx context.Context, t etcdTool) error {
	ms, unreachable := t.Members(ctx)
	slices.SortStableFunc(ms, func(a, b etcdadmin.MemberStatus) int { return strings.Compare(a.Name, b.Name) })
	out := etcdMembersJSON{Members: ms, Quorum: etcdadmin.Quorum(ms)}
	for _, m := range ms {
		if m.Role == etcdadmin.Leader {
			out.Leader = m.Name
		}
	}
	if t.json {
		return cmp.Or(writeEscapedJSON(t.env.stdout, out), unreachable)
	}
	if err := printMembers(t.env.stdout, ms); err != nil {
		return err
	}
	if !out.Quorum && unreachable == nil {
		well, voters := etcdadmin.Voters(ms)
		t.say("no quorum: %d of %d voters respond and see a leader", well, voters)
	}
	return unreachable
}

func printMembers(w io.Writer, ms []etcdadmin.MemberStatus) error {
	rows := plain.Rows{{"NAME", "ID", "ROLE", "TERM", "INDEX", "DB", "IN USE", "VERSION", "ENDPOINT", "PROBLEM"}}
	for _, m := range ms {
		rows.Add(unlessZero(m.Name), unlessZero(m.IDText), unlessZero(string(m.Role)), unlessZero(m.Term), unlessZero(m.Index),
			etcdSize(m.DBSize), etcdSize(m.DBInUse),
			unlessZero(m.Version), unlessZero(m.Endpoint), unlessZero(memberProblem(m)))
	}
	return plain.Table(w, rows)
}

func memberProblem(m etcdadmin.MemberStatus) string {
	var ps []string
	if m.Unlisted {
		ps = append(ps, "is not a member of the cluster")
	}
	if m.Error != "" {
		ps = append(ps, m.Error)
	}
	if m.Reachable && m.LeaderID == "" {
		ps = append(ps, "sees no leader")
	}
	if len(m.Alarms) > 0 {
		ps = append(ps, "alarm "+strings.Join(m.Alarms, ", "))
	}
	for _, a := range m.ClusterAlarms {
		ps = append(ps, "alarm "+a.Kind+" of "+a.Cause())
	}
	return strings.Join(ps, "; ")
}

// unlessZero returns v for a table's cell, or "-" if it is unknown.
func unlessZero[T comparable](v T) any {
	var zero T
	if v == zero {
		return "-"
	}
	return v
}

func etcdSize(n int64) string {
	if n == 0 {
		return "-"
	}
	return etcdBytes(n)
}

func etcdMemberAdd(ctx context.Context, t etcdTool) error {
	name := t.arg
	m, err := etcdMasterNamed(t.cluster, name)
	if err != nil {
		return err
	}
	s, err := t.PlanAdd(ctx, etcddata.Peer{Name: m.Name, URL: m.EtcdPeerURL()})
	if err != nil {
		return err
	}
	if on, err := t.proceed("", s); !on || err != nil {
		return err
	}
	added, err := t.Do(ctx, s)
	if err != nil {
		return err
	}
	t.say("%s is a learner now (%s). Next, on its machine: hactl etcd member replace %s, then start its member", name, added.IDText, name)
	return nil
}

func etcdMasterNamed(cluster *config.Cluster, name string) (config.Master, error) {
	m, ok := cluster.MasterByName(name)
	if !ok {
		return m, exitcode.Errorf(exitcode.Usage, "the configuration has no master %q", name).
			WithHint("one of %s; a new one is added to the configuration first", etcdMasterNames(cluster))
	}
	return m, nil
}

func etcdMemberPromote(ctx context.Context, t etcdTool) error {
	s, err := t.PlanPromote(ctx, t.arg)
	if err != nil {
		return err
	}
	if on, err := t.proceed("", s); !on || err != nil {
		return err
	}
	t.say("waiting until %s has caught up …", t.arg)
	m, err := t.Do(ctx, s)
	if err != nil {
		return err
	}
	t.say("%s votes", m.Name)
	return nil
}

func etcdMemberRemove(ctx context.Context, t etcdTool) error {
	s, err := t.PlanRemove(ctx, t.arg)
	if err != nil {
		return err
	}
	if on, err := t.proceed(fmt.Sprintf("Remove member %s (%s) at %s?", s.Peer.Name, s.ID, s.Peer.URL), s); !on || err != nil {
		return err
	}
	if _, err := t.Do(ctx, s); err != nil {
		return err
	}
	t.say("%s is no longer a member", s.Peer.Name)
	return nil
}

func etcdMemberReplace(ctx context.Context, t etcdTool) error {
	name := t.arg
	if _, err := etcdMasterNamed(t.cluster, name); err != nil {
		return err
	}
	cfg, err := etcdconf.FromConfig(t.cluster, t.layout, name)
	if err != nil {
		return err
	}
	plan, err := t.PlanReplace(ctx, cfg)
	if err != nil {
		return err
	}
	if plan.Aside != "" {
		t.say("move %s to %s", cfg.DataDir, plan.Aside)
	}
	if on, err := t.proceed(fmt.Sprintf("Make this machine a new member %s?", name), plan.Steps...); !on || err != nil {
		return err
	}
	if _, err := t.Replace(ctx, cfg); err != nil {
		return err
	}
	start, l := "systemctl start hactl-etcd", t.layout
	if dev, dir := devMaster(l, t.env); dev != "" {
		start = "hactl dev start " + name + dir
	}
	t.say("%s will join as a learner. Next: start its member (%s), then hactl etcd member promote %s%s", name, start, name, l.RootFlag())
	return nil
}
