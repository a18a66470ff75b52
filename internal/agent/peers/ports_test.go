package peers

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/config/layout"
)

// Without certificates, each check only logs a line.
func TestPortsAreCheckedEveryMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for d, want := range map[time.Duration]int{59 * time.Second: 1, 61 * time.Second: 2} {
			var log strings.Builder
			logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
			ctx, cancel := context.WithTimeout(t.Context(), d)
			err := (&Ports{Env: part.Env{Layout: layout.Layout{Root: t.TempDir()}, Logger: logger}}).Run(ctx)
			cancel()
			if got := strings.Count(log.String(), "cannot check"); err != nil || got != want {
				t.Errorf("%d checks in %v, want %d; %v", got, d, want, err)
			}
		}
	})
}
