package collect

import (
	"path/filepath"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config/layout"
)

// Outside is the record of a machine that is not a member of its cluster.
type Outside struct {
	Why     string   `json:"why"`               // empty: it is a member
	Stopped []string `json:"stopped,omitempty"` // the units that were stopped for that reason
}

// OutsideFile is the path of the record.
func OutsideFile(l layout.Layout) string { return filepath.Join(l.State(), layout.OutsideName) }

// ReadOutside returns the record. A machine without one is a member, or does not know.
func ReadOutside(l layout.Layout) Outside {
	o, _ := jsonfile.Read[Outside](OutsideFile(l)) // treat a damaged record as missing: the agent will write it again
	return o
}
