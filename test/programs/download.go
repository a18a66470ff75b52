package programs

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/binaries"
)

// release returns the order for the official release of set.
func (s *Store) release(set Set) (binaries.Request, error) {
	from := s.cfg.Getenv("HACTL_KUBE_RELEASE_URL")
	o := binaries.Request{Version: set.Version, From: from}
	if o.Check() != nil || !o.Remote() {
		return o, exitcode.Errorf(exitcode.Usage, "HACTL_KUBE_RELEASE_URL=%s: want an https address", binaries.Redacted(from)).
			WithHint("unset it for the official release")
	}
	return o, nil
}

// releaseDir returns the directory in the cache for the official release of set.
func (s *Store) releaseDir(set Set) (string, error) {
	o, err := s.release(set)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256([]byte(o.From))
	return filepath.Join(s.cfg.Cache, set.Name, fmt.Sprintf("%s-release-%s-%s-%x", set.Version, runtime.GOOS, s.cfg.Arch, sum[:4])), nil
}

// reachTimeout allows for one lost DNS query, which the resolver repeats after five seconds.
const reachTimeout = 8 * time.Second

// reach returns an error unless the release's server begins to send set's first program.
func (s *Store) reach(ctx context.Context, set Set) error {
	o, err := s.release(set)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, reachTimeout, fmt.Errorf("no answer within %v", reachTimeout))
	defer cancel()
	address := strings.Join([]string{o.From, o.Version, "bin", runtime.GOOS, s.cfg.Arch, set.Programs[0].Name}, "/")
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	var resp *http.Response
	if err == nil {
		resp, err = s.cfg.HTTP.Do(req)
	}
	if withAddress, ok := errors.AsType[*url.Error](err); ok {
		err = withAddress.Err // the address may have a login
	}
	if err != nil {
		return fmt.Errorf("get %s: %w", binaries.Redacted(address), err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("get %s: %s", binaries.Redacted(address), resp.Status)
	}
	return nil
}

// download fills dir with the official release of set.
func (s *Store) download(ctx context.Context, set Set, dir string) error {
	o, err := s.release(set)
	if err != nil {
		return err
	}
	o.To = dir
	out := s.cfg.Progress
	mirror := binaries.New(binaries.Config{Arch: s.cfg.Arch, Stderr: out.W, Name: out.Name, Terminal: out.Terminal, HTTP: s.cfg.HTTP})
	switch err := mirror.Download(ctx, o, names(set)); {
	case err == nil:
		return nil
	case errors.Is(err, binaries.ErrNotFound):
		return exitcode.Errorf(exitcode.Failed, "%w", err).
			WithHint("check whether %s has %s for %s/%s; KUBE=source builds it", binaries.Redacted(o.From), set.Version, runtime.GOOS, s.cfg.Arch)
	default:
		return exitcode.Errorf(exitcode.Failed, "%w", err).
			WithHint("run the same command again, or use KUBE=source to build from source; nothing was installed")
	}
}
