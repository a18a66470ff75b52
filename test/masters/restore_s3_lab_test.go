//go:build lab

package masters

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/test/bucket"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// Backups are in a bucket, and all masters are lost with everything on them. The bucket, its
// credentials and the recovery key bring the cluster back. Then two of its masters are lost, and it
// is recovered from the third, by a command that is killed and continues. The two return with their old data.
// Clients write and read through the API all the time, and the answers they got must fit one order of events.
func TestRestoreFromABucket(t *testing.T) {
	m := upWith(t, hosts.Config{Hosts: 4, Binds: []hosts.Bind{bucket.Program(t)}})
	s3 := bucket.Serve(t, m.Lab, m.Host(4))
	for i, n := range three {
		s3.Equip(t, m.Host(i+1))
		m.write(t, n, "/etc/hactl/cluster.yaml", m.configText(t, three...)+s3.Setting(), 0o644)
	}
	m.bootstrap(t, three)
	m.healthy(t, three...)

	past := m.remember(t, three...)
	past.progress(t, "before the backup")
	key, name := m.must(t, "m1", "backup", "key").stdout, ""
	backup := must.Get(past.Saved(func() error { name = m.saved(t, "m2"); return nil }))(t)
	past.progress(t, "after the backup")
	for _, n := range three {
		m.empty(t, n)
		m.write(t, n, savedKey, key, 0o600)
	}
	began := time.Now()
	must.Do(t, past.Restored(backup, func() (int64, error) { return m.restoreAll(t, s3, name, three...) }))
	t.Logf("measure: restore from a bucket on three empty hosts: %.1fs", time.Since(began).Seconds())
	m.healthy(t, three...)
	past.progress(t, "after the restore")
	m.saved(t, "m3") // with the credentials that were restored

	m.powerOff(t, "m1")
	past.progress(t, "without m1")
	m.powerOff(t, "m2")
	kept := m.holds(t, "m3", "m1,m2")
	m.refused(t, "m3", 3, "may come back", "recover", "--dry-run")
	m.refused(t, "m3", 3, "is not lost", "recover", "--yes", "--lost", "m1,m2,m3")
	began = time.Now()
	must.Do(t, past.Recovered(kept, func() (int64, error) {
		m.killAt(t, "m3", "stop:done", "recover", "--yes", "--lost", "m1,m2")
		var r struct{ Recovered struct{ RaisedTo int64 } }
		err := m.must(t, "m3", "recover", "--yes", "--lost", "m1,m2", "-o", "json").decode(&r)
		return r.Recovered.RaisedTo, err
	}))
	t.Logf("measure: recover with 1 of 3 left: %.1fs", time.Since(began).Seconds())
	past.progress(t, "after the recovery")
	m.powerOn(t, "m1", "m2")
	m.stand(t, three)
	m.shell(t, "m1", "ls -d /var/lib/hactl/etcd.replaced-*")
	past.progress(t, "with all masters back")
	past.judge(t)
}

// saved makes a backup in the configured place, once no other is being made, and returns its name.
func (m *masters) saved(t *testing.T, host string) string {
	t.Helper()
	var o outcome
	testwait.For(t, "the agents' own backup to end", patience, func() error {
		if o = m.run(t.Context(), host, "backup", "save", "-o", "json"); strings.Contains(o.stderr, "another backup is in progress") {
			return errors.New(o.stderr)
		}
		return nil
	})
	var stored struct{ Name string }
	if err := json.Unmarshal([]byte(o.stdout), &stored); err != nil || o.code != 0 {
		t.Fatalf("%v: %v", err, o)
	}
	return stored.Name
}

// restoreAll restores the backup on empty hosts, and returns the revision at which the cluster
// continues. The settings for reaching the server come from the environment.
func (m *masters) restoreAll(t *testing.T, from bucket.Server, name string, names ...string) (raised int64, err error) {
	t.Helper()
	outcomes := make([]outcome, len(names))
	var each sync.WaitGroup
	for i, n := range names {
		h := must.Get(m.Named(n))(t)
		argv := slices.Concat([]string{"env"}, from.Environment(t, h), []string{hactl, "restore", "--yes", "--identity", savedKey, "-o", "json", bucket.Place + "/" + name})
		each.Go(func() { outcomes[i] = m.command(t.Context(), n, argv...) })
	}
	each.Wait()
	for _, o := range outcomes {
		var done struct{ Etcd struct{ RaisedTo int64 } }
		if err := cmp.Or(o.exits(0), o.decode(&done)); err != nil {
			return 0, err
		}
		raised = max(raised, done.Etcd.RaisedTo) // only the first master reports it
	}
	return raised, nil
}

// holds returns the revision of a master's data, once the cluster can be recovered from it without
// the lost masters.
func (m *masters) holds(t *testing.T, host, lost string) (revision int64) {
	t.Helper()
	testwait.For(t, host+" to miss its leader", patience, func() error {
		o := m.run(t.Context(), host, "recover", "--dry-run", "--lost", lost, "-o", "json")
		var found struct {
			Masters []struct {
				Name     string
				Revision int64
			}
		}
		if err := json.Unmarshal([]byte(o.stdout), &found); err != nil || o.code != 0 {
			return fmt.Errorf("%w: %v", err, o)
		}
		for _, x := range found.Masters {
			if x.Name == host {
				revision = x.Revision
			}
		}
		if revision == 0 {
			return fmt.Errorf("its revision is not known: %v", o)
		}
		return nil
	})
	return revision
}
