//go:build !linux

package divert

import (
	"errors"
	"net/netip"
)

// Set needs Linux.
func Set(netip.AddrPort, ...netip.AddrPort) error { return errors.ErrUnsupported }

// Lift has nothing to do.
func Lift() error { return nil }

// Remove has nothing to do.
func Remove() error { return nil }
