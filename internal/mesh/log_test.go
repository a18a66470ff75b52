package mesh

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

func TestLibraryLog(t *testing.T) {
	out := &bytes.Buffer{}
	troubles := 0
	l := libraryLogger(slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelInfo})), func() { troubles++ }, false)
	now := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	l.Writer().(*deduplicator).now = func() time.Time { return now }
	count := func() int { return strings.Count(out.String(), "Decrypt packet failed") }
	for range 100 {
		l.Print("[ERR] memberlist: Decrypt packet failed: no key from=10.0.0.7:7946")
		l.Print("[ERR] memberlist: Decrypt packet failed: no key from=10.0.0.8:40123")
		l.Print("[INFO] memberlist: Suspect m2 has failed, no acks received")
		l.Print("[DEBUG] memberlist: Initiating push/pull sync with: m2")
	}
	if count() != 1 || strings.Count(out.String(), "\n") != 1 {
		t.Errorf("got\n%s\nwant one line", out)
	}
	if troubles != 200 {
		t.Errorf("%v troubles counted, want 200", troubles)
	}
	now = now.Add(repeatAfter)
	l.Print("[ERR] memberlist: Decrypt packet failed: no key from=10.0.0.7:7946")
	if count() != 2 {
		t.Errorf("after a minute the line is not logged again:\n%s", out)
	}
}

func TestAQuietLibraryLogsOnlyForDebugging(t *testing.T) {
	var out bytes.Buffer
	l := libraryLogger(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})), func() {}, true)
	l.Print("[ERR] memberlist: Failed to send gossip to 10.0.0.2:7947: use of closed network connection")
	l.Print("[WARN] memberlist: Refuting a suspect message (from: m2)")
	if strings.Count(out.String(), "level=DEBUG") != 2 {
		t.Errorf("got\n%s", &out)
	}
}

// The checks of hactl bootstrap connect to each port of the other masters, and say nothing.
func TestAConnectionThatSaysNothingIsNoTrouble(t *testing.T) {
	const bind = "127.77.18.3:7946"
	var troubles atomic.Int32
	nodeWith(t, Config{Name: "m1", Bind: bind, OnWarning: func() { troubles.Add(1) }})
	for _, c := range []struct {
		says string
		want int32
	}{{"", 0}, {"\xf4\x04test", 1}} { // the second is another cluster's label
		conn := must.Get(net.Dial("tcp", bind))(t)
		_, _ = io.WriteString(conn, c.says)
		_ = conn.(*net.TCPConn).CloseWrite()
		_, _ = io.Copy(io.Discard, conn) // memberlist logs before it closes
		_ = conn.Close()
		if got := troubles.Load(); got != c.want {
			t.Errorf("%d troubles after %q, want %d", got, c.says, c.want)
		}
	}
}

func TestNothingIsLoggedAfterShutdown(t *testing.T) {
	var out strings.Builder
	c := Config{Bind: "127.0.0.1:0", Logger: slog.New(slog.NewTextHandler(&out, nil)), OnWarning: func() {}}
	lib := must.Get(c.MemberlistConfig())(t)
	lib.Logger.Print("[ERR] memberlist: before")
	must.Do(t, lib.Transport.Shutdown())
	lib.Logger.Print("[ERR] memberlist: too late")
	if got := out.String(); !strings.Contains(got, "before") || strings.Contains(got, "too late") {
		t.Errorf("logged:\n%s", got)
	}
}
