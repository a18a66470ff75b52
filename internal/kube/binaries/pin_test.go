package binaries

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

const older, current, newer = "v1.35.4", "v1.36.3", "v1.37.0"

func binaries(t *testing.T, dir, version string) string {
	t.Helper()
	return directory(t, dir, script("Kubernetes "+version))
}

// installed returns a directory with the current version, as files or as links to the package's.
func installed(t *testing.T, linked bool) Bin {
	t.Helper()
	b := Bin{Dir: t.TempDir(), Packaged: binaries(t, t.TempDir(), current)}
	if !linked {
		binaries(t, b.Dir, current)
		return b
	}
	for _, name := range masterPrograms {
		must.Do(t, os.Symlink(filepath.Join(b.Packaged, name), filepath.Join(b.Dir, name)))
	}
	return b
}

func TestPinnedBinariesKeepTheirVersion(t *testing.T) {
	for _, linked := range []bool{false, true} {
		b := installed(t, linked)
		write(t, filepath.Join(Kept(b.Dir, current), ".pin-kubectl"), "left by a power cut", 0o755)
		for _, want := range []int{len(masterPrograms), 0} {
			if pinned, err := b.Pin(t.Context()); err != nil || len(pinned) != want {
				t.Fatalf("linked %v: pinned %v, %v", linked, pinned, err)
			}
		}
		only(t, Kept(b.Dir, current))
		binaries(t, b.Packaged, newer)
		s := New(Config{})
		if _, err := s.Get(t.Context(), Request{From: b.Packaged, To: b.Dir, ByVersion: true}); err != nil {
			t.Error(err)
		}
		if _, err := s.Get(t.Context(), Request{From: b.Packaged, To: Kept(b.Dir, current)}); err == nil || !strings.Contains(err.Error(), "has the running version") {
			t.Errorf("another version into the running one's directory: %v", err)
		}
		if f := Look(t.Context(), b.Dir); f.Version() != current {
			t.Errorf("linked %v: %+v", linked, f)
		}
	}
}

func TestPinLeavesThePackageAlone(t *testing.T) {
	b := installed(t, false)
	b.Dir = b.Packaged
	if _, err := b.Pin(t.Context()); !errors.Is(err, ErrNotOurs) {
		t.Errorf("got %v", err)
	}
	only(t, b.Packaged)
}

func TestSource(t *testing.T) {
	const packaged = "v1.37.1"
	for _, c := range []struct {
		member         bool
		version, wants string
	}{
		{true, current, current},
		{true, newer, newer},      // fetched, and named in cluster.yaml
		{true, older, current},    // an outdated cluster.yaml
		{true, packaged, current}, // a newer package
		{false, older, older},
		{false, packaged, packaged},
		{false, "v1.38.0", current},
	} {
		b := installed(t, true)
		must.Get(b.Pin(t.Context()))(t)
		b.Member = c.member
		binaries(t, Kept(b.Dir, older), older)
		binaries(t, Kept(b.Dir, newer), newer)
		binaries(t, b.Packaged, packaged)
		if source := b.Source(t.Context(), c.version); source != b.Dir {
			must.Do(t, b.Take(t.Context(), c.version, source))
		}
		if got := Look(t.Context(), b.Dir).Version(); got != c.wants || pinnedTo(b.Dir, "kubectl") != c.wants {
			t.Errorf("%+v: it runs %q", c, got)
		}
		if got := Look(t.Context(), b.Newest(t.Context())).Version(); got != packaged {
			t.Errorf("the newest is %q", got)
		}
	}
}
