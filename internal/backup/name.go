package backup

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Entry is a backup in a destination, described by its name and size, which need no key.
type Entry struct {
	Name     string    `json:"name"`
	Cluster  string    `json:"cluster"`
	ID       string    `json:"id"` // Manifest.ID
	Made     time.Time `json:"made"`
	Revision int64     `json:"revision"`
	Size     int64     `json:"sizeBytes"`
	Whole    bool      `json:"whole"` // false: it is truncated
}

const nameTime = "20060102T150405Z"

var nameForm = regexp.MustCompile(`^([a-z0-9][a-z0-9.-]*)-([0-9a-f]{8})-(\d{8}T\d{6}Z)-r(\d{1,19})\.tar\.zst\.age$`)

// Name returns the name for a backup with this manifest.
func (m Manifest) Name() string {
	return fmt.Sprintf("%s-%s-%s-r%d.tar.zst.age", m.Cluster, m.ID, m.Made.UTC().Format(nameTime), m.Revision)
}

// ParseName parses a backup's name; false: it is something else.
func ParseName(name string, size int64) (Entry, bool) {
	f := nameForm.FindStringSubmatch(name)
	if f == nil {
		return Entry{}, false
	}
	made, err := time.Parse(nameTime, f[3])
	if err != nil {
		return Entry{}, false
	}
	revision, err := strconv.ParseInt(f[4], 10, 64)
	return Entry{Name: name, Cluster: f[1], ID: f[2], Made: made, Revision: revision, Size: size, Whole: Whole(size)}, err == nil
}

// newestFirst sorts by revision, which only grows, and then by time, so that a wrong clock cannot
// make an old backup the newest.
func newestFirst(all []Entry) {
	slices.SortFunc(all, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(b.Revision, a.Revision), b.Made.Compare(a.Made), cmp.Compare(b.Name, a.Name))
	})
}
