package lb

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lb/distress"
)

// A master's call moves the clients of its API server, whose checks still succeed.
func TestDistressCallMovesClients(t *testing.T) {
	ca := newCA(t)
	a, b := newAPIServerAt(t, ca, "a", "127.0.0.2:0"), newAPIServer(t, ca, "b")
	beacon, err := distress.Listen(t.Context(), a.addr)
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = beacon.Run(t.Context()) }()
	r := newRig(t, ca, Config{
		Source: sourceOf(a, b), Algorithm: "round-robin", Check: seldom(ca), DistressPort: a.ln.Addr().(*net.TCPAddr).Port,
		DrainTimeout: time.Millisecond,
	})
	r.until("a", "ready")
	r.until("b", "ready")
	var c *client
	eventually(t, "a connection to a", func() bool {
		c = r.client()
		name, _ := c.name()
		return name == "a"
	})
	eventually(t, "it to move", func() bool {
		beacon.Call() // the first may come before the balancer follows
		name, _ := c.name()
		return name == "b"
	})
}

// After a crash, clients wait for the new balancer, so it does not wait for the disk.
func TestUnchangedListIsNotWrittenAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backends.json")
	save := func(drained ...string) os.FileInfo {
		list := []Backend{{Name: "a", Address: "127.0.0.1:1", Weight: 1}}
		if err := saveList(path, savedList{Saved: time.Now(), Source: "masters", Backends: list, Drained: drained}); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	first := save()
	if !os.SameFile(first, save()) {
		t.Error("the same list was written again")
	}
	if os.SameFile(first, save("a")) {
		t.Error("a drain was not written")
	}
}
