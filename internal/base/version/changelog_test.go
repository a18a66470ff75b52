package version

import (
	"os"
	"regexp"
	"testing"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/test/must"
)

// The packages take their version from the binary, so this holds them to the changelog too.
func TestReleaseIsTheChangelogsNewest(t *testing.T) {
	text := must.Get(os.ReadFile("../../../CHANGELOG.md"))(t)
	headings := regexp.MustCompile(`(?m)^## (\S+)`).FindAllStringSubmatch(string(text), -1)
	if len(headings) == 0 || headings[0][1] != Release {
		t.Fatalf("Release is %s, but the sections of CHANGELOG.md are %q", Release, headings)
	}
	for i, h := range headings[1:] {
		if newer := headings[i][1]; !semver.IsValid("v"+h[1]) || semver.Compare("v"+h[1], "v"+newer) >= 0 {
			t.Errorf("%q follows %s: want an earlier release", h[0], newer)
		}
	}
}
