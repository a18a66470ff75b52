package etcdcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestThreeMembers(t *testing.T) {
	t.Parallel()
	ms := membertest.MakeCalm(membertest.NewMasters(t, 3))
	for _, m := range ms {
		m.Cfg.WatchdogEvery = 50 * time.Millisecond
	}
	began := time.Now()
	membertest.StartAll(ms)
	t.Logf("three members served after %v", time.Since(began).Round(time.Millisecond))
	membertest.MustPut(t, ms[0], "k", "v")
	for _, m := range ms {
		m.WaitSaid("WATCHDOG=1")
		for _, path := range []string{"/livez", "/readyz", "/metrics"} {
			wantOK(t, m.Cfg.MetricsURL+path)
		}
		in, err := etcddata.ReadIntent(m.Cfg.StateDir)
		if err != nil || in.State != etcddata.Used || in.MemberID == "" || in.ClusterID == "" {
			t.Errorf("%s keeps the intent %+v, %v; want it used, with the ids", m.Cfg.Name, in, err)
		}
	}

	// A stopping leader hands its leadership over, ends watches immediately, and notifies the
	// service manager in the right order.
	leader := membertest.LeaderOf(t, ms)
	leader.WaitSaid("STATUS=leader, 3 members")
	watch := leader.Client().Watch(t.Context(), "k")
	if err := leader.Stop(); err != nil {
		t.Fatalf("stop the leader: %v", err)
	}
	said := leader.Said()
	order := []string{"STATUS=starting", "STATUS=waiting for a quorum", "READY=1", "STATUS=leader, 3 members", "STOPPING=1", "STATUS=closing"}
	at := 0
	for _, s := range said {
		if at < len(order) && strings.HasPrefix(s, order[at]) {
			at++
		}
	}
	if at != len(order) {
		t.Errorf("it said %q, want in this order %q", said, order)
	}
	next := membertest.LeaderOf(t, ms)
	membertest.MustPut(t, next, "k", "after the hand-over")
	select {
	case r, ok := <-watch:
		// The client tries another member. It must not believe that it has cancelled the watch
		// itself.
		if !ok || r.Canceled {
			t.Errorf("the watch ended: %v, %v", r.Err(), ok)
		}
	default:
	}

	// It starts again as the same member.
	before := must.Get(etcddata.ReadIntent(leader.Cfg.StateDir))(t)
	membertest.StartEach(leader)
	if after, err := etcddata.ReadIntent(leader.Cfg.StateDir); err != nil || after.MemberID != before.MemberID || !after.Changed.Equal(before.Changed) {
		t.Errorf("after a restart the intent is %+v, %v; want it as before: %+v", after, err, before)
	}
}

func wantOK(t *testing.T, url string) {
	t.Helper()
	testwait.For(t, "200 from "+url, membertest.Patience, func() error {
		_, err := get(t.Context(), url)
		return err
	})
}

func TestWaitsForAQuorumWithoutEnding(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	ms[0].WriteIntent(ms)
	ms[0].Start()
	ms[0].WaitSaid("STATUS=waiting for a quorum")
	ms[0].WaitSaid("EXTEND_TIMEOUT_USEC=30000000")
	if slices.Contains(ms[0].Said(), "READY=1") {
		t.Error("it is ready without a quorum")
	}
	// /livez is about the process, /readyz about the service.
	wantOK(t, ms[0].Cfg.MetricsURL+"/livez")
	resp := must.Get(http.Get(ms[0].Cfg.MetricsURL + "/readyz"))(t)
	defer http.DefaultClient.CloseIdleConnections()
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		t.Error("/readyz is well without a quorum")
	}
	ms[1].WriteIntent(ms)
	ms[1].Start()
	ms[0].WaitSaid("READY=1")
	ms[1].WaitSaid("READY=1")
}

func TestStopsWhileWaiting(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	ms[0].WriteIntent(ms)
	ms[0].Start()
	ms[0].WaitSaid("STATUS=waiting for a quorum")
	membertest.StopEach(ms[0])
}

// A member that has lost its quorum stops without waiting for requests that need one.
func TestStopsWithoutAQuorum(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	last := ms[2]
	last.Cfg.CloseTimeout = 3 * time.Second // etcd lets a request wait for 5 s and more
	membertest.StartAll(ms)
	membertest.StopEach(ms[:2]...)
	cl := last.Client()
	testwait.For(t, "a member without a leader", membertest.Patience, func() error {
		st, err := cl.Status(t.Context(), last.Cfg.ClientURL)
		if err == nil && st.Leader != 0 {
			err = fmt.Errorf("it follows %x", st.Leader)
		}
		return err
	})
	refused := make(chan error, 5)
	waiting, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	for range cap(refused) {
		go func() {
			_, err := cl.Put(waiting, "k", "v")
			refused <- err
		}()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	if _, err := cl.Put(ctx, "k", "v"); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("a write without a quorum: %v, want it to wait", err)
	}
	if err := last.Stop(); err != nil {
		t.Error(err)
	}
	giveUp()
	for range cap(refused) {
		if err := <-refused; err == nil {
			t.Error("a write without a quorum succeeded")
		}
	}
}

// When all masters stop at once, the last one has not yet noticed that its quorum is gone.
func TestStopsBeforeItMissesItsQuorum(t *testing.T) {
	t.Parallel()
	ms := membertest.MakeCalm(membertest.NewMasters(t, 3)) // etcd lets a request wait for 11 s
	membertest.StartAll(ms)
	last := membertest.LeaderOf(t, ms)
	cl := last.Client()
	must.Get(cl.Put(t.Context(), "k", "v"))(t)
	membertest.StopEach(slices.DeleteFunc(slices.Clone(ms), func(m *membertest.Master) bool { return m == last })...)
	go func() { _, _ = cl.Put(t.Context(), "k", "waits") }()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := cl.Put(ctx, "k", "v"); err == nil {
		t.Fatal("a write without a quorum succeeded")
	}
	membertest.StopEach(last)
}

func TestARestartNeverFoundsASecondCluster(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	membertest.StartAll(ms)
	lost := ms[0]
	membertest.StopEach(lost)
	membertest.RemoveAll(t, lost.Cfg.DataDir)
	lost.Start()
	err := lost.Wait()
	membertest.WantErr(t, err, etcddata.ErrDataLost)
	if code := exitcode.Of(err); code != exitcode.Refused {
		t.Errorf("exit code %d, want %d", code, exitcode.Refused)
	}
	if _, err := os.Stat(lost.Cfg.DataDir); err == nil {
		t.Error("the refused start made a data directory")
	}

	// The same if the intent was also lost and written again, because the others still know the
	// member.
	membertest.RemoveAll(t, lost.Cfg.StateDir+"/"+layout.EtcdIntentName)
	lost.WriteIntent(ms)
	lost.Start()
	err = lost.Wait()
	membertest.WantErr(t, err, etcddata.ErrDataLost)
	membertest.MustPut(t, ms[1], "k", "the others go on")
}

// All members start again at the same time, as after a power cut, without waiting for each
// other's comparison. When all stop, the leader loses no time on the others.
func TestAllAtOnce(t *testing.T) {
	t.Parallel()
	ms, _, _ := membertest.TLSMasters(t, 3)
	membertest.StartAll(ms)
	for _, m := range ms {
		m.Cancel()
	}
	for _, m := range ms {
		if err := m.Wait(); err != nil {
			t.Errorf("stop %s: %v", m.Cfg.Name, err)
		}
	}
	began := time.Now()
	for _, m := range ms {
		m.Start()
	}
	for _, m := range ms {
		m.WaitSaid("READY=1")
	}
	t.Logf("three members served again after %v", time.Since(began).Round(time.Millisecond))
}

// A member whose data was changed while it was off does not serve them.
func TestDamagedMemberServesNobody(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	membertest.StartAll(ms)
	for _, m := range ms {
		membertest.MustPut(t, m, "some key", "some value")
	}
	bad := ms[1]
	membertest.StopEach(bad)
	damage(t, bad.Cfg.DataDir, "some value", "same value")
	bad.Start()
	err := bad.Wait()
	membertest.WantErr(t, err, ErrCorrupt)
	if code := exitcode.Of(err); code != exitcode.Refused {
		t.Errorf("exit code %d, want %d", code, exitcode.Refused)
	}
	if slices.Contains(bad.Said(), "READY=1") {
		t.Error("it was ready")
	}
	membertest.MustPut(t, ms[0], "k", "the others go on")
}

// A member does not start with a log that is damaged, or lacks entries that it has
// acknowledged.
func TestDamagedLog(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	// Only the leader to which the member has acknowledged the entries misses them: a later one would
	// send them again. So the member is a follower, and nobody is quick to elect.
	membertest.MakeCalm(ms)
	membertest.StartAll(ms)
	bad := ms[2]
	membertest.StopEach(bad)
	membertest.LeaderOf(t, ms[:2])
	membertest.StartEach(bad)
	membertest.MustPut(t, ms[0], "a", "said before")
	membertest.MustPut(t, ms[0], "b", "said at last")
	if got, err := bad.Client().Get(t.Context(), "b"); err != nil || len(got.Kvs) != 1 { // it has both entries
		t.Fatalf("%v, %v", got, err)
	}
	membertest.StopEach(bad)
	file, last := inLog(t, bad.Cfg.DataDir, "said at last")
	_, before := inLog(t, bad.Cfg.DataDir, "said before")
	whole := must.Get(os.ReadFile(file))(t)
	for _, c := range []struct {
		what, says string
		log        []byte
	}{
		{"cut off", "corrupted, truncated, or lost", whole[:last+3]},
		{"a flipped bit", "crc mismatch", flip(whole, before)},
	} {
		must.Do(t, os.WriteFile(file, c.log, 0o600))
		p := membertest.RunProcess(t, bad) // etcd exits
		if code := p.Wait(); code == 0 || !strings.Contains(p.Log(), c.says) || strings.Contains(p.Log(), "READY=1") {
			t.Errorf("%s: exit code %d; its log:\n%s", c.what, code, p.Log())
		}
		membertest.MustPut(t, ms[0], "k", "the others go on")
	}
}

// inLog returns the file of a member's log that contains the words, and where.
func inLog(t *testing.T, dataDir, words string) (file string, at int) {
	t.Helper()
	files := must.Get(filepath.Glob(filepath.Join(datadir.ToWALDir(dataDir), "*.wal")))(t)
	for _, file := range files {
		text := must.Get(os.ReadFile(file))(t)
		if i := bytes.Index(text, []byte(words)); i >= 0 {
			return file, i
		}
	}
	t.Fatalf("no %q in %q", words, files)
	return "", 0
}

// damage changes a value in a member's database.
func damage(t *testing.T, dataDir, from, to string) {
	t.Helper()
	db, err := bolt.Open(datadir.ToBackendFileName(dataDir), 0o600, &bolt.Options{Timeout: membertest.Patience})
	must.Do(t, err)
	defer db.Close()
	n := 0
	err = db.Update(func(tx *bolt.Tx) error {
		b := tx.Bucket([]byte("key"))
		return b.ForEach(func(k, v []byte) error {
			if !bytes.Contains(v, []byte(from)) {
				return nil
			}
			n++
			return b.Put(k, bytes.ReplaceAll(v, []byte(from), []byte(to)))
		})
	})
	if err != nil || n == 0 {
		t.Fatalf("%d values changed, %v", n, err)
	}
}

func TestAdmission(t *testing.T) {
	m := &Member{}
	for method, before := range map[string]bool{
		"/etcdserverpb.Maintenance/Status": true, "/etcdserverpb.Cluster/MemberList": true, "/grpc.health.v1.Health/Check": true,
		"/etcdserverpb.KV/Range": false, "/etcdserverpb.KV/Put": false, "/etcdserverpb.Watch/Watch": false,
		"/etcdserverpb.Maintenance/Snapshot": false, "/etcdserverpb.Lease/LeaseKeepAlive": false, "/v3lockpb.Lock/Lock": false,
	} {
		m.admitted.Store(false)
		if got := m.admits(method); got != before {
			t.Errorf("%s before the comparison: %v, want %v", method, got, before)
		}
		m.admitted.Store(true)
		if !m.admits(method) {
			t.Errorf("%s is not admitted after it", method)
		}
	}
}

func TestRemovedMemberStaysOut(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	membertest.StartAll(ms)
	leader := membertest.LeaderOf(t, ms)
	gone := ms[slices.IndexFunc(ms, func(m *membertest.Master) bool { return m != leader })]
	in := must.Get(etcddata.ReadIntent(gone.Cfg.StateDir))(t)
	id, _, err := in.IDs()
	must.Do(t, err)
	// etcd accepts no change until its members have been connected for some time.
	cl := leader.Client()
	testwait.For(t, "the removal", membertest.Patience, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, err := cl.MemberRemove(ctx, id)
		return err
	})
	membertest.WantErr(t, gone.Wait(), etcddata.ErrRemoved)
	gone.Start()
	membertest.WantErr(t, gone.Wait(), etcddata.ErrRemoved)
	if after, err := etcddata.ReadIntent(gone.Cfg.StateDir); err != nil || after.State != etcddata.Removed {
		t.Errorf("the intent is %+v, %v; want it removed", after, err)
	}
}

func TestSecondProcessIsRefused(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	twin := &membertest.Master{TB: t, Cfg: m.Cfg}
	twin.Start()
	err := twin.Wait()
	membertest.WantErr(t, err, etcddata.ErrInUse)
	if pid := fmt.Sprint(os.Getpid()); !strings.Contains(err.Error(), "process "+pid+" holds") {
		t.Errorf("the error %q does not name the process %s", err, pid)
	}

	// Another etcd does not know our lock, but has its own.
	twin.Cfg.StateDir = t.TempDir()
	twin.Start()
	membertest.WantErr(t, twin.Wait(), etcddata.ErrInUse)
}

func TestPortTaken(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 2)
	membertest.StartAll(ms[:1])
	ms[1].Cfg.ClientURL = ms[0].Cfg.ClientURL
	ms[1].WriteIntent(ms[1:])
	ms[1].Start()
	err := ms[1].Wait()
	if err == nil || !strings.Contains(err.Error(), "address already in use") || exitcode.Of(err) != exitcode.Failed {
		t.Fatalf("got %v, want that the address is in use", err)
	}
}

func TestLogSaysWhyTheProcessEnded(t *testing.T) {
	t.Parallel()
	m := membertest.NewMaster(t, "m1")
	p := membertest.StartProcess(t, m, nil)
	m.WaitServing()
	// Simulate a full disk: no file may grow any more.
	limit := syscall.Rlimit{Cur: 1 << 10, Max: 1 << 10}
	must.Do(t, membertest.LimitFileSize(p.PID(), limit))
	cl := m.Client()
	ctx, cancel := context.WithTimeout(context.Background(), membertest.Patience)
	defer cancel()
	value := strings.Repeat("x", 1<<20)
	for i := 0; ctx.Err() == nil && !p.Ended(); i++ {
		wctx, done := context.WithTimeout(ctx, 2*time.Second)
		_, _ = cl.Put(wctx, fmt.Sprint("k", i), value)
		done()
	}
	code := p.Wait()
	log := p.Log()
	if code == 0 || code == exitcode.Refused {
		t.Errorf("exit code %d, want a failure", code)
	}
	if !strings.Contains(log, "file too large") {
		t.Errorf("the log does not name the cause; it ends in:\n%s", log[max(0, len(log)-2000):])
	}
}
