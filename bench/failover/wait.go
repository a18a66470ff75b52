package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

// longest is how long most things may take.
const longest = time.Minute

// waitFor calls try until it returns nil. The pauses leave the processors to what it waits for.
func waitFor(ctx context.Context, what string, try func() error) error {
	return waitWithin(ctx, longest, what, try)
}

func waitWithin(ctx context.Context, limit time.Duration, what string, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	var last error
	for {
		err := try()
		if err == nil {
			if took := time.Since(began); last != nil && took > 3*time.Second {
				fmt.Fprintf(os.Stderr, "  waited %.0f s for %s: %.150s\n", took.Seconds(), what, strings.ReplaceAll(last.Error(), "\n", " "))
			}
			return nil
		}
		if ctx.Err() == nil || last == nil { // otherwise it only says that the time is over
			last = err
		}
		pause(ctx, time.Second/2)
		if ctx.Err() != nil {
			return fmt.Errorf("waiting for %s: %w", what, last)
		}
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// calm waits until the processors have nothing urgent to do for half of the time, but at most half
// a second, so that nothing is measured while a repaired program starts.
func calm(ctx context.Context) error {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return err
	}
	for end := time.Now().Add(time.Second / 2); time.Now().Before(end) && ctx.Err() == nil; {
		old, err := fs.Stat()
		if err != nil {
			return err
		}
		pause(ctx, 200*time.Millisecond)
		now, err := fs.Stat()
		if err != nil {
			return err
		}
		if urgent(now.CPUTotal)-urgent(old.CPUTotal) <= free(now.CPUTotal)-free(old.CPUTotal) {
			return nil
		}
	}
	return ctx.Err()
}

func urgent(t procfs.CPUStat) float64 { return t.User + t.System + t.IRQ + t.SoftIRQ + t.Steal }
func free(t procfs.CPUStat) float64   { return t.Idle + t.Iowait + t.Nice }
