package drill

import (
	"errors"
	"io/fs"

	"github.com/hactl/hactl/internal/base/jsonfile"
)

// kept is how many results a ledger keeps: the latest ones.
const kept = 100

// AppendToLedger adds a result to the ledger at path, without its events.
func AppendToLedger(path string, r Report) error {
	all, err := ReadLedger(path)
	if err != nil {
		return err
	}
	r.Events = nil
	all = append(all, &r)
	return jsonfile.Compact.Write(path, all[max(0, len(all)-kept):])
}

// ReadLedger returns the results in the ledger at path, the oldest first.
func ReadLedger(path string) ([]*Report, error) {
	all, err := jsonfile.Read[[]*Report](path)
	if errors.Is(err, fs.ErrNotExist) {
		return []*Report{}, nil
	}
	return all, err
}
