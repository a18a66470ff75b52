package etcdcluster

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/mesh/clusterid"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// logAt is the history of a member whose log ends, all committed, at index.
func logAt(id string, index uint64, state string) peerHistory {
	e := etcddata.Entry{Term: 2, Index: index, Sum: 1}
	has := func(word string) bool { return strings.Contains(state, word) }
	return peerHistory{etcddata.History{Master: id, MemberID: id, Last: e, Acknowledged: e, Runs: has("runs") || has("led"), Led: has("led"), Diverged: has("out")}, has("conflicts")}
}

var courses = map[string]struct {
	voters string // it is a, at index 10
	forgot bool
	peers  []peerHistory
	want   historyAction
}{
	"nobody answers":                     {"abc", false, nil, proceed},
	"it was only off":                    {"abc", false, []peerHistory{logAt("b", 20, "runs"), logAt("c", 20, "runs")}, proceed},
	"it is the newest":                   {"abc", false, []peerHistory{logAt("b", 5, "runs"), logAt("c", 5, "")}, proceed},
	"the first of two old ones":          {"abc", false, []peerHistory{logAt("b", 10, ""), logAt("c", 20, "")}, proceed},
	"the second of them":                 {"abc", false, []peerHistory{logAt("b", 12, "runs"), logAt("c", 20, "")}, holdBack},
	"once the newest leads":              {"abc", false, []peerHistory{logAt("b", 12, "runs"), logAt("c", 20, "led")}, proceed},
	"two old ones of five":               {"abcde", false, []peerHistory{logAt("b", 10, "runs"), logAt("c", 20, "")}, proceed},
	"three of five":                      {"abcde", false, []peerHistory{logAt("b", 10, "runs"), logAt("d", 10, "runs"), logAt("c", 20, "")}, holdBack},
	"a learner is behind, too":           {"abc", false, []peerHistory{logAt("x", 10, "runs"), logAt("c", 20, "")}, proceed},
	"an image from when it was alone":    {"a", false, []peerHistory{logAt("b", 20, "led")}, outdated},
	"the leader knows that it forgot":    {"abc", true, []peerHistory{logAt("b", 20, "led")}, outdated},
	"but is needed for a quorum":         {"abc", true, []peerHistory{logAt("b", 20, "runs")}, proceed},
	"the others went on without it":      {"abc", true, []peerHistory{logAt("b", 20, "led conflicts"), logAt("c", 5, "")}, diverged},
	"and are starting, too":              {"abc", false, []peerHistory{logAt("b", 20, "conflicts"), logAt("c", 20, "conflicts")}, diverged},
	"it is one of those that went on":    {"abc", false, []peerHistory{logAt("b", 10, ""), logAt("c", 20, "conflicts")}, proceed},
	"one stays out, the other reboots":   {"abc", false, []peerHistory{logAt("c", 20, "conflicts out")}, proceed},
	"one against one":                    {"abc", false, []peerHistory{logAt("c", 20, "conflicts")}, diverged},
	"a quorum stays out because of it":   {"abc", false, []peerHistory{logAt("b", 20, "conflicts out"), logAt("c", 20, "conflicts out")}, diverged},
	"while the other history still runs": {"abc", false, []peerHistory{logAt("b", 10, ""), logAt("c", 20, "runs conflicts")}, holdBack},
}

func courseFault(mistake func(*peerHistory)) string {
	for name, tt := range courses {
		s := historyView{own: logAt("a", 10, "").History, voters: strings.Split(tt.voters, ""), forgot: tt.forgot}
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
		want   historyAction
	}{
		"nobody answers":             {"abc", nil, diverged},
		"their logs have moved on":   {"abc", []peerHistory{logAt("b", 900, "led"), logAt("c", 900, "led")}, diverged},
		"a minority shares its past": {"abcde", []peerHistory{withOwn(logAt("b", 10, ""))}, diverged},
		"a quorum does":              {"abc", []peerHistory{logAt("b", 8, ""), logAt("c", 20, "conflicts")}, proceed},
		"a member with a leader":     {"abcde", []peerHistory{withOwn(logAt("b", 20, "led"))}, proceed},
	} {
		s := historyView{own: logAt("a", 10, "").History, voters: strings.Split(tt.voters, ""), peers: tt.peers, diverged: "as before"}
		if got, why := s.decide(); got != tt.want {
			t.Errorf("%s: %d (%s), want %d", name, got, why, tt.want)
		}
	}
}

// tellHistories lets the members read each other's logs, as their agents do.
func tellHistories(ms []*membertest.Master) {
	for _, m := range ms {
		m.Cfg.Others = len(ms) - 1
		m.Cfg.Histories = func(ctx context.Context, own etcddata.History) (all []etcddata.History) {
			for _, o := range ms {
				h, err := etcddata.ReadHistory(o.Cfg.StateDir, o.Cfg.DataDir, own.Acknowledged.Index)
				if o == m || err != nil {
					continue
				}
				h.Master, h.Led = o.Cfg.Name, h.Runs && etcdadmin.Observe(ctx, []string{o.Cfg.ClientURL}, nil)[0].LeaderID != ""
				all = append(all, h)
			}
			return all
		}
	}
}

// image copies the disk of a stopped member, and returns what puts the copy back.
func image(m *membertest.Master) (back func()) {
	dir := m.TB.TempDir()
	copyDir := func(to, from string) {
		membertest.RemoveAll(m.TB, from+"/"+etcddata.PrivateDir)
		membertest.RemoveAll(m.TB, to)
		must.Do(m.TB, os.CopyFS(to, os.DirFS(from)))
	}
	copyDir(dir, m.Cfg.StateDir)
	return func() { copyDir(m.Cfg.StateDir, dir) }
}

// twoOldImages returns three stopped members, of which only the last still has the key "late".
func twoOldImages(t *testing.T) []*membertest.Master {
	ms := membertest.MakeCalm(membertest.NewMasters(t, 3))
	membertest.StartAll(ms)
	membertest.StopEach(ms...)
	back := []func(){image(ms[0]), image(ms[1])}
	membertest.StartEach(ms...)
	membertest.MustPut(t, ms[2], "late", "acknowledged")
	membertest.StopEach(ms...)
	back[0]()
	back[1]()
	return ms
}

func hasLate(t *testing.T, m *membertest.Master) bool {
	t.Helper()
	got := must.Get(m.Client().Get(membertest.Within(t), "late"))(t)
	return len(got.Kvs) == 1
}

func TestTwoOldImagesWaitForTheNewest(t *testing.T) {
	t.Parallel()
	ms := twoOldImages(t)
	tellHistories(ms)
	ms[0].Start()
	ms[0].WaitSaid("waiting for a quorum")
	ms[1].Start()
	ms[1].WaitSaid("m3 has acknowledged writes")
	membertest.StartEach(ms[2])
	for _, m := range ms {
		if m.WaitSaid("READY=1"); !hasLate(t, m) {
			t.Errorf("%s lacks the write", m.Cfg.Name)
		}
	}
}

// The two old images went on while the third master was off. It keeps its data, whether it starts
// after them or was waiting for them.
func TestAcknowledgedWritesThatOthersLackAreKept(t *testing.T) {
	t.Parallel()
	ms := twoOldImages(t)
	membertest.StartEach(ms[:2]...)
	for i := range 20 { // their log becomes the longer one
		membertest.MustPut(t, ms[0], "other", fmt.Sprint(i))
	}
	membertest.StopEach(ms[:2]...)
	tellHistories(ms)
	for _, others := range []func(...*membertest.Master){func(...*membertest.Master) {}, membertest.StartEach} {
		others(ms[:2]...)
		ms[2].Start()
		membertest.WantErr(t, ms[2].Wait(), ErrDiverged)
	}
	if why := etcddata.ReadDataStatus(ms[2].Cfg.StateDir, ms[2].Cfg.DataDir).Diverged; !strings.Contains(why, "missing on m") {
		t.Errorf("it says %q", why)
	}
	if h, err := etcddata.ReadHistory(ms[2].Cfg.StateDir, ms[2].Cfg.DataDir, 0); err != nil || !h.Diverged {
		t.Errorf("the others are told %+v, %v", h, err)
	}
	ms[2].Cfg.Histories = func(context.Context, etcddata.History) []etcddata.History { return nil } // the agents fall silent
	ms[2].Start()
	membertest.WantErr(t, ms[2].Wait(), ErrDiverged)

	old := must.Get(etcddata.ReadIntent(ms[2].Cfg.StateDir))(t)
	must.Do(t, etcddata.Discard{MemberID: old.MemberID, Keep: []string{"m1"}}.Request(ms[2].Cfg.StateDir))
	for _, file := range []string{layout.EtcdDiscardName, layout.EtcdRejoinName} { // either makes the agent stop the member again
		if how := etcddata.CancelDiscard(ms[2].Cfg.StateDir); !strings.Contains(how, ms[2].Cfg.StateDir+"/"+file) {
			t.Errorf("%q leaves %s", how, file)
		}
	}
	must.Get(adminOf(ms[:2]).Replace(membertest.Within(t), ms[2].Cfg))(t)
	if e, _ := etcddata.LastExchange(ms[2].Cfg.StateDir); !e.OtherHistory || !e.At.Saw(os.Getpid()) || etcddata.Diverged(ms[2].Cfg.StateDir) != "" {
		t.Errorf("after the replacement: %+v", e)
	}
	if err := old.Write(ms[2].Cfg.StateDir); err != nil || etcddata.Discarded(ms[2].Cfg.StateDir) != nil {
		t.Errorf("data that are put back would be discarded again: %v", err)
	}
}

// Raft panics if the leader counts on entries that a member no longer has. The member says so first.
func TestOneOldImageIsNoticed(t *testing.T) {
	t.Parallel()
	ms := membertest.MakeCalm(membertest.NewMasters(t, 3))
	membertest.StartAll(ms)
	old := ms[2]
	membertest.StopEach(old)
	back := image(old)
	membertest.LeaderOf(t, ms[:2])
	membertest.StartEach(old)
	membertest.MustPut(t, old, "late", "acknowledged")
	membertest.StopEach(old)
	back()
	p := membertest.RunProcess(t, old)
	if p.Wait(); etcddata.Outdated(old.Cfg.StateDir) == "" {
		t.Fatalf("nothing is recorded; its log:\n%s", p.Log())
	}
	tellHistories(ms)
	old.Start()
	membertest.WantErr(t, old.Wait(), ErrOutdated)

	admin := adminOf(ms[:2])
	if done, err := admin.Rejoin(membertest.Within(t), old.Cfg); err != nil || !etcddata.HasData(done.Aside) {
		t.Fatalf("%+v, %v", done, err)
	}
	membertest.StartEach(old)
	if _, err := admin.Do(membertest.Within(t), etcdadmin.Step{Kind: etcdadmin.Promote, Peer: old.Cfg.Peer()}); err != nil || !hasLate(t, old) {
		t.Fatalf("the new member lacks the write: %v", err)
	}

	// The same image again is from before that.
	membertest.StopEach(old)
	back()
	in := must.Get(etcddata.ReadIntent(old.Cfg.StateDir))(t)
	members, err := admin.Members(membertest.Within(t))
	if _, ok := etcdadmin.Successor(members, in, old.Cfg); err != nil || !ok {
		t.Errorf("no successor of %s in %+v: %v", in.MemberID, members, err)
	}
}

func TestACallForAnotherGenerationHasNoEffect(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	put := func(pin clusterid.Pin) error {
		cl, err := clientv3.New(clientv3.Config{Endpoints: []string{m.Cfg.ClientURL}, Logger: zap.NewNop(), DialOptions: pin.DialOptions()})
		must.Do(t, err)
		defer cl.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err = cl.Put(ctx, "late", "")
		return err
	}
	if err := put(clusterid.Pin{ID: func() string { return "abc" }}); err == nil || hasLate(t, m) {
		t.Errorf("another generation: %v", err)
	}
	if err := put(etcddata.Pin(m.Cfg.StateDir)); err != nil {
		t.Errorf("its own: %v", err)
	}
}

// Its disk may be from before the others joined.
func TestASoleVoterWaitsOnlyIfThereAreOtherMasters(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 1)
	membertest.StartAll(ms)
	tellHistories(ms)
	for _, others := range []int{0, 2} {
		membertest.StopEach(ms...)
		ms[0].Cfg.Others = others
		membertest.StartEach(ms...)
		if waited := strings.Contains(fmt.Sprint(ms[0].Said()), "not all masters"); waited != (others > 0) {
			t.Errorf("with %d silent masters it said %q", others, ms[0].Said())
		}
	}
}
