package lb

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/hactl/hactl/test/must"
)

func TestAdminRequests(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0])})
	r.untilReady("a")
	h := r.adminHandler()
	other, _ := json.Marshal([]Backend{{Name: "b", Address: s[1].addr}})
	self, _ := json.Marshal([]Backend{{Address: r.addr}})
	for _, tc := range []struct {
		method, path, body string
		code               int
		want               string
	}{
		{"GET", "/v1/status", "", 200, `"state": "ready"`},
		{"GET", "/v1/status?after=soon", "", 400, "of an earlier status"},
		{"POST", "/v1/status", "", 405, ""},
		{"GET", "/v1/drain?backend=a", "", 405, ""},
		{"POST", "/v1/drain?backend=x", "", 404, "no such backend: x"},
		{"POST", "/v1/drain", "", 404, "no such backend"},
		{"POST", "/v1/suspect?backend=x", "", 404, "no such backend"},
		{"POST", "/v1/suspect?backend=a", "", 200, ""},
		{"POST", "/v1/reload", "", 200, ""},
		{"PUT", "/v1/backends", "nonsense", 400, "invalid character"},
		{"PUT", "/v1/backends", "[]", 400, "no backend in the list"},
		{"PUT", "/v1/backends", `[{"address":"x"}]`, 400, "want IP:port"},
		{"PUT", "/v1/backends", string(self), 400, "would loop"},
		{"PUT", "/v1/backends", "[" + strings.Repeat(" ", maxListBytes) + "]", 400, "too large"},
		{"PUT", "/v1/backends", string(other), 200, ""},
		{"GET", "/v1/nothing", "", 404, ""},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(tc.method, tc.path, strings.NewReader(tc.body)))
		if w.Code != tc.code || !strings.Contains(w.Body.String(), tc.want) {
			t.Errorf("%s %s: %d %s, want %d %q", tc.method, tc.path, w.Code, w.Body, tc.code, tc.want)
		}
	}
	// The list from the admin API stays while the source's list does not change.
	r.untilReady("b")
	r.follow(t.Context(), true)
	r.answeredBy("b", 3)
}

// Whatever the request, only the named backend changes.
func FuzzAdminQuery(f *testing.F) {
	ca := newCA(f)
	s := newAPIServer(f, ca, "a")
	r := newRig(f, ca, Config{Source: sourceOf(s)})
	h := r.adminHandler()
	for _, query := range []string{"backend=a", "backend=a&safely", "backend=" + s.addr, "backend=a%00", "backend=%zz", "a;b", "backend=&backend=a", ""} {
		f.Add(query)
	}
	f.Fuzz(func(t *testing.T, query string) {
		name := (&url.URL{RawQuery: query}).Query().Get("backend")
		for _, path := range []string{"/v1/drain", "/v1/undrain", "/v1/suspect"} {
			req := httptest.NewRequest("POST", path, nil)
			req.URL.RawQuery = query
			w := httptest.NewRecorder()
			h.ServeHTTP(w, req)
			known := name == "a" || name == s.addr
			if (w.Code == 404) == known || !json.Valid(w.Body.Bytes()) {
				t.Errorf("%s?%s: %d %s", path, query, w.Code, w.Body)
			}
		}
	})
}

// FuzzReadBackends only parses lists. It does not connect to the addresses.
func FuzzReadBackends(f *testing.F) {
	f.Add([]byte(`[{"name":"a","address":"10.0.0.1:6444","weight":2},{"address":"host:1"}]`))
	f.Add([]byte(`[{"address":"10.0.0.1:1"},{"address":"10.0.0.1:1"}]`))
	f.Add([]byte(`[{"name":"a\u001b[2J\n","address":"10.0.0.1:1"}]`))
	f.Add([]byte(`[{"name":"a\u009b31m\u202e","address":"10.0.0.1:1"}]`))
	f.Add([]byte(`[{"address":"10.0.0.1:1","weight":-1}]`))
	f.Add([]byte(`[{"address":"[fe80::1%\u001b[2J]:1"},{"address":"[fe80::1%\u009b]:1"}]`))
	f.Add([]byte(`[{"address":"[fe80::1%\u202e]:1"}]`))
	f.Add([]byte(`{}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		list, err := readBackends(bytes.NewReader(body))
		if err != nil {
			return
		}
		if len(list) == 0 || len(list) > maxBackends {
			t.Errorf("%d backends", len(list))
		}
		if again, err := checkList(list); err != nil || !slices.Equal(list, again) {
			t.Errorf("%v became %v, %v", list, again, err)
		}
		for _, b := range list {
			if strings.ContainsFunc(b.Name+b.Address, func(r rune) bool { return !unicode.IsPrint(r) }) {
				t.Errorf("%q steers a terminal", b)
			}
		}
	})
}

func TestClientWithoutABalancer(t *testing.T) {
	c := NewClient(filepath.Join(t.TempDir(), "lb.sock"))
	if _, err := c.Status(context.Background()); err == nil || !strings.Contains(err.Error(), "lb.sock") {
		t.Errorf("got %v", err)
	}
}

// The admin socket of a dead process does not matter, and while a successor takes over there is
// always one.
func TestAdminSocketIsReplaced(t *testing.T) {
	ca, s := three(t)
	path := filepath.Join(t.TempDir(), "lb.sock")
	dead, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	must.Do(t, err)
	dead.SetUnlinkOnClose(false)
	dead.Close()
	first := newRig(t, ca, Config{Source: sourceOf(s[0]), AdminSocket: path, Name: "first"})
	name := func() string {
		st, err := NewClient(path).Status(context.Background())
		if err != nil {
			return err.Error()
		}
		return st.Name
	}
	eventually(t, "the first to answer", func() bool { return name() == "first" })
	state := filepath.Join(t.TempDir(), "backends.json")
	_, err = New(Config{Listeners: files(listener(t, "127.0.0.1:0")), Source: sourceOf(s[0]), Check: quick(ca), AdminSocket: path, StateFile: state})
	if !errors.Is(err, ErrAdminTaken) || name() != "first" {
		t.Errorf("one that is nobody's successor: %v; %s answers", err, name())
	}
	if _, err := os.Stat(state); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("it has touched the kept list: %v", err)
	}
	newRig(t, ca, Config{Source: sourceOf(s[0]), AdminSocket: path, Name: "second", Successor: true})
	eventually(t, "the second to answer", func() bool { return name() == "second" })
	first.stop()
	if got := name(); got != "second" {
		t.Errorf("after the first ended: %s", got)
	}
}

// A balancer that accepts no more connections, but whose last one has not ended, does not
// prevent a new one from listening on its address, with the same admin socket and the same file
// for its list.
func TestStartWhileTheOldOneFinishes(t *testing.T) {
	ca, s := three(t)
	dir := t.TempDir()
	path, state, list := filepath.Join(dir, "lb.sock"), filepath.Join(dir, "backends.json"), filepath.Join(dir, "list")
	writeFile(t, list, s[0].addr+",name=a\n")
	status := func() Status {
		st, _ := NewClient(path).Status(context.Background())
		return st
	}
	mute := tcpServer(t, func(c *net.TCPConn) { _, _ = io.Copy(io.Discard, c) })
	old := newRig(t, ca, Config{
		Source: Static([]Backend{{Name: "mute", Address: mute}}), Check: Check{Kind: CheckTCP}, DrainTimeout: time.Hour,
		AdminSocket: path, Name: "old", StateFile: state, SourceName: "old",
	})
	old.untilReady("mute")
	c, err := net.Dial("tcp", old.addr) // busy: it has sent a request and got no answer
	must.Do(t, err)
	defer c.Close()
	must.Get(io.WriteString(c, "question"))(t)
	eventually(t, "the connection", func() bool { return old.backend("mute").BytesUp > 0 })
	if st := status(); st.Stopping || st.Name != "old" {
		t.Errorf("before it stops: %+v", st)
	}
	stopped := old.beginStop()
	eventually(t, "it to say that it stops", func() bool { return status().Stopping })
	if st := status(); st.Ready || st.Why != "stopping" {
		t.Errorf("it is ready, %v, and says %q", st.Ready, st.Why)
	}

	cfg := Config{AdminSocket: path, Name: "new", StateFile: state, SourceName: "new", Source: File(list), Check: quick(ca), Listeners: files(listener(t, old.addr))}
	r := newRig(t, ca, cfg)
	r.untilReady("a")
	r.answeredBy("a", 3)
	must.Do(t, old.SetBackends([]Backend{{Name: "b", Address: s[1].addr}}))
	if kept, err := loadList(state, "new"); err != nil || kept.Backends[0].Name != "a" {
		t.Errorf("the kept list is %+v, %v", kept, err)
	}
	cfg.Listeners = files(listener(t, "127.0.0.1:0"))
	if _, err := New(cfg); !errors.Is(err, ErrAdminTaken) {
		t.Errorf("a third one: %v", err)
	}
	select {
	case <-stopped:
		t.Error("the old one has ended with a connection open")
	default:
	}
	_ = c.Close()
	<-stopped
	if got := status().Name; got != "new" {
		t.Errorf("%q answers", got)
	}
}

// If two balancers start at the same moment, and do not notice each other at first, only one of
// them runs.
func TestOnlyOneOfTwoAtOnceRuns(t *testing.T) {
	ca, s := three(t)
	path := filepath.Join(t.TempDir(), "lb.sock")
	cfg := Config{Source: sourceOf(s[0]), Check: quick(ca), AdminSocket: path, Listeners: files(listener(t, "127.0.0.1:0"))}
	late := must.Get(New(cfg))(t)
	cfg.Listeners, cfg.Name = nil, "first"
	first := newRig(t, ca, cfg)
	first.untilReady("a")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := late.Run(ctx); !errors.Is(err, ErrAdminTaken) {
		t.Errorf("the second one ran: %v", err)
	}
	if st, err := NewClient(path).Status(t.Context()); err != nil || st.Name != "first" {
		t.Errorf("%q answers, %v", st.Name, err)
	}
}

// A balancer that does not answer may still be serving.
func TestSilentOwnerOfTheAdminSocketIsRespected(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "lb.sock")
	ln, err := net.Listen("unix", path)
	must.Do(t, err)
	defer ln.Close()
	_, err = New(Config{
		Listeners: files(listener(t, "127.0.0.1:0")), Source: Static([]Backend{{Address: "127.0.0.1:1"}}), Check: Check{Kind: CheckNone}, AdminSocket: path,
	})
	if !errors.Is(err, ErrAdminTaken) {
		t.Errorf("got %v", err)
	}
}
