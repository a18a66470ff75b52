package kubeconfig

import "errors"

var (
	// errTaken is returned if something other than the file's forwarder listens on its port.
	errTaken = errors.New("another program has this port")
	// errNotReady is returned if an API server answers that it is not ready.
	errNotReady = errors.New("not ready")
)
