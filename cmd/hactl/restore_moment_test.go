package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
	"github.com/hactl/hactl/test/testwait"
)

func TestRestoreToAMoment(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	old, key := newOnlyMaster(t), filepath.Join(t.TempDir(), "key")
	from := "dir://" + old.layout.Under("/var/backups/hactl")
	old.writeDropIn("etcd: {backup: {continuous: true}}\n")
	revisions := map[string]int64{}
	old.run(func(cl *clientv3.Client) {
		text, _ := old.succeeds("backup", "key")
		must.WriteFile(t, key, text)
		old.succeeds("backup", "save", "--name", "m1")
		client := must.Get(backups.Open(backups.Config{Layout: old.layout, Master: "m1"}))(t)
		defer client.Close()
		ctx, stop := context.WithCancel(t.Context())
		var streaming sync.WaitGroup
		defer streaming.Wait()
		defer stop()
		streaming.Go(func() {
			if err := client.Stream(ctx); err != nil {
				t.Error(err)
			}
		})
		for _, value := range []string{"wanted", "too late"} {
			resp := must.Get(cl.Put(ctx, "/x/k", value))(t)
			revisions[value] = resp.Header.Revision
		}
		testwait.For(t, "the changes", 2*time.Minute, func() error {
			_, _, err := hactl(t, "", "backup", "verify", "--root", old.layout.Root, "--to", fmt.Sprint(revisions["too late"]))
			return err
		})
	})
	wanted, empty := fmt.Sprint(revisions["wanted"]), onlyMaster{t, old.cluster, layout.Layout{Root: t.TempDir()}}
	restore := func(args ...string) (string, error) {
		_, talk, err := hactl(t, "", append([]string{"restore", "--identity", key, "--root", empty.layout.Root, "--name", "m1", "--skip-test-restore"}, args...)...)
		return talk + fmt.Sprint(err), err
	}
	for want, args := range map[string][]string{
		"neither a time nor a revision": {"--to", "", from}, "needs the destination": {"--to", "latest", key}, "take no --to": {"--to", "latest", "--undo"},
		"the stored changes end at": {"--to", "99999", from}, "no such backup from before": {"--to", "2d ago", from},
	} {
		if talk, err := restore(append(args, "--yes")...); err == nil || !strings.Contains(talk, want) || exitcode.HintOf(err) == "" {
			t.Errorf("%q: %s", args, talk)
		}
	}
	if talk, err := restore("--to", wanted, from); exitcode.Of(err) != exitcode.Refused || !strings.Contains(talk, " UTC (") || !strings.Contains(talk, "revision "+wanted) {
		t.Errorf("before it asks: %s", talk)
	}

	// "latest" means what it meant for the command that was interrupted, but only if that had changed something.
	for step, want := range map[string]bool{journal.StepMeet: true, journal.StepPreflight: false} {
		must.Do(t, empty.layout.MkdirAll())
		must.Do(t, jsonfile.Compact.Write(journal.File(empty.layout), journal.Record{
			Version: 1, Command: journal.CommandRestore, Began: time.Now(), Steps: []journal.StepRecord{{Name: step, State: steps.Begun}},
			Restore: &journal.RestoreRecord{Asked: from + " --to latest", Moment: wanted},
		}))
		if talk, err := restore("--to", "latest", "--dry-run", from); err != nil || strings.Contains(talk, "revision "+wanted+" ") != want {
			t.Errorf("after %s: %s", step, talk)
		}
	}
	must.Do(t, os.Remove(journal.File(empty.layout)))

	// hactl apply gives the masters an ordinary backup, and remembers its revision in the same way.
	var said bytes.Buffer
	moment := &apply.Moment{To: "0s ago", Memory: filepath.Join(t.TempDir(), "memory"), Progress: &said}
	must.Do(t, jsonfile.Compact.Write(moment.Memory, map[string]any{"from": from, "to": "0s ago", "revision": revisions["wanted"], "began": time.Now()}))
	made, _, err := apply.ReadBackup(t.Context(), from, key, old.layout.ConfigFile(), t.TempDir(), moment)
	if must.Do(t, err); !strings.HasSuffix(made.ID, "-r"+wanted) || !strings.Contains(said.String(), " UTC (") {
		t.Errorf("it has made %s, and said %q", made.ID, &said)
	}
	for _, args := range [][]string{{"--to", wanted, from}, {made.Path}} {
		if talk, err := restore(append(args, "--yes")...); err != nil {
			t.Fatal(talk)
		}
		empty.run(func(cl *clientv3.Client) {
			if got, err := cl.Get(t.Context(), "/x/k"); err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "wanted" || got.Kvs[0].ModRevision != revisions["wanted"] {
				t.Errorf("%q has restored %v, %v", args, got, err)
			}
		})
	}
}
