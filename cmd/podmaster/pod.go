package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/singleton"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// standIn is the main function of a static pod's stand-in, which hactl's units run.
func standIn(args []string) error {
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

// podWork is a command that is a stand-in. One that was killed leaves its manifest, which starts nothing,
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

// Lead implements singleton.Work.
func (w podWork) Lead(ctx context.Context, term *lease.Term) error {
	err := w.Child.Lead(ctx, term)
	_ = w.Clean(ctx)
	return err
}
