package binaries

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// officialRelease is where Kubernetes publishes its releases.
const officialRelease = "https://dl.k8s.io/release"

// maxProgram is the maximum size of a download; kube-apiserver has about 100 MB.
const maxProgram = 1 << 30

// ErrNotFound is returned by Download if the mirror lacks a file.
var ErrNotFound = errors.New("404 Not Found")

// secure reports whether downloads from address are allowed. The checksums come from the same
// place, so only TLS protects them.
func secure(address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" || u.Host == "" {
		return false
	}
	// An unescaped / ? or # in a password would make its first part the host, and the rest a path.
	bareHost := u.User == nil && !strings.Contains(u.Host, ":")
	return bareHost || !strings.Contains(u.Path+u.RawQuery+u.Fragment, "@")
}

// Download puts the named binaries of a release into req.To, and verifies their checksums. req must be
// remote, and checked. Unlike Get, it neither runs them nor cleans up after an error.
func (s *Store) Download(ctx context.Context, req Request, names []string) error {
	s.out.Say("downloading Kubernetes %s from %s: %s", req.Version, Redacted(req.From), strings.Join(names, ", "))
	for i, name := range names {
		address := strings.Join([]string{req.From, req.Version, "bin", runtime.GOOS, s.cfg.Arch, name}, "/")
		task := s.out.Start()
		what := fmt.Sprintf("%s (%d of %d)", name, i+1, len(names))
		if err := s.fetchVerified(ctx, address, filepath.Join(req.To, name), func(n int64) {
			task.Update("%s: %d MB downloaded", what, n>>20)
		}); err != nil {
			task.Abort()
			return fmt.Errorf("download %s %s: %w", name, req.Version, err)
		}
		task.Done("%s: downloaded, checksum verified", what)
	}
	return nil
}

// fetchVerified downloads address to path. It returns an error unless the checksum from
// address.sha512, or else address.sha256, matches.
func (s *Store) fetchVerified(ctx context.Context, address, path string, tick func(int64)) error {
	newHash, ext := sha512.New, ".sha512"
	want, err := s.fetchSum(ctx, address+ext, sha512.Size)
	if errors.Is(err, ErrNotFound) {
		newHash, ext = sha256.New, ".sha256"
		want, err = s.fetchSum(ctx, address+ext, sha256.Size)
	}
	if err != nil {
		return fmt.Errorf("get its checksum: %w", err)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	defer f.Close()
	h := newHash()
	if err := s.fetch(ctx, address, maxProgram, io.MultiWriter(atomicfile.NewPacedWriter(f), h, &counter{tick: tick})); err != nil {
		return err
	}
	if got := hexSum(h); got != want {
		return fmt.Errorf("%s: its %s is %s, the release says %s", Redacted(address), ext[1:], got, want)
	}
	return f.Close()
}

// fetchSum returns the checksum at address, in hex. It has size bytes.
func (s *Store) fetchSum(ctx context.Context, address string, size int) (string, error) {
	var b strings.Builder
	if err := s.fetch(ctx, address, 4096, &b); err != nil {
		return "", err
	}
	return parseSum(Redacted(address), b.String(), size)
}

// parseSum returns the checksum in a file: either alone, or in the format of sha512sum.
func parseSum(where, text string, size int) (string, error) {
	fields := strings.Fields(text)
	if len(fields) == 0 {
		return "", fmt.Errorf("%s is empty", where)
	}
	got := strings.ToLower(fields[0])
	if raw, err := hex.DecodeString(got); err != nil || len(raw) != size {
		return "", fmt.Errorf("%s contains no checksum of %d bytes, but %.60q", where, size, text)
	}
	return got, nil
}

// fetch copies the content of address to w, up to limit bytes.
func (s *Store) fetch(ctx context.Context, address string, limit int64, w io.Writer) error {
	// Give up if the server stops sending, but do not limit the total time.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle := time.AfterFunc(time.Minute, func() { cancel(errors.New("the server sent nothing for a minute")) })
	defer idle.Stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	address = Redacted(address) // from here on it is only printed
	if err != nil {
		return fmt.Errorf("get %s: %w", address, withoutAddress(err))
	}
	resp, err := s.cfg.HTTP.Do(req)
	if err != nil {
		return fmt.Errorf("get %s: %w", address, cmp.Or(context.Cause(ctx), withoutAddress(err)))
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusNotFound:
		return fmt.Errorf("get %s: %w", address, ErrNotFound)
	case resp.StatusCode != http.StatusOK:
		return fmt.Errorf("get %s: %s", address, resp.Status)
	case resp.Request.URL.Scheme != "https":
		return fmt.Errorf("get %s: it leads to %s, which is not https", address, Redacted(resp.Request.URL.String()))
	}
	arrived := &counter{tick: func(int64) { idle.Reset(time.Minute) }}
	n, err := io.Copy(w, io.TeeReader(io.LimitReader(resp.Body, limit+1), arrived))
	switch {
	case err != nil:
		return fmt.Errorf("get %s: after %d bytes: %w", address, n, cmp.Or(context.Cause(ctx), err))
	case n > limit:
		return fmt.Errorf("get %s: it has more than %d bytes", address, limit)
	case ctx.Err() != nil: // the server may have ended the answer because of that
		return fmt.Errorf("get %s: %w", address, context.Cause(ctx))
	}
	return nil
}

// counter is a writer that reports the number of bytes so far to tick.
type counter struct {
	n    int64
	tick func(int64)
}

func (c *counter) Write(p []byte) (int, error) {
	c.n += int64(len(p))
	c.tick(c.n)
	return len(p), nil
}

func hexSum(h hash.Hash) string { return hex.EncodeToString(h.Sum(nil)) }

// credentials matches up to the last @ of an address with a scheme, or of one that lacks it and
// begins with USER:PASSWORD. Unlike a URL parser, it also finds a password that is not escaped.
var credentials = regexp.MustCompile(`(?s)^(?:(.*?://)|[^/]*:).*@`)

// Redacted returns a mirror's address for messages: without its password, and without its user
// name, which is often a token.
func Redacted(address string) string { return credentials.ReplaceAllString(address, "${1}xxxxx@") }

// withoutAddress removes the URL, which has the user name, from an error of net/http.
func withoutAddress(err error) error {
	if about, ok := errors.AsType[*url.Error](err); ok {
		return about.Err
	}
	return err
}
