package addons

import "errors"

var (
	// ErrNotFound is returned for a name that no add-on has.
	ErrNotFound = errors.New("no such add-on")
	// ErrInvalid is returned for a name, a policy or a set of objects that cannot be stored, which
	// includes one beyond the limits.
	ErrInvalid = errors.New("invalid add-on")
	// ErrNewer is returned for a record in a format that only a later hactl knows.
	ErrNewer = errors.New("written by a newer hactl")
	// ErrUnreadable is returned for a value that is damaged, or encrypted with another key.
	ErrUnreadable = errors.New("unreadable")
	// ErrChanged is returned when a record is no longer the one that the caller has read.
	ErrChanged = errors.New("the add-on has changed")
	// ErrFenced is returned to an applier whose lease has ended.
	ErrFenced = errors.New("this master no longer applies the add-ons")
)
