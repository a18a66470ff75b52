package staticpod

import "errors"

// ErrEnded is returned by Run if the program has run, and ended without being asked to.
var ErrEnded = errors.New("the pod's process has ended")

// ErrNotStarted is returned by Attendant.Run if the pod has had no program for too long.
var ErrNotStarted = errors.New("the kubelet has not started the pod")
