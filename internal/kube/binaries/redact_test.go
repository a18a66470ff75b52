package binaries

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
)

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
		s, out := newStore(t, Config{HTTP: srv.Client()})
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
