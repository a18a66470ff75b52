package etcddata

import (
	"github.com/hactl/hactl/internal/config/layout"
	proc "github.com/hactl/hactl/internal/units/process"
)

// exchangeFile is in the state directory.
const exchangeFile = layout.EtcdExchangedName

// Exchange is the last time that a machine's data was replaced. A process that is older
// may still have the old data in a cache, and does not notice: it only asks for later revisions.
type Exchange struct {
	At proc.Moment `json:"at"`
	// OtherHistory says that the new data does not continue the old data.
	OtherHistory bool `json:"otherHistory,omitempty"`
}

// LastExchange returns false if the data has never been replaced.
func LastExchange(stateDir string) (e Exchange, ok bool) {
	ok = readJSON(stateDir, exchangeFile, &e)
	return e, ok
}

// NoteExchange records an Exchange. It must follow the new intent: until that is written, the old cluster can be reached.
func NoteExchange(stateDir string, otherHistory bool) error {
	now, err := proc.Now()
	if err != nil {
		return err
	}
	return writeJSON(stateDir, exchangeFile, Exchange{now, otherHistory})
}
