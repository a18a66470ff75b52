package drill

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// kept is how many results a ledger keeps: the latest ones.
const kept = 100

// Keep adds a result to the ledger at path, without its events.
func Keep(path string, r Report) error {
	all, err := Kept(path)
	if err != nil {
		return err
	}
	r.Events = nil
	all = append(all, &r)
	text, err := json.Marshal(all[max(0, len(all)-kept):])
	if err != nil {
		return err
	}
	return atomicfile.Write(path, text, 0o600)
}

// Kept returns the results in the ledger at path, the oldest first.
func Kept(path string) ([]*Report, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return []*Report{}, nil
	}
	var all []*Report
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	return all, err
}
