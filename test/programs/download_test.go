package programs

import (
	"context"
	"crypto/sha512"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

// mirror serves program under every name, with the checksum of summed; "": it has nothing.
func mirror(t *testing.T, program, summed string) *httptest.Server {
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case program == "" || !strings.HasPrefix(r.URL.Path, "/base/v0.1.2/"):
			http.NotFound(w, r)
		case strings.HasSuffix(r.URL.Path, ".sha512"):
			fmt.Fprintf(w, "%x", sha512.Sum512([]byte(summed)))
		default:
			fmt.Fprint(w, program)
		}
	}))
	t.Cleanup(srv.Close)
	return srv
}

func TestRelease(t *testing.T) {
	right, other := script("v0.1.2"), script("v0.1.1")
	for name, c := range map[string]struct{ program, summed, want string }{
		"right":                {right, right, ""},
		"wrong checksum":       {right, other, "nothing was installed"},
		"not there":            {"", "", "KUBE=source builds it"},
		"other version inside": {other, other, `says "v0.1.1", want v0.1.2`},
	} {
		t.Run(name, func(t *testing.T) {
			srv, set := mirror(t, c.program, c.summed), tiny(t)
			set.Released = true
			s, out := newStore(t, Config{Go: "/nonexistent/go", HTTP: srv.Client(), Getenv: env("KUBE", "release", "HACTL_KUBE_RELEASE_URL", srv.URL+"/base/")})
			dir, err := s.Find(t.Context(), set)
			if c.want != "" {
				exitcode.Print(out, "kubebin", err)
				if err := errors.Join(out.wants(c.want), leftovers(s.cfg.Cache, set.Name)); err != nil {
					t.Error(err)
				}
				return
			}
			must.Do(t, err)
			srv.Close() // from now on, the cache is enough
			if again, err := s.Find(t.Context(), set); err != nil || again != dir {
				t.Errorf("again: %s, %v", again, err)
			}
		})
	}
}

func TestReleaseIsNeverTriedUnasked(t *testing.T) {
	asked := false
	srv := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked = true }))
	defer srv.Close()
	for _, kube := range []string{"", "source"} {
		set := tiny(t)
		set.Released = true
		s, _ := newStore(t, Config{HTTP: srv.Client(), Go: fakeGo(t, "exit 1"), Download: kube == "source", Getenv: env("KUBE", kube, "HACTL_KUBE_RELEASE_URL", srv.URL)})
		if dir, err := s.Find(t.Context(), set); err == nil {
			t.Errorf("KUBE=%q: got %s", kube, dir)
		}
	}
	if asked {
		t.Error("the release was asked for")
	}
}

type transport func(*http.Request) (*http.Response, error)

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestDownloadComesFirst(t *testing.T) {
	right := script("v0.1.2")
	down := mirror(t, right, right)
	for name, c := range map[string]struct {
		srv           *httptest.Server
		says          string
		builds, fails bool
	}{
		"reachable":      {srv: mirror(t, right, right), says: "checksum verified"},
		"down":           {srv: down, says: "cannot be downloaded, so it is compiled", builds: true},
		"not there":      {srv: mirror(t, "", ""), says: "404 Not Found", builds: true},
		"wrong checksum": {srv: mirror(t, right, "other"), says: "nothing was installed", fails: true},
	} {
		down.Close()
		t.Run(name, func(t *testing.T) {
			set := tiny(t)
			set.Released = true
			from := strings.Replace(c.srv.URL, "://", "://me:secret@", 1) + "/base"
			s, out := newStore(t, Config{Download: true, HTTP: c.srv.Client(), Getenv: env("HACTL_KUBE_RELEASE_URL", from)})
			dir, err := s.Find(t.Context(), set)
			exitcode.Print(out, "kubebin", err)
			if (err != nil) != c.fails || out.wants(c.says) != nil || (out.wants("building tiny") == nil) != c.builds || out.wants("secret") == nil {
				t.Fatalf("%v\n%s", err, out)
			}
			if c.fails {
				return
			}
			s.cfg.HTTP = &http.Client{Transport: transport(func(*http.Request) (*http.Response, error) {
				t.Error("the network was asked for what is in the cache")
				return nil, errors.ErrUnsupported
			})}
			for _, s.cfg.Download = range []bool{true, false} {
				if again, err := s.Find(t.Context(), set); err != nil || again != dir {
					t.Errorf("again: %s, %v; want %s", again, err, dir)
				}
			}
			s.cfg.Getenv = env("KUBE", "source", "HACTL_KUBE_RELEASE_URL", from)
			if source, err := s.Where(t.Context(), set); err != nil || (source == dir) != c.builds {
				t.Errorf("KUBE=source has %s, %v; the default has %s", source, err, dir)
			}
		})
	}
}

func TestASilentNetworkIsGivenUpWithinSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newStore(t, Config{Getenv: env("HACTL_KUBE_RELEASE_URL", "https://127.0.0.1"), HTTP: &http.Client{
			Transport: transport(func(r *http.Request) (*http.Response, error) {
				<-r.Context().Done()
				return nil, context.Cause(r.Context())
			}),
		}})
		began := time.Now()
		if err := s.reach(t.Context(), tiny(t)); err == nil || !strings.Contains(err.Error(), "no answer") || time.Since(began) > 10*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestReleaseWantsTLS(t *testing.T) {
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	set := tiny(t)
	set.Released = true
	for _, base := range []string{plain.URL, "file:///tmp", "https://", "::", "dl.k8s.io/release"} {
		s, _ := newStore(t, Config{Getenv: env("KUBE", "release", "HACTL_KUBE_RELEASE_URL", base)})
		_, err := s.Find(t.Context(), set)
		if exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), "want an https address") {
			t.Errorf("%s: %v", base, err)
		}
	}
	s, _ := newStore(t, Config{})
	if o, err := s.release(set); err != nil || o.From != "https://dl.k8s.io/release" {
		t.Errorf("default %s, %v", o.From, err)
	}
}

func TestUnknownKUBE(t *testing.T) {
	s, _ := newStore(t, Config{Getenv: env("KUBE", "relese")})
	if _, err := s.Find(t.Context(), tiny(t)); exitcode.Of(err) != exitcode.Usage {
		t.Errorf("got %v", err)
	}
}
