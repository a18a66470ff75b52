package staticpod

import "errors"

// ErrEnded is returned by Run if the program has run, and ended without being asked to.
var ErrEnded = errors.New("the pod's process has ended")
