package chain

import "errors"

var (
	// ErrGap is returned, wrapped, if pieces are missing between a base and the wanted revision.
	ErrGap = errors.New("changes are missing")
	// ErrForeign is returned, wrapped, for an intact piece that does not continue the ones before it.
	ErrForeign = errors.New("it belongs to another cluster, or to another history of this one")
)
