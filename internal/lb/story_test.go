package lb

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/probe"
	"github.com/hactl/hactl/test/must"
)

// The results of probes, by their letters in a story.
var answers = map[rune]probe.Result{
	'.': {Answer: pool.OK, Verified: true, Took: time.Millisecond},
	's': {Answer: pool.OK, Verified: true, Took: 600 * time.Millisecond},
	'l': {Answer: pool.OK, Verified: true, Took: 300 * time.Millisecond, Lost: true},
	'e': {Answer: pool.NotReady, Verified: true, Phase: pool.Started, Stuck: true},
	't': {Answer: pool.NotReady, Took: time.Second}, // alive, but /readyz timed out
	'_': {Answer: pool.Silent, Took: time.Second},
	'd': {Answer: pool.NotReady, Verified: true, Phase: pool.Started, Stopping: true},
	'r': {Answer: pool.NotReady, Verified: true, Phase: pool.Started}, // for another reason
	'x': {Answer: pool.Gone},
}

// story has a probe of each of the backends a, b and c every half second, as letters of answers. Besides,
// 'u' is silent with a machine that does not respond, and '!' is a good answer after a distress call.
type story [3]string

// ending is what a balancer made of a story.
type ending struct {
	cuts   string // the backends that were reset, each with a dot for every second until then
	calls  int    // its own distress calls, as the master of a
	usable string // at the end
	home   bool   // at the end, a gets all connections to the virtual IP
	status Status
}

// tell plays a story to a balancer with a connection to each backend. Its time is the test's own.
func (s story) tell(t *testing.T) (got ending) {
	t.Helper()
	ca, servers := three(t)
	log, check := &lines{}, seldom(ca)
	check.Timeout = time.Second // as in answers
	r := newRig(t, ca, Config{
		Source: sourceOf(servers[:]...), Algorithm: "round-robin", Check: check, Name: "a",
		Logger: slog.New(slog.NewTextHandler(log, nil)), Master: true, DrainTimeout: time.Millisecond,
	})
	var members []*member
	for _, server := range servers {
		eventually(t, "the only real probe", func() bool { return !r.backend(server.name).Probe.At.IsZero() })
		r.observed(r.member(server.name), answers['.']) // each story begins with a good answer
		r.untilReady(server.name)
		members = append(members, r.member(server.name))
	}
	eventually(t, "a connection to each", func() bool {
		_, err := r.client().name()
		return err == nil && !slices.ContainsFunc(members, func(m *member) bool { return m.target.Active() == 0 })
	})
	r.mu.Lock() // keeps the control loop and its real time out
	defer r.mu.Unlock()
	now := time.Now().Add(time.Hour)
	for step := range len(s[0]) {
		now = now.Add(time.Second / 2)
		for i, m := range members {
			at, letter := now.Add(time.Duration(i)*time.Millisecond), rune(s[i][step])
			switch letter {
			case '!':
				m.distressAt, letter = at, '.'
			case 'u':
				r.unplug(servers[i], m)
				letter = '_'
			}
			r.observe(m, answers[letter], at)
		}
		r.refresh(now.Add(time.Second / 4))
		for _, m := range members {
			if name := m.backend.Name; len(log.with("are reset", "backend="+name)) > 0 && !strings.Contains(got.cuts, name) {
				got.cuts += name + strings.Repeat(".", step/2)
			}
		}
	}
	got.calls = len(log.with("no other master can be reached"))
	got.home = r.home.Load() != nil
	for _, m := range members {
		if got.status.Backends = append(got.status.Backends, m.status(now)); m.usable(now) {
			got.usable += m.backend.Name
		}
	}
	return got
}

// unplug drops the packets of new connections to s, and lets m's check notice that.
func (r *rig) unplug(s *apiServer, m *member) {
	if m.path.Unreachable(time.Now().Add(time.Hour)) > 0 {
		return
	}
	raw, err := s.ln.Listener.(*net.TCPListener).SyscallConn()
	must.Do(r.tb, err)
	drop := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	cerr := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &drop)
	})
	must.Do(r.tb, errors.Join(cerr, err))
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go r.probing(m).Alive(ctx, true)
	eventually(r.tb, "a connect to begin", func() bool { return m.path.Unreachable(time.Now().Add(time.Hour)) > 0 })
}

type outcome struct {
	story
	cuts, usable string
}

func tellAll(t *testing.T, all map[string]outcome) {
	for name, want := range all {
		t.Run(name, func(t *testing.T) {
			if got := want.tell(t); got.cuts != want.cuts || got.usable != want.usable {
				t.Errorf("reset %q, usable %q; want %q and %q", got.cuts, got.usable, want.cuts, want.usable)
			}
		})
	}
}

func TestOverloadedBackendsAreNotCutInTurn(t *testing.T) {
	tellAll(t, map[string]outcome{
		"one after the other seems to hang": {story{
			"s.s.s.s.__..s.s.s.eeeeeee.",
			".s.s.s.s.s.__.s.s.s.s.s.s.",
			"s.s.s.s.s.s.s.___.s.s.s.s.",
		}, "", "abc"},
		"overload comes at once, and costs one backend": {story{
			"..__........",
			".....__.....",
			"........__..",
		}, "a.", "abc"},
		"the first returns late, and unrestarted": {story{
			"______________......",
			"...............__...",
			"....................",
		}, "a", "abc"},
		"the first was restarted": {story{
			"____________xx......",
			"...............__...",
			"....................",
		}, "ab........", "abc"},
		"one shuts down, and its clients stall the next": {story{
			"ddddxxxxxx",
			".....___..",
			"..........",
		}, "", "bc"},
		"one shuts down, and the next freezes": {story{
			"ddddxxxxxxxxxx",
			"....._________",
			"..............",
		}, "b....", "c"},
		"one is unready and dies, and the next freezes": {story{
			"rrrrxxxxxxxxxx",
			"....._________",
			"..............",
		}, "b...", "c"},
		"one shuts down with a probe that times out": {story{
			"dddtxxxxxx",
			".....___..",
			"..........",
		}, "", "bc"},
		"one has shut down long ago, and its successor dies while it starts": {story{
			"dxxxxxxxxxxxxxtxxx",
			"................__",
			"..................",
		}, "b........", "c"},
		"one shuts down, and the next freezes much later": {story{
			"ddxxxxxxxxxxxxxx",
			"..............__",
			"................",
		}, "b.......", "c"},
		"the pause of an election is no overload": {story{
			"..eeeeeeee",
			"..ss......",
			"..ts......",
		}, "a...", "bc"},
		"one freezes during the overload": {story{
			"s.s.s.s.______",
			".s.s.s.s.s.s.s",
			"s.s.s.s.s.s.s.",
		}, "a......", "bc"},
		"one loses its etcd during the overload": {story{
			"s.s.s.s.eeeeeeeeeeeeeeeeeeeeee",
			".s.s.s.s.s.s.s.s.s.s.s.s.s.s.s",
			"s.s.s.s.s.s.s.s.s.s.s.s.s.s.s.",
		}, "a..............", "bc"},
		"one loses its etcd, and the overload ends": {story{
			"s.s.s.s.eeeeeeeeeeee",
			".s.s.s.s............",
			"s.s.s.s.............",
		}, "a........", "bc"},
		"all are too slow for long, and recover in turn": {story{
			"eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee..",
			"eeeeeeeeeeeeeeeeeeeeeeee..........",
			"etetetetetetetetetetetetetetet....",
		}, "", "abc"},
		"one does not recover with the others": {story{
			"eeeeeeeeeeeeeeeeeeeeee",
			"eeeeeeeeee............",
			"eeeeeeeeee............",
		}, "a..........", "bc"},
		"one loses its power during the overload": {story{
			"s.s.s.s.uu",
			".s.s.s.s.s",
			"s.s.s.s.s.",
		}, "a....", "bc"},
		"one loses its power, then another freezes": {story{
			"uuuuuu",
			"..____",
			"......",
		}, "ab.", "c"},
	})
}

func TestOverloadSpreadsTheVirtualIPsConnections(t *testing.T) {
	const busy, over = "s.s.s.s.", "............"
	if (story{busy, busy, busy}).tell(t).home {
		t.Error("the own API server gets them all during the overload")
	}
	if !(story{busy + over, busy + over, busy + over}).tell(t).home {
		t.Error("it does not get them afterwards")
	}
}

func TestBackendWithoutEtcdIsCutThoughSomeProbesTimeOut(t *testing.T) {
	tellAll(t, map[string]outcome{"": {story{"etetet", "......", "......"}, "a..", "bc"}})
}

func TestCutOffMasterIsAvoided(t *testing.T) {
	tellAll(t, map[string]outcome{
		"at once, although its /readyz still succeeds": {story{"..!.", "....", "...."}, "a.", "bc"},
		"during overload, too":                         {story{"s.s.s.s.!", ".s.s.s.s.", "s.s.s.s.."}, "a....", "bc"},
		"a wrong call ends":                            {story{"!.......", "........", "........"}, "a", "abc"},
		"it is the others that are gone":               {story{"..!...", "..uuuu", "..uuuu"}, "b.c.", "a"},
		"all are cut off from each other":              {story{"!...", "!...", "!..."}, "", "abc"},
		"the others fail next":                         {story{"!...", "..xx", "..xx"}, "a", "a"},
	})
}

func TestMasterCallsOnlyIfItReachesNoOther(t *testing.T) {
	for name, c := range map[string]struct {
		story
		want int
	}{
		"it is cut off, for long":       {story{".tttttttttttttttttt", ".uuuuuuuuuuuuuuuuuu", ".uuuuuuuuuuuuuuuuuu"}, 1},
		"one is off, then it's cut off": {story{"....t", "uuuuu", "....u"}, 1},
		"one is off":                    {story{"...", ".uu", "..."}, 0},
		"one is off, and one frozen":    {story{".tt", ".uu", ".__"}, 0},
		"the others are overloaded":     {story{"...", ".__", ".__"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			if got := c.tell(t).calls; got != c.want {
				t.Errorf("%d calls, want %d", got, c.want)
			}
		})
	}
}

func TestLossyBackendIsAvoided(t *testing.T) {
	clean := strings.Repeat(".", 28)
	tellAll(t, map[string]outcome{
		"after five losses":         {story{"l.l.ll.l", clean, clean}, "a...", "bc"},
		"not after four":            {story{"l.l.ll..", clean, clean}, "", "abc"},
		"until it has been clean":   {story{"lllll" + clean[:20], clean, clean}, "a..", "abc"},
		"and no sooner":             {story{"lllll" + clean[:19], clean, clean}, "a..", "bc"},
		"not if the fault is ours":  {story{"llllll..", "l.l.llll", ".l.l.lll"}, "", "abc"},
		"another one fails next":    {story{"lllll..l", "......xx", clean}, "a..", "c"},
		"both others wait for etcd": {story{"lllll..l", "......ee", "......et"}, "a..", ""},
		"both others fail next":     {story{"lllll..l", "......xx", "......xx"}, "a..", "a"},
	})
}

func TestABackendWhoseLinkFlapsIsAvoided(t *testing.T) {
	clean := strings.Repeat(".", 28)
	tellAll(t, map[string]outcome{
		"each time that it returns":     {story{"uuuu....uuuu....", clean, clean}, "a", "bc"},
		"until its link is steady":      {story{"uuuu" + clean[:20], clean, clean}, "a", "abc"},
		"and no sooner":                 {story{"uuuu" + clean[:19], clean, clean}, "a", "bc"},
		"also if it only answers late":  {story{"uuuu....l" + clean[:19], clean, clean}, "a", "bc"},
		"not one that was frozen":       {story{"____.", clean, clean}, "a", "abc"},
		"not if it was our own link":    {story{"uuuu..", "uuuu..", "uuuuu."}, "", "abc"},
		"not when the others fail":      {story{"uuuu....", "......xx", "......xx"}, "a", "a"},
		"nor again when they come back": {story{"uuuu......", "......xx..", "......xx.."}, "a", "abc"},
	})
}

func TestMasterKnowsThatItLosesPackets(t *testing.T) {
	for name, c := range map[string]struct {
		story
		want bool
	}{
		"to both others":               {story{".....", "lllll", "lllll"}, true},
		"and its probes time out":      {story{".....t", "lllll_", "lllll_"}, true},
		"another one does":             {story{".....", "lllll", "....."}, false},
		"to one, and the other's off":  {story{".....", "lllll", "_____"}, false},
		"one did, long before its end": {story{strings.Repeat(".", 30), "lllll" + strings.Repeat("_", 25), strings.Repeat(".", 25) + "lllll"}, false},
		"the others are slow":          {story{".....", "sssss", "sssss"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := c.tell(t).status.LosesPackets(); got != c.want {
				t.Errorf("%v, want %v", got, c.want)
			}
		})
	}
}

// In each story a must keep its clients. A mutant is the same balancer, which mistakes one letter for another.
func TestMutantsLeaveABackendThatIsNeeded(t *testing.T) {
	for mutant, c := range map[string]struct {
		story
		from      int // the first backend that it is mistaken about
		is, seems string
	}{
		"a call is believed without an answer from another": {story{"..!.", "..tt", "..tt"}, 1, "t", "."},
		"who is cut off, too, is an alternative":            {story{"!.", "!.", "!."}, 1, "!", "."},
		"who is gone is an alternative to loss":             {story{"..lllll", "xxxxxxx", "xxxxxxx"}, 1, "x", "."},
		"our own loss is a backend's":                       {story{"lllll", "l.l..", ".l.l."}, 1, "l", "."},
		"slow answers are no overload":                      {story{"s.s.s.s.__.", ".s.s.s.s.s.", "s.s.s.s.s.s"}, 0, "s", "."},
		"a server that shuts down has crashed":              {story{"....__.", "ddxxxxx", "......."}, 1, "d", "r"},
		"who is silent is unreachable":                      {story{"s.s.s.s.__.", ".s.s.s.s.s.", "s.s.s.s.s.s"}, 0, "_", "u"},
	} {
		t.Run(mutant, func(t *testing.T) {
			mistaken := c.story
			for i := c.from; i < len(mistaken); i++ {
				mistaken[i] = strings.ReplaceAll(mistaken[i], c.is, c.seems)
			}
			if got := c.tell(t); got.cuts != "" || !strings.Contains(got.usable, "a") {
				t.Errorf("reset %q, usable %q", got.cuts, got.usable)
			}
			if got := mistaken.tell(t); !strings.Contains(got.cuts, "a") {
				t.Error("the mutant is not caught")
			}
		})
	}
}
