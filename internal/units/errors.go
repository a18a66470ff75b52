package units

import "errors"

// These errors are returned by every Manager, with the unit's name.
var (
	// ErrNoUnit is returned for an unknown unit.
	ErrNoUnit = errors.New("no such unit")
	// ErrNotRunning is returned if a unit to be signalled has no process.
	ErrNotRunning = errors.New("not running")
)
