package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/prometheus/procfs"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/singleton"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// wrapper is the main function of a static pod's wrapper, which hactl's units run.
func wrapper(args []string) error {
	pod, err := staticpod.Parse(args)
	if err != nil {
		return usage("%w", err)
	}
	runtime.GOMAXPROCS(1)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	cfg := staticpod.Config{Pod: pod, Env: os.Environ(), Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	if os.Getenv("NOTIFY_SOCKET") != "" {
		cfg.Notify = func(state string) {
			if _, err := daemon.SdNotify(false, state); err != nil {
				cfg.Logger.Warn("the supervisor could not be notified", "state", state, "err", err)
			}
		}
	}
	return staticpod.Run(ctx, cfg)
}

// frozen reports whether a signal has stopped the command, or the program in its pod, which is no descendant.
func frozen(command []string) bool {
	if pod, err := staticpod.Parse(command); err == nil {
		pid, _ := staticpod.Process(pod.Layout, pod.Name)
		if program, err := procfs.NewProc(pid); err == nil {
			if stat, err := program.Stat(); err == nil && stat.State == "T" {
				return true
			}
		}
	}
	return process.DescendantStopped()
}

// podWork is a command that is a wrapper. One that was killed leaves its manifest, which starts nothing,
// but would show a pod on a master without the lease.
type podWork struct {
	*singleton.Child
	pod staticpod.Pod
	log *slog.Logger
}

// Clean removes such a manifest.
func (w podWork) Clean(context.Context) error {
	if err := staticpod.Sweep(w.pod.Layout, w.pod.Name); err != nil {
		w.log.Warn("the manifest stays, but its program cannot start", "err", err)
	}
	return nil
}

// podStartTimeout is how long a master keeps a lease without a program. The crash budget would never end that: a
// wrapper only fails after its probe's grace. It is more than a kubelet needs after a boot or a crash.
const podStartTimeout = 25 * time.Second

// Lead implements singleton.Work.
func (w podWork) Lead(ctx context.Context, term *lease.Term) error {
	attendant := staticpod.Attendant{Pod: w.pod, Lost: term.Lost(), StartTimeout: podStartTimeout}
	err := attendant.Run(ctx, func(ctx context.Context) error { return w.Child.Lead(ctx, term) })
	_ = w.Clean(ctx)
	if errors.Is(err, staticpod.ErrNotStarted) {
		w.log.Warn("the lease is handed over", "err", err, "hint", "journalctl -u kubelet")
		return &lease.Yield{Reason: err.Error()}
	}
	return err
}
