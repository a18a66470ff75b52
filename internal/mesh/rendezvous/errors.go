package rendezvous

import "errors"

// Errors that SecretsOf and ConfigOf return, wrapped.
var (
	// ErrUnknown is returned if no machine with that name takes part.
	ErrUnknown = errors.New("no machine with that name is here")
	// ErrRefused is returned, with the reason, if the other machine refuses to answer this one.
	ErrRefused = errors.New("it refused")
	// ErrNone is returned if the other machine has no secrets.
	ErrNone = errors.New("it has no secrets")
	// ErrNoAnswer is returned if the other machine did not respond in time.
	ErrNoAnswer = errors.New("it did not respond")
)
