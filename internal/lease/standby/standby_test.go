package standby

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/pki"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// tryAll sends each kind of request, and the election's, through the handler that around puts before the API.
// The lease begins a day later if told is a byte; with "" the supervisor dies then. It returns what took effect
// before and after that.
func tryAll(t *testing.T, told string, around func(begin io.Reader, api http.Handler) http.Handler) string {
	var mu sync.Mutex
	var done []string
	note := func(what string) {
		mu.Lock()
		defer mu.Unlock()
		done = append(done, what)
	}
	synctest.Test(t, func(t *testing.T) {
		begin, supervisor := io.Pipe()
		h := around(begin, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { note(r.Method) }))
		send := func(method, path string) *httptest.ResponseRecorder {
			defer func() { _ = recover() }() // the connection is closed without an answer
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader("mine")))
			return w
		}
		use := func() {
			for _, method := range []string{"GET", "POST", "PUT", "PATCH", "DELETE"} {
				go send(method, "/api/v1/namespaces/a/pods/b/binding")
				synctest.Wait()
			}
		}
		go func() {
			if found := send("GET", leases+"/x"); found != nil && found.Code == http.StatusNotFound {
				if created := send("POST", leases); created != nil && created.Code == http.StatusOK && created.Body.String() == "mine" {
					note("elected")
				}
			}
		}()
		use()
		time.Sleep(24 * time.Hour)
		note("|")
		_, _ = io.Copy(supervisor, strings.NewReader(told))
		_ = supervisor.Close()
		synctest.Wait()
		use()
	})
	return strings.Join(done, " ")
}

func TestAStandbyOnlyReads(t *testing.T) {
	judge := func(around func(io.Reader, http.Handler) http.Handler) error {
		for told, want := range map[string]string{"": "GET | GET", "\n": "GET | elected GET POST PUT PATCH DELETE"} {
			if got := tryAll(t, told, around); got != want {
				return fmt.Errorf("told %q: %q, want %q", told, got, want)
			}
		}
		return nil
	}
	if err := judge(func(begin io.Reader, api http.Handler) http.Handler { return proxy{await(begin), api, new(caches)} }); err != nil {
		t.Fatal(err)
	}

	// A mutant handles some requests itself, and says whether it has.
	type mutant func(p proxy, w http.ResponseWriter, r *http.Request) bool
	election := func(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, leases) }
	mutate := func(m mutant) func(io.Reader, http.Handler) http.Handler {
		return func(begin io.Reader, api http.Handler) http.Handler {
			p := proxy{await(begin), api, new(caches)}
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if !m(p, w, r) {
					p.ServeHTTP(w, r)
				}
			})
		}
	}
	for name, around := range map[string]func(io.Reader, http.Handler) http.Handler{
		"the supervisor's death is a beginning": func(begin io.Reader, api http.Handler) http.Handler {
			return proxy{await(io.MultiReader(begin, strings.NewReader("\n"))), api, new(caches)}
		},
		"a standby may bind": mutate(func(p proxy, w http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodPost || election(r) {
				return false
			}
			p.api.ServeHTTP(w, r)
			return true
		}),
		"a standby wins its election": mutate(func(_ proxy, w http.ResponseWriter, r *http.Request) bool {
			if election(r) {
				elect(w, r)
			}
			return election(r)
		}),
		"a write waits for the lease": mutate(func(p proxy, _ http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodGet {
				select {
				case <-p.begun:
				case <-r.Context().Done():
				}
			}
			return false
		}),
	} {
		if judge(around) == nil {
			t.Errorf("the mutant is not caught: %s", name)
		}
	}
}

// serveAPI starts a server that wants the certificate of the kubeconfig that it returns.
func serveAPI(t *testing.T, h http.HandlerFunc) pki.Kubeconfig {
	l, k, err := listen()
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: h, ErrorLog: log.New(io.Discard, "", 0)}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	return k
}

func write(t *testing.T, path string, text []byte) string {
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestForward(t *testing.T) {
	seen := make(chan struct{})
	server := func(name string) []byte {
		return must(serveAPI(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/watch" {
				_, _ = io.WriteString(w, "event")
				_ = http.NewResponseController(w).Flush()
				<-seen
			}
			if r.URL.Path != "/echo" {
				panic(http.ErrAbortHandler)
			}
			_, _ = io.WriteString(w, name+" "+r.URL.RawQuery+" "+string(readBody(r)))
		}).Marshal())
	}
	u := &upstream{kubeconfig: write(t, filepath.Join(t.TempDir(), "conf"), server("old"))}
	k := serveAPI(t, forward(u, log.New(io.Discard, "", 0)).ServeHTTP)
	client := must(k.HTTPClient())
	echo := func(want string) {
		t.Helper()
		u.mu.Lock()
		u.readAt = time.Time{}
		u.mu.Unlock()
		resp := must(client.Post(k.Server+"/echo?a=b%3Dc", "", strings.NewReader("body")))
		defer resp.Body.Close()
		if got := string(must(io.ReadAll(resp.Body))); got != want+" a=b%3Dc body" {
			t.Errorf("got %q from %s", got, want)
		}
	}
	echo("old")
	write(t, u.kubeconfig, []byte("half written"))
	echo("old")
	write(t, u.kubeconfig, server("renewed"))
	echo("renewed")

	// client-go resumes a watch after these two errors, and lists everything again after others.
	watch := must(client.Get(k.Server + "/watch"))
	defer watch.Body.Close()
	must(io.ReadFull(watch.Body, make([]byte, len("event"))))
	close(seen)
	if _, err := io.ReadAll(watch.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a watch that breaks: %v", err)
	}
	if _, err := client.Get(k.Server + "/lost"); !errors.Is(err, io.EOF) {
		t.Errorf("a request that breaks: %v", err)
	}

	stranger := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: must(k.TLS()).RootCAs}}}
	if _, err := stranger.Get(k.Server + "/echo"); err == nil {
		t.Error("a client without the certificate is served")
	}
}

func TestCommand(t *testing.T) {
	dir := t.TempDir()
	config := func(text string) string {
		return "--config=" + write(t, must(os.CreateTemp(dir, "")).Name(), []byte(text))
	}
	base := []string{"kube-scheduler", "--kubeconfig=/a", "--leader-elect=false"}
	for arg, want := range map[string]string{
		"--leader_elect=true":                "election of its own",
		"--master=https://x":                 "bypass",
		"--feature-gates=AllBeta=true":       "CoordinatedLeaderElection",
		"--v":                                "want --NAME=VALUE",
		"--":                                 "want --NAME=VALUE",
		"--kubeconfig=":                      "no --kubeconfig",
		"--v=2":                              "open /a",
		config(""):                           "clientConnection.kubeconfig",
		config("clientConnection: {qps: 1}"): "clientConnection.kubeconfig",
		config("a: &a /b\nclientConnection: {kubeconfig: *a}"): "clientConnection.kubeconfig",
		config("["): "yaml",
	} {
		if err := Check(append(slices.Clone(base), arg)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", arg, err, want)
		}
	}
	for text, want := range map[string]string{
		"clientConnection:\n    kubeconfig: /b\nenableProfiling: no\n": "---\nclientConnection:\n    kubeconfig: /proc/self/fd/3\nenableProfiling: no\n",
		`{"clientConnection": {"kubeconfig": "/b", "qps": 9}}`:         "---\n" + `{"clientConnection": {"kubeconfig": "/proc/self/fd/3", "qps": 9}}` + "\n",
	} {
		s := must(parse(append(slices.Clone(base), config(text))))
		command, files, err := s.commandFor([]byte("ours"))
		if err != nil || s.kubeconfig != "/b" || command[len(command)-1] != "--config=/proc/self/fd/4" || string(files[0]) != "ours" || string(files[1]) != want {
			t.Errorf("%s: %q, %q, %v", text, command, files, err)
		}
	}
}
