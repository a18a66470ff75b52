package chain

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/backup"
)

// Name describes a piece without a key.
type Name struct {
	First, Last int64     // its revisions
	Time        time.Time // the latest of their times
	Keys        bool      // it changes the cluster's keys or files
}

const nameTime = "20060102T150405.000Z"

var nameForm = regexp.MustCompile(`^(\d{19})-(\d{1,19})-(\d{8}T\d{6}\.\d{3}Z)(-keys)?\.zst\.age$`)

// String is the file's name. Names sort by their last revision.
func (n Name) String() string {
	keys := ""
	if n.Keys {
		keys = "-keys"
	}
	return fmt.Sprintf("%019d-%d-%s%s.zst.age", n.Last, n.First, n.Time.UTC().Format(nameTime), keys)
}

func parseName(text string) (Name, bool) {
	f := nameForm.FindStringSubmatch(text)
	if f == nil {
		return Name{}, false
	}
	// A field that cannot be parsed is printed differently.
	last, _ := strconv.ParseInt(f[1], 10, 64)
	first, _ := strconv.ParseInt(f[2], 10, 64)
	at, _ := time.Parse(nameTime, f[3])
	n := Name{First: first, Last: last, Time: at, Keys: f[4] != ""}
	return n, 0 < first && first <= last && n.String() == text
}

// FolderOf returns where a destination has the pieces that go with the backups of this ID.
func FolderOf(t backup.Target, id string) backup.Folder { return t.Folder(FolderName(id)) }

// FolderName returns the name of that folder.
func FolderName(id string) string { return "changes-" + id }

// List returns the pieces that end at the revision from or later, in that order.
func List(ctx context.Context, f backup.Folder, from int64) ([]Name, error) {
	return listUntil(ctx, f, from, math.MaxInt64)
}

// listUntil is List, but stops at the first piece that begins after the revision end.
func listUntil(ctx context.Context, f backup.Folder, from, end int64) (all []Name, err error) {
	err = f.Names(ctx, fmt.Sprintf("%019d", max(from, 0)), func(text string) bool {
		n, ok := parseName(text)
		if ok {
			all = append(all, n)
		}
		return !ok || n.First <= end
	})
	return all, err
}
