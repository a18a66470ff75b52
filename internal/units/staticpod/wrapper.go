package staticpod

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/sleep"
)

// Config is what a wrapper needs.
type Config struct {
	Pod Pod
	Env []string // of the program; it is not in the manifest
	// Notify gets the wrapper's status and the program's notifications, in the format of sd_notify; nil:
	// the program gets no socket for them.
	Notify func(state string)
	// ReplaceAfter is how long the kubelet may take to restart a container that has ended since the boot.
	// Then the pod is replaced, because the kubelet's pauses grow to five minutes. Default 15s; its first is 10s.
	ReplaceAfter time.Duration
	// RenameAfter is how long the kubelet may take to start any pod. Then that gets another name, because a
	// kubelet that has not reached an API server yet never removes the earlier one with the same. Default 45s.
	// Such a kubelet needs 20s for any pod: see design/decisions/0041.
	RenameAfter time.Duration
	Logger      *slog.Logger // nil: nothing is logged
}

// compareEvery is how often the manifest is compared with what it should be.
const compareEvery = time.Second

// removalTime is how long a wrapper waits after its predecessor has stopped. If the kubelet still has that
// one's pod, it only looks at the new one again after 10 to 15 s.
const removalTime = 3 * time.Second

// startTime is systemd's default limit for a start. The program gets all of it, however late the kubelet was.
const startTime = 90 * time.Second

// Run is the wrapper: it has the kubelet run the program once. When ctx ends, it sends the program SIGTERM,
// waits for it without a limit, removes the manifest and returns nil. If the program ends by itself, Run
// returns ErrEnded, wrapped, and leaves the manifest for the next wrapper.
func Run(ctx context.Context, cfg Config) error {
	p := cfg.Pod
	dir := runtimeDir(p.Layout, p.Name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	before, err := os.Stat(filepath.Join(dir, recordFile)) // a boot removes it
	ranBefore := err == nil && before.Size() > 0
	if err == nil && !ranBefore && !sleep.For(ctx, min(removalTime, removalTime-time.Since(before.ModTime()))) {
		return nil
	}
	record, err := newRecord(dir)
	if err != nil {
		return err
	}
	defer record.Close()
	d, err := openSockets(dir, cfg.Env, cfg.Notify)
	if err != nil {
		return err
	}
	defer d.close()
	s := &wrapper{Config: cfg, log: cmp.Or(cfg.Logger, logging.Discard()).With("pod", p.Name), sockets: d, record: record}
	if s.mounts, err = p.mounts(); err != nil {
		return err
	}
	return s.run(ctx, ranBefore)
}

type wrapper struct {
	Config
	log     *slog.Logger
	sockets *sockets
	record  *os.File
	mounts  []mount

	manifest manifest
	program  *program         // nil: it has not started
	ended    <-chan error     // of the program
	replace  <-chan time.Time // the end of ReplaceAfter
	rename   <-chan time.Time // and of RenameAfter
}

func (s *wrapper) run(ctx context.Context, ranBefore bool) (err error) {
	var inherited bool
	s.manifest, inherited = s.Pod.inherit(s.mounts)
	if !inherited {
		err = s.newPod("")
	} else if ranBefore {
		s.replace = time.After(cmp.Or(s.ReplaceAfter, 15*time.Second))
	}
	s.rename = time.After(cmp.Or(s.RenameAfter, 45*time.Second))
	s.notify("STATUS=waiting for the kubelet to start the pod")
	tick := time.NewTicker(compareEvery)
	defer tick.Stop()
	for err == nil {
		select {
		case <-ctx.Done():
			return s.stop()
		case why := <-s.ended:
			return cmp.Or(why, fmt.Errorf("%w%s", ErrEnded, logTail(s.Pod)))
		case e := <-s.sockets.entries:
			err = s.admit(e)
		case <-s.replace:
			s.log.Warn("the kubelet has not restarted the container: the pod is replaced")
			err = s.newPod("")
		case <-s.rename:
			s.log.Warn("the kubelet has not started the pod: it gets another name; see journalctl -u kubelet")
			err = s.newPod("-" + strings.ToLower(rand.Text()[:4]))
		case <-tick.C:
			if wrote, err := s.manifest.install(); wrote {
				s.log.Warn("the manifest was changed or removed, and is written again", "path", s.manifest.file, "err", err)
			}
		}
	}
	return err
}

func (s *wrapper) newPod(suffix string) (err error) {
	if s.manifest, err = s.Pod.newManifest(s.mounts, suffix); err != nil {
		return err
	}
	if _, err := s.manifest.install(); err != nil {
		return fmt.Errorf("install the manifest: %w", err)
	}
	s.log.Info("the manifest is installed", "path", s.manifest.file)
	return nil
}

// admit lets a container start the program, if it is the first that this manifest has made.
func (s *wrapper) admit(e entry) error {
	if s.program != nil || !e.asksFor(s.manifest.ticket, s.Pod.Command) {
		_ = e.conn.Close()
		return nil
	}
	p, err := s.sockets.admit(e)
	if err != nil {
		s.log.Warn("a container has ended before its program started", "err", err)
		return nil
	}
	s.program, s.ended, s.replace, s.rename = p, p.ended, nil, nil
	s.log.Info("the program runs; kubectl logs has its messages", "pid", p.Pid)
	s.notify(fmt.Sprintf("STATUS=\nEXTEND_TIMEOUT_USEC=%d", startTime.Microseconds()))
	_, err = s.record.WriteString(strconv.Itoa(p.Pid))
	return err
}

// stop signals the program itself. Removing the manifest first would depend on the kubelet, whose
// second SIGTERM would make an API server drop its requests.
func (s *wrapper) stop() error {
	if s.program != nil {
		// If this fails it has ended.
		_ = errors.Join(s.program.Signal(syscall.SIGTERM), s.program.Signal(syscall.SIGCONT))
		if err := <-s.ended; err != nil {
			s.log.Warn("the program had not started", "err", err)
		}
	}
	return errors.Join(ondisk.Remove(s.manifest.file), s.record.Truncate(0)) // for removalTime
}

func (s *wrapper) notify(state string) {
	if s.Notify != nil {
		s.Notify(state)
	}
}

// Try returns nil if the kubelet can start the pod before ctx ends. Its program must end by itself.
func Try(ctx context.Context, p Pod) error {
	err := Run(ctx, Config{Pod: p})
	switch {
	case errors.Is(err, ErrEnded):
		err = nil
	case err == nil:
		err = context.Cause(ctx)
	}
	return errors.Join(err, Sweep(p.Layout, p.Name))
}

// logTail returns the end of the pod's newest log, for the unit's journal: kubectl logs needs the API
// server that may just have ended.
func logTail(p Pod) string {
	files, _ := filepath.Glob(p.Layout.Under(filepath.Join("/var/log/pods", "kube-system_"+p.Name+"-*", p.Name, "*.log")))
	var newest string
	var at time.Time
	var size int64
	for _, file := range files {
		if fi, err := os.Stat(file); err == nil && fi.ModTime().After(at) {
			newest, at, size = file, fi.ModTime(), fi.Size()
		}
	}
	f, err := os.Open(newest)
	if err != nil {
		return ""
	}
	defer f.Close()
	b := make([]byte, 4096)
	n, _ := f.ReadAt(b, max(size-int64(len(b)), 0))
	lines := strings.Split(strings.TrimSpace(string(b[:n])), "\n")
	return "; the end of " + newest + ":\n" + strings.Join(lines[max(len(lines)-5, 0):], "\n")
}
