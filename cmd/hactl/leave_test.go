package main

import (
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

// A hint that is typed as shown must not wipe the real machine.
func TestHintsOfLeaveAndResetKeepRoot(t *testing.T) {
	m := newOnlyMaster(t)
	m.run(func(*clientv3.Client) {
		for _, command := range []string{"leave", "reset"} {
			try(t, "", command, "--dry-run", "--root", m.layout.Root).want(command, exitcode.Refused, "hactl reset --root "+m.layout.Root+" --wipe-voter")
		}
	})
}

// If a master cannot leave, it also remains a node.
func TestARefusedLeaveKeepsTheNode(t *testing.T) {
	m := newOnlyMaster(t)
	record := `{"version": 1, "cluster": "prod", "node": "m1", "master": true}`
	must.WriteFile(t, filepath.Join(m.layout.State(), "worker.json"), record)
	m.run(func(*clientv3.Client) {
		for _, command := range []string{"leave", "reset"} {
			_, talk, err := hactl(t, "", command, "--dry-run", "--root", m.layout.Root)
			if exitcode.Of(err) != exitcode.Refused || strings.Contains(talk, "node m1") {
				t.Errorf("%s: %v\n%s", command, err, talk)
			}
		}
	})
}
