//go:build !linux

package pods

import (
	"context"
	"net/netip"
)

// Run only reports that it needs Linux.
func Run(ctx context.Context, cfg Config) {
	cfg.Logger.ErrorContext(ctx, "the way to the kubernetes Service", "state", failed+"nftables needs Linux")
}

// VXLANSources returns none.
func VXLANSources() ([]netip.Addr, error) { return nil, nil }
