package kubetasks

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube/eviction"
)

// auditMargin is room for the current audit log, and for one that has just been rotated.
const auditMargin = 200 << 20

// AuditLimit keeps the audit logs from growing while their disk is near the kubelet's eviction threshold: each newly
// rotated file then displaces the oldest. So whoever fills the disk cannot erase them all.
type AuditLimit struct {
	Dir    string
	Logger *slog.Logger
}

// Run returns when ctx ends.
func (a AuditLimit) Run(ctx context.Context) (err error) {
	for kept := len(a.rotated()); err == nil && sleep.For(ctx, time.Minute); {
		room, watched := eviction.Room(a.Dir)
		kept, err = a.trim(kept, watched && room < auditMargin)
	}
	return err
}

// rotated returns the oldest first.
func (a AuditLimit) rotated() []string {
	files, _ := filepath.Glob(filepath.Join(a.Dir, "audit-????-??-??T??-??-??.???.log")) // the pattern is valid
	return files
}

// trim gets and returns the number of rotated files.
func (a AuditLimit) trim(before int, short bool) (int, error) {
	files := a.rotated()
	for ; short && len(files) > max(before, 1); files = files[1:] {
		a.Logger.Warn("the disk is near the kubelet's eviction threshold, so the oldest audit log is deleted early", "file", files[0])
		if err := ondisk.Remove(files[0]); err != nil {
			return 0, err
		}
	}
	return len(files), nil
}
