//go:build !linux

package adopt

import (
	"errors"
	"net/netip"
)

// divert needs Linux.
func divert(map[netip.AddrPort]netip.AddrPort) error { return errors.ErrUnsupported }

// undivert has nothing to do.
func undivert() error { return nil }
