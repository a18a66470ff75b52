package bootstrap

import (
	"context"

	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/retire"
)

// These names have moved to other packages, and go when their last user has followed.

// BackupDirs has moved.
var BackupDirs = converge.BackupDirs

// Config has moved.
type Config = converge.Config

// Leave has moved.
var Leave = retire.LeaveMaster

// LeaveHardwareWatchdog has moved.
var LeaveHardwareWatchdog = converge.LeaveHardwareWatchdog

// LoadConfig has moved.
var LoadConfig = local.LoadConfig

// Plan has moved.
var Plan = converge.Plan

// ResetConfig is what Reset needs.
type ResetConfig struct{ Config }

// Reset has moved.
func Reset(ctx context.Context, cfg ResetConfig) (*converge.Result, error) {
	return retire.ResetMaster(ctx, cfg.Config, false)
}

// Socket has moved.
const Socket = converge.Socket
