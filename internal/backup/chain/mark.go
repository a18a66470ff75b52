package chain

import (
	"context"
	"io"

	"github.com/hactl/hactl/internal/backup"
)

// markName is the file with the name of the last piece that was pruned. In a bucket with versioning, each pruned
// piece leaves a delete marker, and a listing from the start would have to pass millions of them.
const markName = "pruned"

// readMark returns the name up to which f has no pieces; empty: that is unknown, which only costs time.
func readMark(ctx context.Context, f backup.Folder) string {
	r, err := f.Open(ctx, markName)
	if err != nil {
		return ""
	}
	defer r.Close()
	text, _ := io.ReadAll(io.LimitReader(r, 1<<10)) // a part of a name is none
	if _, ok := parseName(string(text)); !ok {
		return ""
	}
	return string(text)
}

func writeMark(ctx context.Context, f backup.Folder, last Name) error {
	if _, ok := f.(backup.Versioned); !ok {
		return nil
	}
	return f.Put(ctx, markName, []byte(last.String()))
}
