package image

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAnImportLeavesTheKubeletsReserveFree(t *testing.T) {
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "images.tar"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, tc := range []struct {
		size, reserve int64
		fits          bool
	}{{1, 1, true}, {1, 1 << 60, false}, {8 << 40, 1, false}, {8 << 40, 0, true}} {
		if err := f.Truncate(tc.size); err != nil {
			t.Fatal(err)
		}
		if err := checkFreeSpace([]*os.File{f}, dir, tc.reserve); (err == nil) != tc.fits {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
