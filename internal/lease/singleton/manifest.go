package singleton

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/systemd"
)

// The defaults of ManifestConfig.
const (
	DefaultManifestEvery     = 5 * time.Second
	DefaultManifestLockDelay = 30 * time.Second
)

// ManifestConfig is a file that exists while the lock is held: a static pod's manifest in
// kubelet's directory.
type ManifestConfig struct {
	Source, Dest string
	// Every is how often Dest is compared with Source, and written again if they differ.
	// Default 5s.
	Every time.Duration
	// Stopped returns nil once the manifest's pod has stopped, which takes longer than the
	// removal of the file. If it is nil, a stop is never confirmed, and the next holder waits
	// for the lock delay.
	Stopped func(ctx context.Context) error
	// StopGrace is how long the pod may take to stop if the lease is not lost, because renewals
	// go on meanwhile. Default 40s: a pod has 30s to stop unless its manifest says otherwise.
	StopGrace time.Duration
	Health    *Health       // of the pod; if it is unhealthy, the lock is handed over. nil: no probes
	StopTime  time.Duration // the lease's
	// Systemd starts the supervisor in its own unit, so that it survives if our unit is frozen or
	// killed. nil: the supervisor is a child process.
	Systemd *systemd.Manager
	Logger  *slog.Logger
	Events  Events
}

// Manifest installs and removes a file. Its method Lead is for lease.Elector.Run.
type Manifest struct {
	cfg  ManifestConfig
	self string // this binary, for a supervisor in its own unit
}

// NewManifest returns an error if the source cannot be read, or if no file can be written to the
// directory of the destination.
func NewManifest(cfg ManifestConfig) (*Manifest, error) {
	if cfg.Source == "" || cfg.Dest == "" {
		return nil, errors.New("manifest: give both the source and the destination file")
	}
	src, err := filepath.Abs(cfg.Source)
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	dst, err := filepath.Abs(cfg.Dest)
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	if src == dst {
		return nil, errors.New("manifest: source and destination are the same file")
	}
	if data, err := os.ReadFile(src); err != nil {
		return nil, fmt.Errorf("manifest: source: %w", err)
	} else if len(bytes.TrimSpace(data)) == 0 {
		return nil, fmt.Errorf("manifest: source %s: empty", src)
	}
	if err := writable(filepath.Dir(dst)); err != nil {
		return nil, fmt.Errorf("manifest: destination: %w", err)
	}
	cfg.Every = cmp.Or(cfg.Every, DefaultManifestEvery)
	cfg.StopGrace = cmp.Or(cfg.StopGrace, 40*time.Second)
	cfg.StopTime = cmp.Or(cfg.StopTime, lease.DefaultStopTime)
	var self string
	if cfg.Systemd != nil {
		if self, err = systemd.Executable(); err != nil {
			return nil, err
		}
	}
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	cfg.Source, cfg.Dest = src, dst
	if dir := filepath.Dir(dst); !volatile(dir) {
		cfg.Logger.Warn("a power cut leaves the manifest, and kubelet starts its pod at the next boot before podmaster can take it away",
			"path", dst, "hint", "a staticPodPath below /run, and tmpfiles.d to make it")
	}
	return &Manifest{cfg: cfg, self: self}, nil
}

// volatile reports whether the contents of dir are lost at a power cut.
func volatile(dir string) bool {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return false
	}
	return fs.Type == unix.TMPFS_MAGIC || fs.Type == unix.RAMFS_MAGIC
}

// writable returns an error if no file can be created in dir. Its test file begins with a dot,
// because kubelet ignores such files.
func writable(dir string) error {
	f, err := os.CreateTemp(dir, ".podmaster-*")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// Clean removes the file of an earlier podmaster, because it may exist only where the lock is
// held. It returns lease.ErrUnconfirmed if the pod may still be running.
func (m *Manifest) Clean(ctx context.Context) error { return m.remove(ctx) }

// Lead installs the file for one lease; see lease.Elector.Run. A supervisor removes the file at the lease's
// deadline, or when podmaster dies.
func (m *Manifest) Lead(ctx context.Context, term *lease.Term) error {
	margin := m.cfg.StopTime / 2
	deadline, _ := term.Deadline()
	s, err := m.startSupervisor(ctx, deadline-margin)
	if err != nil {
		return errors.Join(&lease.Yield{Reason: err.Error()}, err)
	}
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	go s.follow(background, term, margin, nil)
	why := m.keepInstalled(ctx, background, term, s)
	err = m.stop(ctx, term)
	// The supervisor removes the file once more and exits. If it hangs in its own unit, it may
	// remove the file of a later lease, which is then written again.
	if err := s.finish(m.cfg.StopTime / 4); err != nil {
		m.cfg.Logger.Warn("the supervisor of the manifest does not exit", "err", err)
	}
	call(m.cfg.Events.Ended, why.Error())
	if err != nil || errors.Is(why, errStopped) {
		return err
	}
	return why
}

// startSupervisor starts the supervisor, in its own unit if possible.
func (m *Manifest) startSupervisor(ctx context.Context, deadline time.Duration) (*supervised, error) {
	job := supervisorJob{File: supervisedFile(m.cfg.Dest), Deadline: deadline}
	if m.cfg.Systemd != nil {
		s, err := startSupervisedInUnit(ctx, m.cfg.Systemd.StartHelper, m.self, m.cfg.Dest, job)
		if err == nil || ctx.Err() != nil {
			return s, err
		}
		m.cfg.Logger.Warn("the manifest's supervisor has no unit of its own: what freezes podmaster's freezes it too", "err", err)
	}
	return startSupervised(ctx, defaultSupervisor(), job, nil)
}

// keepInstalled installs the file and keeps it up to date until there is a reason to stop, which it
// returns. background lasts longer than ctx, for the probes.
func (m *Manifest) keepInstalled(ctx, background context.Context, term *lease.Term, s *supervised) error {
	install := func() error {
		deadline, _ := term.Deadline()
		return m.install(deadline - m.cfg.StopTime/2)
	}
	if err := install(); err != nil {
		return &lease.Yield{Reason: err.Error()}
	}
	m.cfg.Logger.Info("the manifest is installed", "path", m.cfg.Dest)
	call(m.cfg.Events.Started, 0)
	sick := make(chan error, 1)
	if m.cfg.Health != nil {
		go m.cfg.Health.watch(background, sick, m.cfg.Events.Health, nil)
	}
	tick := time.NewTicker(m.cfg.Every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			// If the source cannot be read for a moment, the pod may continue.
			if err := install(); err != nil {
				m.cfg.Logger.Warn("the manifest cannot be refreshed", "err", err)
			}
		case err := <-sick:
			return &lease.Yield{Reason: "unhealthy: " + err.Error()}
		case <-s.ended:
			return &lease.Yield{Reason: "the supervisor ended and took the manifest away"}
		case <-ctx.Done():
			return errStopped
		}
	}
}

var errStopped = errors.New("stopped")

// stop removes the file and waits until the pod has stopped: for StopGrace, but only for a quarter
// of StopTime once the lease is lost, because the elector needs an answer then.
func (m *Manifest) stop(ctx context.Context, term *lease.Term) error {
	wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), m.cfg.StopGrace)
	defer cancel()
	go cancelAfterLoss(wait, cancel, term.Lost(), m.cfg.StopTime/4)
	return m.remove(wait)
}

// install copies the source to the destination if they differ, but not after until: a process
// that was frozen must not write the file after its lease. It writes a temporary file and
// renames it. The mode is 0600, because a manifest may contain secrets.
func (m *Manifest) install(until time.Duration) error {
	want, err := os.ReadFile(m.cfg.Source)
	if err != nil {
		return fmt.Errorf("read manifest: %w", err)
	}
	have, err := os.ReadFile(m.cfg.Dest)
	switch {
	case err == nil && bytes.Equal(have, want):
		return nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("read installed manifest: %w", err)
	}
	if (lease.Boottime{}).Now() >= until {
		return errors.New("install manifest: the lease has ended")
	}
	if err := atomicfile.Write(m.cfg.Dest, want, 0o600); err != nil {
		return fmt.Errorf("install manifest: %w", err)
	}
	return nil
}

// remove removes the file and waits until the pod has stopped.
func (m *Manifest) remove(ctx context.Context) error {
	if err := ondisk.Remove(m.cfg.Dest); err != nil {
		return fmt.Errorf("%w: remove manifest: %w", lease.ErrUnconfirmed, err)
	}
	if err := atomicfile.SyncDir(filepath.Dir(m.cfg.Dest)); err != nil {
		return fmt.Errorf("%w: remove manifest: %w", lease.ErrUnconfirmed, err)
	}
	if m.cfg.Stopped == nil {
		return fmt.Errorf("%w: no health URL tells when the pod has stopped", lease.ErrUnconfirmed)
	}
	for {
		err := m.cfg.Stopped(ctx)
		if err == nil {
			return nil
		}
		if !sleep.For(ctx, 100*time.Millisecond) {
			return fmt.Errorf("%w: %w", lease.ErrUnconfirmed, err)
		}
	}
}
