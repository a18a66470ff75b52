package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/upkeep"
)

func etcdUsageCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "usage",
		Usage: "show what is in the database: keys and bytes of each kind of object",
		Description: "Asks one follower, and reads little: sizes are estimated from a sample of each kind.\n" +
			"Space in use beyond their sum is history, which the next compaction drops (within 10 minutes).",
		Flags:  etcdAdminFlags(jsonFlag("table")),
		Action: etcdAction(e, 0, etcdUsage),
	}
}

// etcdUsageJSON is the shape of usage -o json (docs/reference/json.md).
type etcdUsageJSON struct {
	Member string            `json:"member"`
	InUse  int64             `json:"inUseBytes"` // history included
	Quota  int64             `json:"quotaBytes"`
	Kinds  []etcdadmin.Usage `json:"kinds"` // largest first
}

func etcdUsage(ctx context.Context, t etcdTool) error {
	m, _, err := t.SnapshotSource(ctx)
	if err != nil {
		return err
	}
	kinds, err := t.Usage(ctx, m)
	if err != nil {
		return err
	}
	if t.json {
		return writeEscapedJSON(t.env.stdout, etcdUsageJSON{m.Name, m.DBInUse, m.DBQuota, kinds})
	}
	rows := plain.Rows{{"KIND", "KEYS", "SIZE"}}
	sum := int64(0)
	for _, u := range kinds {
		rows.Add(u.Kind, u.Keys, etcdBytes(u.Bytes))
		sum += u.Bytes
	}
	if err := plain.Table(t.env.stdout, rows); err != nil {
		return err
	}
	t.say("%s in total; on %s %s of %s are in use, which includes history and the database's overhead",
		etcdBytes(sum), m.Name, etcdBytes(m.DBInUse), etcdBytes(m.DBQuota))
	if m.DBQuota > 0 && m.DBInUse*100 >= m.DBQuota*upkeep.MaxDataShare {
		t.say("it is nearly full: delete what you do not need, or raise etcd.quota in every master's cluster.yaml and run hactl bootstrap on each; " +
			"the agents then clear the alarm")
	}
	return nil
}
