//go:build lab

package packages

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/bucket"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/postgres"
	"github.com/hactl/hactl/test/testwait"
)

// instances is the number of the example's instances, and so of its volumes.
const instances = 3

// TestADatabaseComesBackWhole loses all machines of docs/postgres.md under a client, and restores them by one command.
// Before that, the client commits through twenty sets of copies, or through as many as HACTL_COPIES says.
func TestADatabaseComesBackWhole(t *testing.T) {
	copies := must.Get(strconv.Atoi(cmp.Or(os.Getenv("HACTL_COPIES"), "20")))(t)
	d, continuous, s := backedUpDatabase(t)
	var instant time.Time // of the latest set
	stopClient := d.commit(t.Context())
	defer stopClient()
	s.try([]step{{"copies cause no failover", d.survives(func(s site) { // after a failover, the restore is still worth a test
		before, began := s.roles(), time.Now()
		for i := range copies {
			instant = d.awaitSet(s, i+1, cmp.Or(instant, began))
		}
		if now := s.roles(); now != before {
			s.t.Errorf("the instances were\n%s\nand are\n%s", before, now)
		}
	})}})
	s.walk(append(d.loseAndRestore(continuous, instant, stopClient),
		step{"a failover loses none, and the other nodes go on copying", func(s site) {
			defer d.commit(s.t.Context())()
			d.survives(func(s site) {
				off, other := d.failOver(s)
				s.copiesGoOnWithout(off, other)
				s.bringBack(off)
			})(s)
		}},
		step{"all instances agree again", site.instancesAgree},
	))
}

// The primary's machine is lost first, and the others after the failover. So the control plane's backup names a primary
// whose copy in the last set is a standby's.
func TestADatabaseComesBackFromBeforeAFailover(t *testing.T) {
	d, continuous, s := backedUpDatabase(t)
	stopClient := d.commit(t.Context())
	defer stopClient()
	d.resumes(s, time.Now())
	instant, primary := d.awaitSet(s, 1, time.Now()), s.must("m1", kubectlWith(postgres.PrimaryNode))
	off, other := d.failOver(s)
	s.copiesGoOnWithout(off, other) // by then the continuous backup has the failover
	s.walk(append(d.loseAndRestore(continuous, instant, stopClient), step{"the set's primary serves", func(s site) {
		if now := s.must("m1", kubectlWith(postgres.PrimaryNode)); now != primary {
			s.t.Errorf("the primary was on %s, and is on %s", primary, now)
		}
	}}))
}

// backedUpDatabase returns the example, with all its backups in a bucket.
func backedUpDatabase(t *testing.T) (*database, *continuousBackup, site) {
	j, s := setOutWith(t, allPackages(t), hosts.Config{Binds: append(resticArchive(t), bucket.Program(t))})
	s.ok(node.CanPausePods(t.Context(), s.Host(1)))
	d, continuous := newDatabase(j, s), &continuousBackup{j, bucket.Serve(t, s.Lab, s.Host(5))}
	if !s.walk([]step{
		{"the README's file", j.readme},
		{"the hosts' keys", site.trust},
		{"a bucket", continuous.configure},
		{"a bucket for volumes", j.backUpVolumes(s)},
		{"a database", d.create},
		{"the recovery key", func(s site) {
			s.must("desk", atDesk("umask 077; hactl backup key >recovery.key"))
			continuous.isRunning(s)
		}},
	}) {
		t.FailNow()
	}
	return d, continuous, s
}

// loseAndRestore returns the steps of the disaster. The last set is of instant, or later.
func (d *database) loseAndRestore(continuous *continuousBackup, instant time.Time, stopClient func()) []step {
	return []step{
		{"all machines are lost", func(s site) {
			s.powerOffAtOnce(d.masters)
			stopClient()
			s.ok(s.Heal(s.t.Context()))
			d.totalLoss(s)
			d.admit(s, d.masters)
		}},
		{"one command restores them", func(s site) {
			out := s.must("desk", atDesk(continuous.restoreToLatest(s)))
			if restored := s.instantOfRestore(out); restored.After(instant) { // it is printed in whole seconds
				instant = restored
			}
			if strings.Count(out, "Cluster db/db has its status of that time") != instances {
				s.t.Errorf("the operator's status has not gone back with the volumes:\n%s", out)
			}
			s.healthy("m1")
			s.says("m1", kubectlWith(postgres.State), postgres.Healthy)
		}},
		{"the rows are a prefix without gaps", func(s site) {
			s.instancesAgree()
			kept, gone, err := d.client.Rewind(s.t.Context(), instant)
			s.ok(err)
			s.t.Logf("measure: %d acknowledged rows are back, and the %d after the copies' instant are not", kept, gone)
		}},
	}
}

// awaitSet waits until the copies of all volumes are one set that is later than since. It logs the set, and returns its instant.
func (d *database) awaitSet(s site, number int, since time.Time) (instant time.Time) {
	var set []volume
	testwait.For(s.t, "a new set of copies", patience, func() (err error) {
		if set, err = s.volumesOf("m1", "db"); err != nil {
			return err
		}
		apart := func(v volume) bool { return v.Set == "" || v.Set != set[0].Set }
		instant = slices.MinFunc(set, func(a, b volume) int { return a.Copied.Compare(b.Copied) }).Copied
		if len(set) != instances || slices.ContainsFunc(set, apart) || !instant.After(since) {
			return fmt.Errorf("the volumes are %+v", set)
		}
		return nil
	})
	var pauses []string
	for _, v := range set {
		pauses = append(pauses, fmt.Sprintf("%.2fs on %s", v.PausedSeconds, v.Node))
	}
	longest, _ := d.client.Pause(since) // only a measure, whether or not commits are steady
	s.t.Logf("measure: set %d, after %.0fs: pods are paused for %s; commits for %.2fs",
		number, instant.Sub(since).Seconds(), strings.Join(pauses, ", "), longest.Seconds())
	if !slices.ContainsFunc(set, func(v volume) bool { return v.PausedSeconds > 0 }) {
		s.t.Error("the database was copied under its client, and not paused")
	}
	return instant
}

// instantOfRestore returns the time of the oldest copy that hactl apply --restore has printed. It must have restored every volume.
func (s site) instantOfRestore(out string) time.Time {
	var times []time.Time
	for _, line := range regexp.MustCompile(`volume db/\S+ is restored on \w+, from its copy of (\S+)`).FindAllStringSubmatch(out, -1) {
		times = append(times, must.Get(time.Parse(time.RFC3339, line[1]))(s.t))
	}
	if len(times) != instances {
		s.t.Fatalf("it has restored %d volumes:\n%s", len(times), out)
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// copiesGoOnWithout waits until the nodes that are on have new copies, and status says that those are no set with the third.
func (s site) copiesGoOnWithout(off, other *hosts.Host) {
	since := time.Now()
	testwait.For(s.t, "new copies on the nodes that are on", patience, func() error {
		all, err := s.volumesOf(other.Name(), "db")
		if slices.ContainsFunc(all, func(v volume) bool { return v.Node != off.Name() && v.Copied.Before(since) }) {
			return fmt.Errorf("the volumes are %+v", all)
		}
		return err
	})
	s.says(other.Name(), "hactl status -o json || true", "volume-copies-apart")
	s.must(other.Name(), "hactl status || true; hactl volume ls")
}

// askInstances returns a script that prints each instance's answer to a query, on a line of its own.
func askInstances(query string) string {
	return fmt.Sprintf(`set -e; for pod in $(%[1]s -n db get pods -l cnpg.io/podRole=instance -o name); do
		%[1]s -n db exec $pod -c postgres -- psql -At app -c %[2]q; done`, kubectl, query)
}

// roles returns a text that changes with each failover, and with each restart of an instance.
func (s site) roles() string {
	return s.must("m1", askInstances("select pg_is_in_recovery(), pg_postmaster_start_time()"))
}

// instancesAgree waits until all instances serve the same rows, and the standbys follow the primary. No client may be running.
func (s site) instancesAgree() {
	const query = `select count(*), md5(string_agg(number::text, ',' order by number)),
		not pg_is_in_recovery() or exists (select from pg_stat_wal_receiver where status = 'streaming') from commits`
	var out string
	testwait.For(s.t, "the instances to agree", patience, func() (err error) {
		if out, err = s.sh("m1", askInstances(strings.Join(strings.Fields(query), " "))); err != nil {
			return err
		}
		if answers := strings.Fields(out); len(answers) != instances || len(slices.Compact(answers)) != 1 {
			return fmt.Errorf("they say\n%s", out)
		}
		return nil
	})
	s.t.Logf("the instances' rows, their checksum, and whether they are the primary or follow it:\n%s", out)
}
