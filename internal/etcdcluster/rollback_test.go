package etcdcluster

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/mesh/clusterid"
)

// logAt is the history of a member whose log ends, all committed, at index.
func logAt(id string, index uint64, state string) peerHistory {
	e := Entry{Term: 2, Index: index, Sum: 1}
	has := func(word string) bool { return strings.Contains(state, word) }
	return peerHistory{History{Master: id, MemberID: id, Last: e, Acknowledged: e, Runs: has("runs") || has("led"), Led: has("led"), Diverged: has("out")}, has("conflicts")}
}

var courses = map[string]struct {
	voters string // it is a, at index 10
	forgot bool
	peers  []peerHistory
	want   course
}{
	"nobody answers":                     {"abc", false, nil, goOn},
	"it was only off":                    {"abc", false, []peerHistory{logAt("b", 20, "runs"), logAt("c", 20, "runs")}, goOn},
	"it is the newest":                   {"abc", false, []peerHistory{logAt("b", 5, "runs"), logAt("c", 5, "")}, goOn},
	"the first of two old ones":          {"abc", false, []peerHistory{logAt("b", 10, ""), logAt("c", 20, "")}, goOn},
	"the second of them":                 {"abc", false, []peerHistory{logAt("b", 12, "runs"), logAt("c", 20, "")}, holdBack},
	"once the newest leads":              {"abc", false, []peerHistory{logAt("b", 12, "runs"), logAt("c", 20, "led")}, goOn},
	"two old ones of five":               {"abcde", false, []peerHistory{logAt("b", 10, "runs"), logAt("c", 20, "")}, goOn},
	"three of five":                      {"abcde", false, []peerHistory{logAt("b", 10, "runs"), logAt("d", 10, "runs"), logAt("c", 20, "")}, holdBack},
	"a learner is behind, too":           {"abc", false, []peerHistory{logAt("x", 10, "runs"), logAt("c", 20, "")}, goOn},
	"an image from when it was alone":    {"a", false, []peerHistory{logAt("b", 20, "led")}, outdated},
	"the leader knows that it forgot":    {"abc", true, []peerHistory{logAt("b", 20, "led")}, outdated},
	"but is needed for a quorum":         {"abc", true, []peerHistory{logAt("b", 20, "runs")}, goOn},
	"the others went on without it":      {"abc", true, []peerHistory{logAt("b", 20, "led conflicts"), logAt("c", 5, "")}, diverged},
	"and are starting, too":              {"abc", false, []peerHistory{logAt("b", 20, "conflicts"), logAt("c", 20, "conflicts")}, diverged},
	"it is one of those that went on":    {"abc", false, []peerHistory{logAt("b", 10, ""), logAt("c", 20, "conflicts")}, goOn},
	"one stays out, the other reboots":   {"abc", false, []peerHistory{logAt("c", 20, "conflicts out")}, goOn},
	"one against one":                    {"abc", false, []peerHistory{logAt("c", 20, "conflicts")}, diverged},
	"a quorum stays out because of it":   {"abc", false, []peerHistory{logAt("b", 20, "conflicts out"), logAt("c", 20, "conflicts out")}, diverged},
	"while the other history still runs": {"abc", false, []peerHistory{logAt("b", 10, ""), logAt("c", 20, "runs conflicts")}, holdBack},
}

func courseFault(mistake func(*peerHistory)) string {
	for name, tt := range courses {
		s := historySight{own: logAt("a", 10, "").History, voters: strings.Split(tt.voters, ""), forgot: tt.forgot}
		for _, p := range tt.peers {
			mistake(&p)
			s.peers = append(s.peers, p)
		}
		if got, why := s.decide(); got != tt.want {
			return fmt.Sprintf("%s: %d (%s), want %d", name, got, why, tt.want)
		}
	}
	return ""
}

func TestCourses(t *testing.T) {
	if fault := courseFault(func(*peerHistory) {}); fault != "" {
		t.Error(fault)
	}
	for what, mistake := range map[string]func(*peerHistory){
		"old members may form a quorum":    func(p *peerHistory) { p.Runs = false },
		"two histories meet in Raft":       func(p *peerHistory) { p.conflicts = false },
		"a diverged member accuses others": func(p *peerHistory) { p.Diverged = false },
		"a leader does not count":          func(p *peerHistory) { p.Led = false },
	} {
		if courseFault(mistake) == "" {
			t.Errorf("no case fails if %s", what)
		}
	}
}

func TestADivergedMemberNeedsProofToReturn(t *testing.T) {
	withOwn := func(p peerHistory) peerHistory {
		p.Asked = logAt("a", 10, "").Acknowledged
		return p
	}
	for name, tt := range map[string]struct {
		voters string
		peers  []peerHistory
		want   course
	}{
		"nobody answers":             {"abc", nil, diverged},
		"their logs have moved on":   {"abc", []peerHistory{logAt("b", 900, "led"), logAt("c", 900, "led")}, diverged},
		"a minority shares its past": {"abcde", []peerHistory{withOwn(logAt("b", 10, ""))}, diverged},
		"a quorum does":              {"abc", []peerHistory{logAt("b", 8, ""), logAt("c", 20, "conflicts")}, goOn},
		"a member with a leader":     {"abcde", []peerHistory{withOwn(logAt("b", 20, "led"))}, goOn},
	} {
		s := historySight{own: logAt("a", 10, "").History, voters: strings.Split(tt.voters, ""), peers: tt.peers, diverged: "as before"}
		if got, why := s.decide(); got != tt.want {
			t.Errorf("%s: %d (%s), want %d", name, got, why, tt.want)
		}
	}
}

// A deposed leader's last entries stay in its files when it gets a snapshot. They were never committed.
func TestEntriesBeforeAForeignSnapshotDoNotCount(t *testing.T) {
	var tail logTail
	take := func(kind int64, m proto.Message) {
		data, err := proto.Marshal(m)
		if err == nil {
			err = tail.take(&walpb.Record{Type: &kind, Data: data})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for index := range uint64(3) {
		take(wal.EntryType, &raftpb.Entry{Term: new(uint64(2)), Index: new(index + 1), Data: []byte("x")})
	}
	take(wal.StateType, &raftpb.HardState{Commit: new(uint64(1))})
	take(wal.SnapshotType, &walpb.Snapshot{Term: new(uint64(3)), Index: new(uint64(9))})
	take(wal.StateType, &raftpb.HardState{Commit: new(uint64(9))})
	if tail.acknowledged().Index != 1 || tail.committedAt(2).Index != 0 || tail.last().Index != 9 {
		t.Errorf("%+v", tail)
	}
}

// tellHistories lets the members read each other's logs, as their agents do.
func tellHistories(ms []*master) {
	for _, m := range ms {
		m.cfg.Others = len(ms) - 1
		m.cfg.Histories = func(ctx context.Context, own History) (all []History) {
			for _, o := range ms {
				h, err := ReadHistory(o.cfg.StateDir, o.cfg.DataDir, own.Acknowledged.Index)
				if o == m || err != nil {
					continue
				}
				h.Master, h.Led = o.cfg.Name, h.Runs && Observe(ctx, []string{o.cfg.ClientURL}, nil)[0].LeaderID != ""
				all = append(all, h)
			}
			return all
		}
	}
}

// image copies the disk of a stopped member, and returns what puts the copy back.
func (m *master) image() (back func()) {
	dir := m.tb.TempDir()
	copyDir := func(to, from string) {
		removeAll(m.tb, from+"/"+privateDir)
		removeAll(m.tb, to)
		if err := os.CopyFS(to, os.DirFS(from)); err != nil {
			m.tb.Fatal(err)
		}
	}
	copyDir(dir, m.cfg.StateDir)
	return func() { copyDir(m.cfg.StateDir, dir) }
}

func stopEach(ms ...*master) {
	for _, m := range ms {
		if err := m.stopNow(); err != nil {
			m.tb.Fatal(err)
		}
	}
}

func startEach(ms ...*master) {
	for _, m := range ms {
		m.start()
	}
	for _, m := range ms {
		m.waitSaid("READY=1")
	}
}

// twoOldImages returns three stopped members, of which only the last still has the key "late".
func twoOldImages(t *testing.T) []*master {
	ms := newMasters(t, 3)
	startAll(ms)
	stopEach(ms...)
	back := []func(){ms[0].image(), ms[1].image()}
	startEach(ms...)
	mustPut(t, ms[2], "late", "acknowledged")
	stopEach(ms...)
	back[0]()
	back[1]()
	return ms
}

func hasLate(t *testing.T, m *master) bool {
	t.Helper()
	got, err := m.client().Get(within(t), "late")
	if err != nil {
		t.Fatal(err)
	}
	return len(got.Kvs) == 1
}

func TestTwoOldImagesWaitForTheNewest(t *testing.T) {
	t.Parallel()
	ms := twoOldImages(t)
	tellHistories(ms)
	ms[0].start()
	ms[0].waitSaid("waiting for a quorum")
	ms[1].start()
	ms[1].waitSaid("m3 has acknowledged writes")
	startEach(ms[2])
	for _, m := range ms {
		if m.waitSaid("READY=1"); !hasLate(t, m) {
			t.Errorf("%s lacks the write", m.cfg.Name)
		}
	}
}

// The two old images went on while the third master was off. It keeps its data, whether it starts
// after them or was waiting for them.
func TestAcknowledgedWritesThatOthersLackAreKept(t *testing.T) {
	t.Parallel()
	ms := twoOldImages(t)
	startEach(ms[:2]...)
	for i := range 20 { // their log becomes the longer one
		mustPut(t, ms[0], "other", fmt.Sprint(i))
	}
	stopEach(ms[:2]...)
	tellHistories(ms)
	for _, others := range []func(...*master){func(...*master) {}, startEach} {
		others(ms[:2]...)
		ms[2].start()
		wantErr(t, ms[2].wait(), ErrDiverged)
	}
	if why := ReadHolding(ms[2].cfg.StateDir, ms[2].cfg.DataDir).Diverged; !strings.Contains(why, "missing on m") {
		t.Errorf("it says %q", why)
	}
	if h, err := ReadHistory(ms[2].cfg.StateDir, ms[2].cfg.DataDir, 0); err != nil || !h.Diverged {
		t.Errorf("the others are told %+v, %v", h, err)
	}
	ms[2].cfg.Histories = func(context.Context, History) []History { return nil } // the agents fall silent
	ms[2].start()
	wantErr(t, ms[2].wait(), ErrDiverged)

	old, err := ReadIntent(ms[2].cfg.StateDir)
	if err == nil {
		err = Discard{MemberID: old.MemberID, Keep: []string{"m1"}}.Order(ms[2].cfg.StateDir)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{discardFile, rejoinFile} { // either makes the agent stop the member again
		if how := CancelDiscard(ms[2].cfg.StateDir); !strings.Contains(how, ms[2].cfg.StateDir+"/"+file) {
			t.Errorf("%q leaves %s", how, file)
		}
	}
	if _, err := adminOf(ms[:2]).Replace(within(t), ms[2].cfg); err != nil {
		t.Fatal(err)
	}
	if e, _ := LastExchange(ms[2].cfg.StateDir); !e.OtherHistory || !e.At.Saw(os.Getpid()) || Diverged(ms[2].cfg.StateDir) != "" {
		t.Errorf("after the replacement: %+v", e)
	}
	if err := old.write(ms[2].cfg.StateDir); err != nil || Discarded(ms[2].cfg.StateDir) != nil {
		t.Errorf("data that are put back would be discarded again: %v", err)
	}
}

// Raft panics if the leader counts on entries that a member no longer has. The member says so first.
func TestOneOldImageIsNoticed(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 3)
	for _, m := range ms {
		m.cfg.Heartbeat, m.cfg.Election = calm.Heartbeat, calm.Election
	}
	startAll(ms)
	old := ms[2]
	stopEach(old)
	back := old.image()
	leaderOf(t, ms[:2])
	startEach(old)
	mustPut(t, old, "late", "acknowledged")
	stopEach(old)
	back()
	p := runMemberProcess(t, old)
	if p.wait(); Outdated(old.cfg.StateDir) == "" {
		t.Fatalf("nothing is recorded; its log:\n%s", p.log())
	}
	tellHistories(ms)
	old.start()
	wantErr(t, old.wait(), ErrOutdated)

	admin := adminOf(ms[:2])
	if done, err := admin.Rejoin(within(t), old.cfg); err != nil || !hasData(done.Aside) {
		t.Fatalf("%+v, %v", done, err)
	}
	startEach(old)
	if _, err := admin.Do(within(t), Step{Kind: Promote, Peer: Peer{old.cfg.Name, old.cfg.PeerURL}}); err != nil || !hasLate(t, old) {
		t.Fatalf("the new member lacks the write: %v", err)
	}

	// The same image again is from before that.
	stopEach(old)
	back()
	in, err := ReadIntent(old.cfg.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	members, err := admin.Members(within(t))
	if _, ok := Successor(members, in, old.cfg); err != nil || !ok {
		t.Errorf("no successor of %s in %+v: %v", in.MemberID, members, err)
	}
}

func TestACallForAnotherGenerationHasNoEffect(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 1)
	startAll(ms)
	put := func(pin clusterid.Pin) error {
		cl, err := clientv3.New(clientv3.Config{Endpoints: []string{ms[0].cfg.ClientURL}, Logger: zap.NewNop(), DialOptions: pin.DialOptions()})
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err = cl.Put(ctx, "late", "")
		return err
	}
	if err := put(clusterid.Pin{ID: func() string { return "abc" }}); err == nil || hasLate(t, ms[0]) {
		t.Errorf("another generation: %v", err)
	}
	if err := put(Pin(ms[0].cfg.StateDir)); err != nil {
		t.Errorf("its own: %v", err)
	}
}

// Its disk may be from before the others joined.
func TestASoleVoterWaitsOnlyIfThereAreOtherMasters(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 1)
	startAll(ms)
	tellHistories(ms)
	for _, others := range []int{0, 2} {
		stopEach(ms...)
		ms[0].cfg.Others = others
		startEach(ms...)
		if waited := strings.Contains(fmt.Sprint(ms[0].said()), "not all masters"); waited != (others > 0) {
			t.Errorf("with %d silent masters it said %q", others, ms[0].said())
		}
	}
}
