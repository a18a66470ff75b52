package binaries

import (
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

// fileServer serves files over TLS, like a release server. nil content means a 404.
func fileServer(t *testing.T, files map[string]http.HandlerFunc) *httptest.Server {
	t.Helper()
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h := files[r.URL.Path]; h != nil {
			h(w, r)
			return
		}
		http.NotFound(w, r)
	}))
	t.Cleanup(srv.Close)
	return srv
}

func text(s string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, s) }
}

func sum512(s string) string { h := sha512.Sum512([]byte(s)); return hex.EncodeToString(h[:]) }
func sum256(s string) string { h := sha256.Sum256([]byte(s)); return hex.EncodeToString(h[:]) }

func TestDownload(t *testing.T) {
	program := script("v0.1.2")
	first := "/base/v0.1.2/bin/" + runtime.GOOS + "/" + runtime.GOARCH + "/first"
	second := strings.TrimSuffix(first, "first") + "second"
	for _, c := range []struct {
		name string
		edit func(files map[string]http.HandlerFunc)
		want string // in the error; "": accepted
	}{
		{"right", func(map[string]http.HandlerFunc) {}, ""},
		{"sha256 only", func(f map[string]http.HandlerFunc) { f[second+".sha512"] = nil }, ""},
		{"sum with a file name", func(f map[string]http.HandlerFunc) {
			f[first+".sha512"] = text(strings.ToUpper(sum512(program)) + "  first\n")
		}, ""},
		{"wrong checksum", func(f map[string]http.HandlerFunc) { f[second] = text(script("v0.1.2 evil")) }, "download second v0.1.2: "},
		{"wrong checksum, told", func(f map[string]http.HandlerFunc) { f[second] = text(script("v0.1.2 evil")) }, "the release says " + sum512(program)},
		{"wrong sha256", func(f map[string]http.HandlerFunc) {
			f[first+".sha512"], f[first+".sha256"] = nil, text(sum256("else"))
		}, "its sha256 is " + sum256(program)},
		{"truncated", func(f map[string]http.HandlerFunc) {
			f[first] = func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Length", "1000")
				_, _ = io.WriteString(w, program)
			}
		}, "unexpected EOF"},
		{"program 404", func(f map[string]http.HandlerFunc) { f[second] = nil }, "404 Not Found"},
		{"no checksum", func(f map[string]http.HandlerFunc) { f[first+".sha512"], f[first+".sha256"] = nil, nil }, "get its checksum: "},
		{"empty checksum", func(f map[string]http.HandlerFunc) { f[first+".sha512"] = text("\n") }, "is empty"},
		{"an error page for a checksum", func(f map[string]http.HandlerFunc) { f[first+".sha512"] = text("<html>moved</html>") }, "contains no checksum of 64 bytes"},
		{"sha256 in .sha512", func(f map[string]http.HandlerFunc) { f[first+".sha512"] = text(sum256(program)) }, "contains no checksum of 64 bytes"},
		{"endless checksum", func(f map[string]http.HandlerFunc) { f[first+".sha512"] = text(strings.Repeat("a", 5000)) }, "more than 4096 bytes"},
		{"server error", func(f map[string]http.HandlerFunc) {
			f[first] = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }
		}, "502 Bad Gateway"},
	} {
		t.Run(c.name, func(t *testing.T) {
			files := map[string]http.HandlerFunc{}
			for _, p := range []string{first, second} {
				files[p], files[p+".sha512"], files[p+".sha256"] = text(program), text(sum512(program)+"\n"), text(sum256(program))
			}
			c.edit(files)
			srv := fileServer(t, files)
			s, out := newStore(Config{HTTP: srv.Client()})
			dir := t.TempDir()
			err := s.Download(t.Context(), Request{Version: "v0.1.2", From: srv.URL + "/base", To: dir}, []string{"first", "second"})
			if c.want != "" {
				if err == nil || !strings.Contains(err.Error(), c.want) {
					t.Fatalf("got %v, want %q", err, c.want)
				}
				return
			}
			must.Do(t, err)
			wants(t, out, "downloading Kubernetes v0.1.2 from "+srv.URL+"/base: first, second", "second (2 of 2): downloaded, checksum verified")
			if data, err := os.ReadFile(filepath.Join(dir, "second")); err != nil || string(data) != program {
				t.Errorf("second: %q, %v", data, err)
			}
		})
	}
}

func TestDownloadStaysOnTLS(t *testing.T) {
	plain := httptest.NewServer(text("x"))
	defer plain.Close()
	srv := httptest.NewTLSServer(http.RedirectHandler(plain.URL, http.StatusFound))
	defer srv.Close()
	s := New(Config{HTTP: srv.Client()})
	if _, err := s.Get(t.Context(), Request{Version: "v0.1.2", From: srv.URL, To: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "which is not https") {
		t.Errorf("redirected: %v", err)
	}
}

func TestDownloadEndsWithTheContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	srv := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	}))
	defer srv.Close()
	s := New(Config{HTTP: srv.Client()})
	if _, err := s.Get(ctx, Request{Version: "v0.1.2", From: srv.URL, To: t.TempDir()}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// However a download ends, the mirror gets the credentials and no message has them.
func TestCredentialsAreNotPrinted(t *testing.T) {
	var got atomic.Value
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		got.Store(password)
		switch strings.Split(r.URL.Path, "/")[1] {
		case "closed":
			panic(http.ErrAbortHandler)
		case "wrong":
			fmt.Fprint(w, sum512("other"))
		case "page":
			fmt.Fprint(w, "<html>")
		default:
			http.NotFound(w, r)
		}
	}))
	defer srv.Close()
	host := strings.TrimPrefix(srv.URL, "https://")
	for _, from := range []string{
		"https://s3cret@HOST/closed", "https://me:s3cret@HOST/wrong", "https://me:s3cret@HOST/page", "https://me:s3cret@HOST/x.tar.gz",
		"http://me:s3cret@HOST", "me:s3cret@HOST", "https://me:a/s3cret@HOST", "https://me:12#s3cret@HOST", "https://me:%s3cret@HOST",
		"https://me:a@s3cret@HOST", "https://me:s3cret@HOST/missing",
	} {
		s, out := newStore(Config{HTTP: srv.Client()})
		_, err := s.Get(t.Context(), Request{Version: "v1.2.3", From: strings.Replace(from, "HOST", host, 1), To: t.TempDir()})
		exitcode.Print(out, "hactl", err)
		if said := out.String(); err == nil || strings.Contains(said, "s3cret") || !strings.Contains(said, host) {
			t.Errorf("%s: %s", from, said)
		}
	}
	if got.Load() != "s3cret" {
		t.Errorf("the mirror got the password %q", got.Load())
	}
}
