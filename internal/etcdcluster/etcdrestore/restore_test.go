package etcdrestore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// saved runs a cluster of three, and returns a snapshot of it and the revision that a watcher
// would remember.
func saved(t *testing.T) (ms []*membertest.Master, file string, revision int64) {
	t.Helper()
	ms = membertest.MakeCalm(membertest.NewMasters(t, 3))
	membertest.StartAll(ms)
	membertest.MustPut(t, ms[0], "kept", "before")
	// The snapshot contains an alarm, with which a restored cluster would refuse all writes.
	etcdtest.Raise(t, ms[0].Client(), etcdserverpb.AlarmType_NOSPACE, 1)
	for _, m := range ms {
		m.WaitServing() // the snapshot is a follower's
	}
	file = filepath.Join(t.TempDir(), "snapshot")
	s := must.Get(adminOf(ms).Save(membertest.Within(t), file, nil))(t)
	must.Get(ms[0].Client().AlarmDisarm(membertest.Within(t), &clientv3.AlarmMember{MemberID: 1, Alarm: etcdserverpb.AlarmType_NOSPACE}))(t)
	membertest.MustPut(t, ms[0], "lost", "after")
	return ms, file, s.Revision
}

// If an older backup is restored after a newer one, the revisions must still grow.
func TestRevisionsOnlyGrow(t *testing.T) {
	at := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	first := raised(110_000, at)
	if second := raised(100_000, at.Add(time.Second)); second <= first+900_000 {
		t.Errorf("%d after %d", second, first)
	}
	if got := raised(first, time.Unix(0, 0)); got != first+RevisionBump {
		t.Errorf("with a clock that is off: %d after %d", got, first)
	}
	if first >= 1<<53 {
		t.Errorf("%d is no exact number in JSON", first)
	}
}

func open(t *testing.T, file string) io.Reader {
	t.Helper()
	f := must.Get(os.Open(file))(t)
	t.Cleanup(func() { f.Close() })
	return StripHash(f)
}

func TestRestore(t *testing.T) {
	t.Parallel()
	ms, file, revision := saved(t)
	m := ms[0]
	if _, err := Restore(m.Cfg, Source{Database: open(t, file), Cause: etcddata.Restoring, From: "prod"}); !errors.Is(err, etcddata.ErrInUse) {
		t.Fatalf("beside the running member: %v, want ErrInUse", err)
	}
	membertest.StopEach(ms...)
	r := must.Get(Restore(m.Cfg, Source{Database: open(t, file), Cause: etcddata.Restoring, From: "prod"}))(t)
	if r.Revision != revision || r.Raised < revision+RevisionBump || r.Aside == "" || r.MemberID == "" || r.ClusterID == "" {
		t.Errorf("got %+v, want revision %d", r, revision)
	}
	membertest.StartEach(m)
	cl := m.Client()
	got, err := cl.Get(membertest.Within(t), layout.KeyGenerations+"\xff", clientv3.WithFromKey())
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "before" {
		t.Errorf("it has %v, %v; want what was there at the snapshot", got, err)
	}
	if got.Header.Revision < r.Raised {
		t.Errorf("revision %d, want at least %d: numbers only grow", got.Header.Revision, r.Raised)
	}
	// A watch from a remembered revision must be told to read again.
	ctx, cancel := context.WithCancel(membertest.Within(t))
	defer cancel()
	for _, from := range []int64{revision + 1, revision + 1000} {
		if w := <-cl.Watch(ctx, "kept", clientv3.WithRev(from)); !errors.Is(w.Err(), rpctypes.ErrCompacted) {
			t.Errorf("a watch from revision %d: %v, %v; want that it is compacted", from, w.Events, w.Err())
		}
	}
	membertest.MustPut(t, m, "new", "write")

	oldMembersComeBack(t, ms, r)

	// A new learner can join it, as it could join any cluster.
	admin := adminOf(ms[:1])
	must.Get(admin.Replace(membertest.Within(t), ms[1].Cfg))(t)
	ms[1].Start()
	ms[1].WaitSaid("STATUS=learner")
	testwait.For(t, "the learner to know its generation", time.Minute, func() error {
		if g, err := etcddata.ReadGeneration(ms[1].Cfg.StateDir); err != nil || g.Number != 2 || g.ClusterID != r.ClusterID || g.From != "prod" {
			return fmt.Errorf("%+v, %w", g, err)
		}
		return nil
	})

	// Then undo the restore.
	membertest.StopEach(ms[:2]...)
	again, err := PutBack(m.Cfg, r.Aside)
	if err != nil || again == "" || again == r.Aside {
		t.Fatalf("put back: %q, %v", again, err)
	}
	m.Start()
	ms[2].Start()
	m.WaitSaid("READY=1")
	if got, err := m.Client().Get(membertest.Within(t), "lost"); err != nil || len(got.Kvs) != 1 {
		t.Errorf("after the data was put back: %v, %v", got, err)
	}
}

// oldMembersComeBack starts the other two members with their old data after the first was
// restored. Together they would be a quorum of the old cluster.
func oldMembersComeBack(t *testing.T, ms []*membertest.Master, r Restored) {
	t.Helper()
	own, err := etcddata.ReadGeneration(ms[0].Cfg.StateDir)
	if err != nil || own.ClusterID != r.ClusterID || own.Cause != etcddata.Restoring || own.On != ms[0].Cfg.Name {
		t.Fatalf("the restored member is in %+v, %v", own, err)
	}
	own.Began = own.Began.Add(-time.Minute) // they still served while the backup was read
	for _, m := range ms[1:] {
		m.Cfg.Generations = func(context.Context) []etcddata.ReportedGeneration {
			return []etcddata.ReportedGeneration{{Generation: own}}
		}
		m.Start()
	}
	for _, m := range ms[1:] {
		if err := m.Wait(); !errors.Is(err, etcdcluster.ErrOvertaken) || exitcode.Of(err) != exitcode.Refused {
			t.Errorf("%s with its old data: %v, want %v", m.Cfg.Name, err, etcdcluster.ErrOvertaken)
		}
	}
	// Without this rule they continue.
	for _, m := range ms[1:] {
		m.Cfg.Generations = nil
		m.Start()
	}
	for _, m := range ms[1:] {
		m.WaitSaid("READY=1")
		membertest.StopEach(m)
	}
}

// Everything that is wrong with a snapshot is noticed before anything is changed.
func TestRestoreRefusesWhatIsNotWhole(t *testing.T) {
	t.Parallel()
	ms, file, _ := saved(t)
	m := ms[0]
	membertest.StopEach(m)
	whole := must.Get(os.ReadFile(file))(t)
	flipped := bytes.Clone(whole)
	flipped[len(flipped)/2] ^= 1
	zeros := make([]byte, 1<<16)
	sum := sha256.Sum256(zeros)
	before := fingerprint(t, m.Cfg.StateDir)
	for name, tt := range map[string]struct {
		from io.Reader
		err  string
	}{
		"nothing":          {strings.NewReader(""), "cannot be used"},
		"cut off":          {bytes.NewReader(whole[:len(whole)/2/pageSize*pageSize]), "cut off"},
		"without its end":  {bytes.NewReader(whole[:len(whole)-16]), "cut off"},
		"a flipped bit":    {bytes.NewReader(flipped), "its hash is"},
		"zeros":            {bytes.NewReader(append(zeros, sum[:]...)), "cannot be used"},
		"some text":        {strings.NewReader(strings.Repeat("this is no database. ", 1000)), "cut off"},
		"a broken reading": {io.MultiReader(bytes.NewReader(whole[:1<<12]), iotest.ErrReader(errors.New("the line is dead"))), "the line is dead"},
	} {
		if _, err := Restore(m.Cfg, Source{Database: StripHash(tt.from)}); err == nil || !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: %v, want %q", name, err, tt.err)
		}
		if after := fingerprint(t, m.Cfg.StateDir); after != before {
			t.Errorf("%s: the machine's files changed from\n%s to\n%s", name, before, after)
		}
	}
	membertest.StartEach(m)
}

// fingerprint lists the files below dir with their times, except the lock.
func fingerprint(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.Walk(dir, func(path string, fi os.FileInfo, err error) error {
		if err == nil && fi.Mode().IsRegular() && fi.Name() != "etcd.lock" {
			b.WriteString(path + " " + fi.ModTime().Format(time.RFC3339Nano) + "\n")
		}
		return err
	})
	must.Do(t, err)
	return b.String()
}

// A database from a data directory has no hash at its end. A file with a hash gives the same
// result however it is read.
func TestStripHash(t *testing.T) {
	data := bytes.Repeat([]byte("0123456789abcdef"), 1<<13)
	sum := sha256.Sum256(data)
	for name, in := range map[string][]byte{"with its hash": append(bytes.Clone(data), sum[:]...), "without": data} {
		for how, r := range map[string]io.Reader{
			"at once": bytes.NewReader(in), "by the byte": iotest.OneByteReader(bytes.NewReader(in)), "with the end": iotest.DataErrReader(bytes.NewReader(in)),
		} {
			if got, err := io.ReadAll(StripHash(r)); err != nil || !bytes.Equal(got, data) {
				t.Errorf("%s, read %s: %d bytes, %v; want %d", name, how, len(got), err, len(data))
			}
		}
		if got, err := io.ReadAll(StripHashUnchecked(bytes.NewReader(in))); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s, unchecked: %d bytes, %v; want %d", name, len(got), err, len(data))
		}
	}
}

// If the source finds at its end that the data is damaged, its error is returned, even if the hash
// is not checked.
func TestStripHashReturnsErrorOfSource(t *testing.T) {
	damaged := fmt.Errorf("damaged: %w", io.EOF)
	for name, strip := range map[string]func(io.Reader) io.Reader{"StripHash": StripHash, "StripHashUnchecked": StripHashUnchecked} {
		r := io.MultiReader(bytes.NewReader(make([]byte, 1<<16+sha256.Size)), iotest.ErrReader(damaged))
		if _, err := io.ReadAll(strip(r)); !errors.Is(err, damaged) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func adminOf(ms []*membertest.Master) *etcdadmin.Admin {
	return etcdadmin.New(etcdadmin.Config{Endpoints: membertest.Endpoints(ms)})
}
