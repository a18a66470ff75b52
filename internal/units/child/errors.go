package child

import "errors"

var (
	// ErrInUse is returned by Run if another supervisor uses the socket.
	ErrInUse = errors.New("another supervisor runs here")
	// ErrStopping is returned by commands before the supervisor runs, and once it is stopping.
	ErrStopping = errors.New("the supervisor is not running")
	// ErrUnkillable is returned if a process still exists 10 s after SIGKILL.
	ErrUnkillable = errors.New("did not end after SIGKILL")
	// ErrNoProcess is returned if no unit has a process with the given name.
	ErrNoProcess = errors.New("no such process")
	// ErrUnreachable is returned by Client if nobody responds on the socket.
	ErrUnreachable = errors.New("no supervisor responds")
)
