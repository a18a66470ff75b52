//go:build !linux

package link

import (
	"errors"
	"net"
)

// SYNs exists only on Linux.
type SYNs struct{}

// KeepSYNs fails.
func (Link) KeepSYNs() (*SYNs, error) { return nil, errors.ErrUnsupported }

// Close does nothing.
func (*SYNs) Close() error { return nil }

// Forward fails.
func (*SYNs) Forward(net.HardwareAddr) error { return errors.ErrUnsupported }
