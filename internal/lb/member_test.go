package lb

import (
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/test/must"
)

// An overloaded backend does not answer new connections, but still sends something on old ones,
// so it keeps its share. A backend that is completely silent loses it.
func TestSilenceIsNoLieWhileOthersAreAnswered(t *testing.T) {
	t.Parallel()
	var overloaded atomic.Bool // new connections get no answer
	slow := tcpServer(t, func(c *net.TCPConn) {
		if overloaded.Load() {
			_, _ = io.Copy(io.Discard, c)
		} else {
			_, _ = io.Copy(c, c)
		}
	})
	cfg := Config{
		Source: Static([]Backend{{Name: "slow", Address: slow}, {Name: "good", Address: echoServer(t)}}),
		Check:  Check{Kind: CheckNone, Every: time.Second, Timeout: 8 * time.Second}, ReplayPlain: true, Algorithm: "round-robin",
	}
	// On a busy machine the good backend may also seem silent, so a new connection may fail.
	cfg.Data.ReplayAfter, cfg.Data.AnswerTimeout = 30*time.Millisecond, time.Second
	r := newRig(t, nil, cfg)
	r.untilReady("slow", "good")

	// An old connection to the slow backend still works.
	var old net.Conn
	eventually(t, "a connection to the slow one", func() bool {
		c := must.Get(net.Dial("tcp", r.addr))(t)
		t.Cleanup(func() { _ = c.Close() })
		old = c
		return exchange(c, "hello") == nil && r.backend("slow").Connections == 1
	})
	overloaded.Store(true)
	silent := func() { // makes a new connection, which the slow backend does not answer, and which goes to the other one
		before := r.backend("slow").Replayed
		eventually(t, "one to be moved on", func() bool {
			c := must.Get(net.Dial("tcp", r.addr))(t)
			defer c.Close()
			fmt.Fprintln(old, "still talking")
			return exchange(c, "new") == nil && r.backend("slow").Replayed > before
		})
	}
	go func() { _, _ = io.Copy(io.Discard, old) }()
	for range distrustStreak + 2 {
		silent()
		fmt.Fprintln(old, "still talking")
	}
	m := r.member("slow")
	if _, mute := m.target.Streak(); mute < distrustStreak {
		t.Fatalf("only %d silent tries in a row", mute)
	}
	if b := r.backend("slow"); b.Distrusted || !b.Usable {
		t.Errorf("distrusted although it answers others: %+v", b)
	}
	// When the old connection is silent, too, the next failures count.
	eventually(t, "its silence to be old enough", func() bool { return m.fails(time.Now(), r.cfg.Check.Timeout/2) })
	silentOnce := func() {
		c := must.Get(net.Dial("tcp", r.addr))(t)
		defer c.Close()
		_ = exchange(c, "new")
	}
	eventually(t, "it to be distrusted", func() bool { silentOnce(); return r.backend("slow").Distrusted })
	if r.backend("slow").State != pool.Ready {
		t.Error("its probes are fine")
	}
}

func (r *rig) member(name string) *member {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.members {
		if m.backend.Name == name {
			return m
		}
	}
	r.tb.Fatalf("no backend %s", name)
	return nil
}
