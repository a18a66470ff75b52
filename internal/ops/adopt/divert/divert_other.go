//go:build !linux

package divert

import (
	"errors"
	"net/netip"
)

// Set needs Linux.
func Set(map[netip.AddrPort]netip.AddrPort) error { return errors.ErrUnsupported }

// Remove has nothing to do.
func Remove() error { return nil }
