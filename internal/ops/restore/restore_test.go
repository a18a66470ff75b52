package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
)

func TestMain(m *testing.M) {
	parallel.AtLeast(5)
	membertest.Main(m, etcdcluster.New)
}

type machine struct{ *hosttest.Machine }

func newMachines(t *testing.T, n int) (all []*machine) {
	for _, m := range hosttest.NewMachines(t, n) {
		all = append(all, &machine{m})
	}
	return all
}

// sourceOf is a backup called id.
func sourceOf(id string, database []byte, secrets rendezvous.Secrets) *Source {
	return &Source{
		ID: id, Secrets: secrets, from: From{Backup: id, SkipTest: true}, progress: io.Discard,
		snapshot: func(w io.Writer) error { _, err := w.Write(database); return err },
		database: func(r io.Reader) io.Reader { return r },
	}
}

// restore runs the command until it writes this journal entry.
func (m *machine) restore(ctx context.Context, src *Source, until string) error {
	return hosttest.Interrupt(until, func(hook func(step, state string)) error {
		_, err := Run(ctx, Options{Machine: m.Config(hook), Source: src, generations: m.Others})
		return err
	})
}

// bootstrap runs hactl bootstrap until everything has started.
func (m *machine) bootstrap() error {
	return hosttest.Interrupt(started, func(hook func(step, state string)) error {
		_, err := bootstrap.Run(m.T.Context(), m.Config(hook))
		return err
	})
}

// repeated reports whether the last restore found that an earlier one had been completed.
func (m *machine) repeated() bool {
	return must.Get(journal.Read(m.Layout))(m.T).Repeated
}

// rotateKey gives the machine a new key for Secrets, and returns it.
func (m *machine) rotateKey() string {
	other := layout.Layout{Root: m.T.TempDir()}
	must.Get(master.EnsureSecrets(other, m.Cluster))(m.T)
	key := string(must.Get(os.ReadFile(kube.EncryptionFile(other)))(m.T))
	must.WriteFile(m.T, kube.EncryptionFile(m.Layout), key)
	return key
}

// cutWhileMoving leaves the data like a restore that was killed after it wrote the intent, and
// before the new data are in their place.
func (m *machine) cutWhileMoving(database []byte) {
	m.T.Helper()
	cfg, err := etcdconf.FromConfig(m.Cluster, m.Layout, m.Name)
	must.Do(m.T, err)
	cfg.NoFsync = true
	must.Get(etcdrestore.Restore(cfg, etcdrestore.Source{Database: bytes.NewReader(database), Cause: etcddata.Restoring, From: "prod-1"}))(m.T)
	staging := m.Layout.EtcdData() + ".restoring"
	err = errors.Join(os.Mkdir(staging, 0o700),
		os.Rename(filepath.Join(m.Layout.EtcdData(), "member"), filepath.Join(staging, "member")),
		os.Remove(filepath.Join(m.Layout.State(), "etcd-generation.json"))) // it comes last
	must.Do(m.T, err)
}

// databaseOf returns a database with one key and an unfinished upgrade, from a cluster of n masters that no longer exists.
func databaseOf(t *testing.T, n int) []byte {
	t.Helper()
	c := etcdtest.Start(t, n, etcdtest.Options{})
	must.Get(c.Client().Put(t.Context(), "kept", "before"))(t)
	must.Get(c.Client().Put(t.Context(), layout.KeyUpgrade, `{"format": 1, "from": "v1.36.3", "to": "v1.37.3"}`))(t)
	from := must.Get(c.Client(c.Leader()).Snapshot(t.Context()))(t)
	defer from.Close()
	return must.Get(io.ReadAll(etcdrestore.StripHash(from)))(t)
}

// started is the journal entry at which all units run.
const started = journal.StepServe + ":" + steps.Begun

func newSecrets(t *testing.T, m *machine) rendezvous.Secrets {
	return must.Get(master.EnsureSecrets(layout.Layout{Root: t.TempDir()}, m.Cluster))(t)
}

// restoreOn runs the command on all machines at the same time. The first cut of them are
// interrupted at every journal entry.
func restoreOn(t *testing.T, id string, database []byte, secrets rendezvous.Secrets, ms []*machine, cut int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	for i, m := range ms {
		wg.Go(func() {
			stops, empty := []string{started}, len(m.Running()) == 0
			if i < cut {
				stops = hosttest.Entries(steps.Names((&run{src: &Source{}}).newOnline().steps())...)
			}
			for _, until := range stops {
				if err := m.restore(ctx, sourceOf(id, database, secrets), until); err != nil {
					t.Errorf("%s, until %s: %v", m.Name, until, err)
					cancel()
					return
				}
				if i == 0 && empty && until == journal.StepIntent+":"+steps.Begun {
					m.cutWhileMoving(database)
				}
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// areRestored expects that the machines form one cluster of voters with the backup's data.
func areRestored(t *testing.T, ms []*machine) {
	t.Helper()
	ids := map[string]bool{}
	for _, m := range ms {
		self, _ := m.Cluster.MasterByName(m.Name)
		client := must.Get(connect.Etcd(m.Layout, self.EtcdClientURL()))(t)
		defer client.Close()
		if got, err := client.Get(t.Context(), "kept"); err != nil || len(got.Kvs) != 1 {
			t.Errorf("%s has %v, %v", m.Name, got, err)
		}
		if got, err := client.Get(t.Context(), layout.KeyUpgrade); err != nil || len(got.Kvs) != 1 || !bytes.Contains(got.Kvs[0].Value, []byte(`"by":"a restore"`)) {
			t.Errorf("an older agent on %s would continue the upgrade: %v, %v", m.Name, got, err)
		}
		members, err := client.MemberList(t.Context())
		if err != nil || len(members.Members) != len(ms) || slices.ContainsFunc(members.Members, (*etcdserverpb.Member).GetIsLearner) {
			t.Errorf("%s knows the members %v, %v", m.Name, members, err)
		}
		g, err := etcddata.ReadGeneration(m.Layout.State())
		if err != nil || g.From != "prod-1" {
			t.Errorf("%s is in %v, %v", m.Name, g, err)
		}
		ids[g.ClusterID] = true
		if p, err := readProgress(m.Layout, "prod-1", false); !p.restored || err != nil {
			t.Errorf("%s would be restored once more: %v", m.Name, err)
		}
		if p, err := readProgress(m.Layout, "prod-2", false); p.restored || err != nil {
			t.Errorf("%s takes another backup for the one it has: %v", m.Name, err)
		}
	}
	if len(ids) != 1 {
		t.Errorf("they are of several clusters: %v", ids)
	}
}

// The same command runs on three machines. The one that restores the data, and one that joins it, are
// interrupted at every journal entry. In the end all three form one cluster with the backup's data.
func TestThreeMachinesRestoreWhereverTwoAreInterrupted(t *testing.T) {
	t.Parallel()
	database := databaseOf(t, 1)
	for name, oldData := range map[string]int{"empty": 0, "running": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ms := newMachines(t, 3)
			secrets := newSecrets(t, ms[0])
			if oldData > 0 {
				restoreOn(t, "prod-0", database, secrets, ms, 0)
			}
			restoreOn(t, "prod-1", database, secrets, ms, 2)
			areRestored(t, ms)

			// The same command changes nothing more. On m3 it continues, because no run has got to the end there.
			for _, m := range ms[1:] {
				err := m.restore(t.Context(), sourceOf("prod-1", database, secrets), "")
				if aside := etcdrestore.ListAside(m.Layout.EtcdData()); err != nil || len(aside) != oldData || m.repeated() != (m == ms[1]) {
					t.Errorf("once more on %s: %v, %v", m.Name, aside, err)
				}
			}
			if left, err := filepath.Glob(ms[0].Layout.EtcdData() + ".*"); err != nil || strings.Contains(strings.Join(left, " "), "restoring") {
				t.Errorf("left behind: %v, %v", left, err)
			}
		})
	}
}

// A backup of three masters makes a cluster of one or of five.
func TestRestoreOnAnotherNumberOfMachines(t *testing.T) {
	t.Parallel()
	database := databaseOf(t, 3)
	for _, n := range []int{1, 5} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			ms := newMachines(t, n)
			restoreOn(t, "prod-1", database, newSecrets(t, ms[0]), ms, 0)
			areRestored(t, ms)
		})
	}
}

// A joining machine keeps its old data until there is a cluster to join, so that its user can
// cancel until then.
func TestTheOldDataStayUntilTheRestoredClusterAnswers(t *testing.T) {
	m := newMachines(t, 1)[0]
	must.Get(master.EnsureSecrets(m.Layout, m.Cluster))(t)
	host := must.Get(master.New(m.Cluster, m.Name, m.Layout, master.Binaries{}))(t)
	must.Get(host.EnsureCertificates(false))(t)
	data := filepath.Join(m.Layout.EtcdData(), "member")
	must.Do(t, os.MkdirAll(data, 0o700))
	ctx, progress := hosttest.CancelAt(t.Context(), "waiting")
	cfg := m.Config(nil)
	cfg.Progress = progress
	o := (&run{session: newSession(Options{Machine: cfg}), src: &Source{}, cluster: m.Cluster, self: m.Cluster.Masters[0]}).newOnline()
	must.Do(t, o.master.Identify())
	if _, err := o.join(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(data); err != nil {
		t.Errorf("the old data: %v", err)
	}
}

// An interrupted restore continues with the cluster that it began with. A completed one does
// nothing, unless --again is given.
func TestWhichRestoreContinues(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, l.MkdirAll())
	member := func(clusterID, from string) {
		t.Helper()
		in := etcddata.NewIntent("prod", "m1", []etcddata.Peer{{Name: "m1", URL: "https://127.0.0.1:2380"}})
		in.State, in.MemberID, in.ClusterID = etcddata.Pending, "1", clusterID
		must.Do(t, errors.Join(os.RemoveAll(l.State()), os.MkdirAll(l.State(), 0o700), etcddata.WriteIntent(l.State(), l.EtcdData(), in)))
		must.Do(t, (etcddata.Generation{Number: 2, ClusterID: clusterID, Cause: etcddata.Restoring, From: from}).Save(l.State()))
	}
	cut := func(r journal.RestoreRecord) journal.Record {
		return journal.Record{Command: journal.CommandRestore, Restore: &r, Steps: []journal.StepRecord{{Name: stepQuiet, State: steps.Begun}}}
	}
	for _, c := range []struct {
		what, id, from string // where this machine's data come from
		last           journal.Record
		again          bool
		replaces       string
		there          bool
	}{
		{"a running cluster", "a", "", journal.Record{}, false, "a", false},
		{"restored from it", "b", "b1", journal.Record{}, false, "", true},
		{"restored from it, and again", "b", "b1", journal.Record{}, true, "b", false},
		{"restored from another", "b", "b2", journal.Record{}, false, "b", false},
		{"cut before it restored", "a", "", cut(journal.RestoreRecord{Backup: "b1", Replaces: "a"}), false, "a", false},
		{"cut after it restored", "b", "b1", cut(journal.RestoreRecord{Backup: "b1", Replaces: "a"}), false, "a", true},
		{"again, and cut before it restored", "b", "b1", cut(journal.RestoreRecord{Backup: "b1", Replaces: "b"}), false, "b", false},
		{"cut with another backup", "b", "b1", cut(journal.RestoreRecord{Backup: "b2", Replaces: "b"}), false, "", true},
	} {
		member(c.id, c.from)
		c.last.Version = 1
		must.Do(t, jsonfile.Compact.Write(journal.File(l), c.last))
		if p, err := readProgress(l, "b1", c.again); err != nil || p.Backup != "b1" || p.Replaces != c.replaces || p.restored != c.there {
			t.Errorf("%s: %+v, %v; want that it replaces %q, and restored: %v", c.what, p, err, c.replaces, c.there)
		}
	}
}

// An old member at an address outside the configuration does not take part in the rendezvous.
func TestAnOldMemberElsewhereStopsTheRestore(t *testing.T) {
	old, named := etcdtest.Address(t), etcdtest.Address(t)
	r := &run{src: &Source{}, cluster: &config.Cluster{Masters: []config.Master{{Name: "m3", Address: named}}}}
	r.src.Manifest.Members = []backup.Member{{Name: "m2", PeerURLs: []string{"https://" + old + ":2380"}}, {Name: "m3", PeerURLs: []string{"https://" + named + ":2380"}}}
	for _, address := range []string{named, old} {
		l, err := net.Listen("tcp", address+":2379")
		must.Do(t, err)
		defer l.Close()
		err = r.refuseOldMembers(t.Context())
		if refused := exitcode.Of(err) == exitcode.Refused; refused != (address == old) {
			t.Errorf("somebody answers at %s: %v", address, err)
		}
	}
}

// A late machine may use a backup that the restored cluster has made. But a master that restores
// an old backup of its own cluster has no cluster to join.
func TestWhichClusterALateMasterJoins(t *testing.T) {
	restored := etcddata.Generation{ClusterID: "b", Cause: etcddata.Restoring, From: "b1"}
	for _, c := range []struct {
		what                     string
		backup, madeBy, replaces string
		joins                    bool
	}{
		{"the same backup", "b1", "a", "a", true},
		{"a later one, of the restored cluster", "b2", "b", "a", true},
		{"the same, on an empty machine", "b2", "b", "", true},
		{"back in time", "b2", "b", "b", false},
		{"another backup of the first cluster", "b0", "a", "", false},
	} {
		o := &online{run: &run{src: &Source{Manifest: backup.Manifest{EtcdID: c.madeBy}}}}
		o.progress.Backup, o.progress.Replaces = c.backup, c.replaces
		if got := o.isRestored(restored); got != c.joins {
			t.Errorf("%s: joins = %v", c.what, got)
		}
	}
}

func TestADeclinedRestoreLeavesTheJournal(t *testing.T) {
	t.Parallel()
	database, m := databaseOf(t, 1), newMachines(t, 1)[0]
	secrets := newSecrets(t, m)
	decline := func() {
		t.Helper()
		before, src := contentOf(journal.File(m.Layout)), sourceOf("prod-1", database, secrets)
		src.repeats.Jobs = []string{"shop/load"}
		confirm := func(question string) (bool, error) { return !strings.Contains(question, "a second time"), nil }
		result, err := Run(t.Context(), Options{Machine: m.Config(nil), Source: src, generations: m.Others, Confirm: confirm})
		if after := contentOf(journal.File(m.Layout)); result != nil || err != nil || after != before {
			t.Errorf("%v, %v; the journal was %q, and is %q", result, err, before, after)
		}
	}
	decline()
	must.Do(t, m.restore(t.Context(), sourceOf("prod-0", database, secrets), stepBackup+":"+steps.Begun))
	decline()
}
