package main

import (
	"encoding/json"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
	"github.com/hactl/hactl/test/testwait"
)

// etcdTestMaster creates a master's files for a real etcd cluster of three members.
func etcdTestMaster(t *testing.T) (*etcdtest.Cluster, layout.Layout) {
	t.Helper()
	c := etcdtest.Start(t, 3, etcdtest.Options{TLS: true})
	l := rootWith(t, clusterOf(c.Members[0].Address, c.Members[1].Address, c.Members[2].Address))
	from, to := c.TLSFiles(), etcdconf.ClientFiles(l)
	for src, dst := range map[string]string{from.CA: to.CA, from.Cert: to.Cert, from.Key: to.Key} {
		must.WriteFile(t, dst, must.ReadFile(t, src))
	}
	return c, l
}

func TestEtcdCommands(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	c, l := etcdTestMaster(t)
	root := "--root=" + l.Root
	run := func(code int, args ...string) (string, string) {
		t.Helper()
		out, errOut, err := hactl(t, "", append(args, root)...)
		if exitcode.Of(err) != code {
			t.Fatalf("hactl %v: exit code %d, want %d\n%s%s", args, exitcode.Of(err), code, out, errOut)
		}
		return out, errOut
	}
	contains := func(what, text string, want ...string) {
		t.Helper()
		for _, w := range want {
			if !strings.Contains(text, w) {
				t.Errorf("%s lacks %q:\n%s", what, w, text)
			}
		}
	}
	says := func(code int, command string, want ...string) {
		t.Helper()
		_, errOut := run(code, strings.Fields("etcd "+command)...)
		contains(command, errOut, want...)
	}

	leader := c.Leader()
	out, errOut := run(0, "etcd", "member", "list")
	contains("member list", out, "NAME", "m1", "m2", "m3", "leader", "voter", c.Members[2].Endpoint())
	if errOut != "" {
		t.Errorf("member list says %q", errOut)
	}
	out, _ = run(0, "etcd", "member", "ls", "-o", "json")
	var list etcdMembersJSON
	if err := json.Unmarshal([]byte(out), &list); err != nil || !list.Quorum || list.Leader != leader.Name || len(list.Members) != 3 || list.Members[0].IDText == "" {
		t.Errorf("member list -o json: %+v, %v\n%s", list, err, out)
	}

	etcdtest.Raise(t, c.Client(), etcdserverpb.AlarmType_CORRUPT, 0)
	says(0, "alarm disarm --dry-run", "would compare the members", "dry run")
	out, _ = run(0, "etcd", "alarm", "list")
	contains("an alarm that names no member", out, "CORRUPT", "hactl etcd alarm disarm")
	run(0, "etcd", "alarm", "disarm")

	// Refusals suggest a safe change.
	says(exitcode.Refused, "member add m2", "a member with this peer URL exists", "try: ")
	says(0, "member promote m2 --timeout=1m", "m2 votes")            // a voter, as again after an interruption
	says(exitcode.Refused, "member remove m2", "remove m2", "--yes") // without a terminal
	says(exitcode.Usage, "member remove m9 --yes", `no such member: "m9"`, "hactl etcd member list")
	says(exitcode.Usage, "member add m9", "one of m1, m2, m3")
	says(exitcode.Usage, "member remove", "got 0 arguments, want 1")
	says(exitcode.Usage, "member list -o yaml", "want table or json")
	says(exitcode.Refused, "member replace m2 --yes", "it is running and reachable")

	says(0, "member remove m2 --dry-run", "remove m2", "dry run: nothing was changed")
	_, errOut = run(0, "etcd", "defrag", "--dry-run")
	contains("defrag --dry-run", errOut, "m1", "dry run")
	if lines := strings.Split(strings.TrimSpace(errOut), "\n"); !strings.HasPrefix(lines[2], leader.Name) {
		t.Errorf("the leader %s is not last:\n%s", leader.Name, errOut)
	}
	says(0, "defrag", "m1: ", "m2: ", "m3: ", " from ")

	says(0, "move-leader "+leader.Name, leader.Name+" is the leader")
	says(0, "move-leader --dry-run", "would be the leader", "dry run")
	if c.Leader() != leader {
		t.Error("a dry run moved the leader")
	}
	run(0, "etcd", "move-leader")
	if c.Leader() == leader {
		t.Error("move-leader without a name moved nothing")
	}
	run(exitcode.Usage, "etcd", "move-leader", "m1", "m2")

	says(0, "alarm list", "no alarms")
	if out, _ := run(0, "etcd", "alarm", "list", "-o", "json"); strings.TrimSpace(out) != "[]" {
		t.Errorf("alarm list -o json: %q", out)
	}
	run(0, "etcd", "alarm", "disarm")
	run(exitcode.Refused, "etcd", "alarm", "repair")
	says(0, "alarm repair --dry-run", "would compact", "m1 (", "dry run")
	run(0, "etcd", "alarm", "repair", "--yes")

	file := filepath.Join(t.TempDir(), "snapshot")
	says(0, "snapshot save "+file+" --dry-run", "would save a snapshot", "dry run") // the real run would refuse if this made the file
	out, _ = run(0, "etcd", "snapshot", "save", file, "-o", "json")
	var s etcdadmin.Snapshot
	if err := json.Unmarshal([]byte(out), &s); err != nil || s.File != file || s.Revision == 0 {
		t.Errorf("snapshot save: %v\n%s", err, out)
	}
	says(exitcode.Refused, "snapshot save "+file, fs.ErrExist.Error(), "another file name")

	// One member is down: it can be removed, the others cannot. Without a quorum none can.
	down := c.Follower()
	down.Kill()
	out, _ = run(0, "etcd", "member", "list")
	contains("member list with one down", out, "connection refused")
	other := c.Follower()
	says(exitcode.Refused, "member remove "+other.Name+" --yes", "would be healthy; a quorum is 2", "remove the members that are down first")
	says(exitcode.Refused, "defrag", "does not respond")
	says(0, "member remove "+down.Name+" --yes", "is no longer a member")

	other.Kill()
	left := c.Running()[0]
	testwait.For(t, "the last member to see no leader", 2*time.Minute, func() error {
		_, errOut, err := hactl(t, "", "etcd", "member", "remove", left.Name, "--yes", root)
		if exitcode.Of(err) != exitcode.Refused || !strings.Contains(errOut, "voters are healthy") {
			return err
		}
		return nil
	})
	left.Kill()
	says(exitcode.Unreachable, "member list", "no etcd member responds", "hactl status")
}

func TestEtcdRunRefuses(t *testing.T) {
	_, l := etcdTestMaster(t)
	for name, tt := range map[string]struct {
		args []string
		code int
		want string
	}{
		"no name":       {[]string{"--root", l.Root}, exitcode.Usage, "--name is missing"},
		"unknown name":  {[]string{"--root", l.Root, "--name", "m9"}, exitcode.Usage, "one of m1, m2, m3"},
		"an argument":   {[]string{"--root", l.Root, "m1"}, exitcode.Usage, `unexpected argument "m1"`},
		"no config":     {[]string{"--root", t.TempDir(), "--name", "m1"}, exitcode.Usage, "cluster.yaml"},
		"a wrong level": {[]string{"--root", l.Root, "--name", "m1", "--log-level", "loud"}, exitcode.Usage, "loud"},
		"never told":    {[]string{"--root", l.Root, "--name", "m1"}, exitcode.Refused, "hactl bootstrap creates a cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			try(t, "", append([]string{"etcd", "run"}, tt.args...)...).want(name, tt.code, tt.want)
		})
	}
}
