package standby

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

// powers returns what a scheduler can do through a proxy within a day.
func powers(t *testing.T, begun func() <-chan struct{}) string {
	var can []string
	synctest.Test(t, func(t *testing.T) {
		p := proxy{begun: begun(), api: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { can = append(can, r.Method) })}
		synctest.Wait()
		for _, method := range []string{"GET", "POST", "PUT", "PATCH", "DELETE"} {
			p.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, "/api/v1/namespaces/a/pods/b", nil))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
		defer cancel()
		defer func() { _ = recover() }() // the connection is closed without an answer
		found, created := httptest.NewRecorder(), httptest.NewRecorder()
		p.ServeHTTP(found, httptest.NewRequestWithContext(ctx, "GET", leases+"/x", nil))
		p.ServeHTTP(created, httptest.NewRequestWithContext(ctx, "POST", leases, strings.NewReader("mine")))
		if found.Code == http.StatusNotFound && created.Code == http.StatusOK && created.Body.String() == "mine" {
			can = append(can, "win")
		}
	})
	return strings.Join(can, " ")
}

func TestAStandbyOnlyReads(t *testing.T) {
	told := func(text string) func() <-chan struct{} {
		return func() <-chan struct{} { return await(strings.NewReader(text)) }
	}
	const reads, all = "GET", "GET POST PUT PATCH DELETE win"
	for name, c := range map[string]struct {
		begun func() <-chan struct{}
		want  string
	}{
		"podmaster waits, or is frozen": {func() <-chan struct{} { return make(chan struct{}) }, reads},
		"the supervisor is dead":        {told(""), reads},
		"the lease has begun":           {told("\n"), all},
		"mutant: the supervisor's death counts as the beginning": {func() <-chan struct{} {
			ended := make(chan struct{})
			go func() { _, _ = strings.NewReader("").ReadByte(); close(ended) }()
			return ended
		}, all},
	} {
		if got := powers(t, c.begun); got != c.want {
			t.Errorf("%s: the scheduler can %q, want %q", name, got, c.want)
		}
	}
}

// api starts a server that wants the certificate of the kubeconfig that it returns.
func api(t *testing.T, h http.HandlerFunc) pki.Kubeconfig {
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
		return must(api(t, func(w http.ResponseWriter, r *http.Request) {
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
	k := api(t, forward(u, log.New(io.Discard, "", 0)).ServeHTTP)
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
		command, files, err := s.through([]byte("ours"))
		if err != nil || s.kubeconfig != "/b" || command[len(command)-1] != "--config=/proc/self/fd/4" || string(files[0]) != "ours" || string(files[1]) != want {
			t.Errorf("%s: %q, %q, %v", text, command, files, err)
		}
	}
}
