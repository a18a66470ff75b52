package lb

import (
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// A master's call moves a worker's clients from its API server, whose checks still succeed.
func TestDistressCallMovesClients(t *testing.T) {
	ca := newCA(t)
	a, b := newAPIServerAt(t, ca, "a", "127.0.0.2:0"), newAPIServer(t, ca, "b")
	master := newRig(t, ca, Config{Listeners: []*os.File{listener(t, "127.0.0.2:0")}, Source: sourceOf(a), Master: true})
	worker := newRig(t, ca, Config{
		Source: sourceOf(a, b), Algorithm: "round-robin", Check: seldom(ca), DrainTimeout: time.Millisecond,
		MastersPort: int(netip.MustParseAddrPort(master.addr).Port()),
	})
	worker.untilReady("a", "b")
	var c *client
	eventually(t, "a connection to a", func() bool {
		c = worker.client()
		name, _ := c.name()
		return name == "a"
	})
	eventually(t, "it to move", func() bool {
		master.engine.NotifyFollowers(distressCall) // the first may come before the worker follows
		name, _ := c.name()
		return name == "b"
	})
}

// A master of an earlier release forwards the greeting. The answer must be no call, and must not be empty:
// that would count against the API server, and the worker would ask again soon.
func TestOnlyMastersAreFollowed(t *testing.T) {
	ca := newCA(t)
	r := newRig(t, ca, Config{Source: sourceOf(newAPIServer(t, ca, "a"))})
	if said := awaitCall(t.Context(), r.addr); said != "HTTP/1.0" {
		t.Errorf("it says %q", said)
	}
}

func TestAFollowerReadsLittle(t *testing.T) {
	addr := tcpServer(t, func(c *net.TCPConn) {
		for err := error(nil); err == nil; {
			_, err = io.WriteString(c, "endless ")
		}
	})
	if said := awaitCall(t.Context(), addr); said != "endless " {
		t.Errorf("it says %q", said)
	}
}

// After a crash, clients wait for the new balancer, so it does not wait for the disk.
func TestUnchangedListIsNotWrittenAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backends.json")
	save := func(drained ...string) os.FileInfo {
		list := []Backend{{Name: "a", Address: "127.0.0.1:1", Weight: 1}}
		must.Do(t, saveList(path, savedList{Saved: time.Now(), Source: "masters", Backends: list, Drained: drained}))
		return must.Get(os.Stat(path))(t)
	}
	first := save()
	if !os.SameFile(first, save()) {
		t.Error("the same list was written again")
	}
	if os.SameFile(first, save("a")) {
		t.Error("a drain was not written")
	}
}
