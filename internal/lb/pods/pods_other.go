//go:build !linux

package pods

import "context"

// Run only reports that it needs Linux.
func Run(ctx context.Context, cfg Config) {
	cfg.Logger.ErrorContext(ctx, "the way to the kubernetes Service", "state", failed+"nftables needs Linux")
}
