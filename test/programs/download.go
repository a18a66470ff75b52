package programs

import (
	"context"
	"errors"
	"runtime"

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
