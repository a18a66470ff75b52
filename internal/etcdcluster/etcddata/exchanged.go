package etcddata

import (
	"path/filepath"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config/layout"
	proc "github.com/hactl/hactl/internal/units/process"
)

// Exchange is the last time that a machine's data was replaced. A process that is older
// may still have the old data in a cache, and does not notice: it only asks for later revisions.
type Exchange struct {
	At proc.Moment `json:"at"`
	// OtherHistory says that the new data does not continue the old data.
	OtherHistory bool `json:"otherHistory,omitempty"`
}

// LastExchange returns false if the data has never been replaced.
func LastExchange(stateDir string) (e Exchange, ok bool) {
	e, err := jsonfile.Read[Exchange](filepath.Join(stateDir, layout.EtcdExchangedName))
	return e, err == nil
}

// NoteExchange records an Exchange. It must follow the new intent: until that is written, the old cluster can be reached.
func NoteExchange(stateDir string, otherHistory bool) error {
	now, err := proc.Now()
	if err != nil {
		return err
	}
	return writeJSON(stateDir, layout.EtcdExchangedName, Exchange{now, otherHistory})
}
