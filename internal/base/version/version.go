// Package version identifies the build of this program.
package version

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
)

// Release is the version of this source tree. The release's tag is "v" followed by it.
const Release = "0.6.0"

// commit is set by the linker (-X) in builds that go does not stamp itself: those of the Makefile
// and of the packages.
var commit string

// Info identifies a build. `hactl version -o json` prints it, so its fields must stay.
type Info struct {
	Version  string `json:"version"`  // v0.1.0
	Commit   string `json:"commit"`   // complete, or the 12 digits in a module's version; empty: a tagged version without a known commit
	Modified bool   `json:"modified"` // the tree had uncommitted changes
	Go       string `json:"go"`
	Platform string `json:"platform"` // linux/amd64
}

// Build returns the Info of this program.
func Build() Info {
	bi, ok := debug.ReadBuildInfo()
	if !ok {
		bi = &debug.BuildInfo{}
	}
	return of(bi, commit)
}

// String describes this program's build in one line; see Info.String.
func String() string { return Build().String() }

// String returns one line, such as "v0.1.0 (0123456789ab) go1.26.8".
func (i Info) String() string {
	if i.Commit == "" {
		return i.Version + " " + i.Go
	}
	return fmt.Sprintf("%s (%.12s) %s", i.Version, i.Commit, i.Go)
}

// ID returns the version as one word, such as v0.1.0+0123456789ab, which differs between builds.
func (i Info) ID() string {
	id := i.Version
	if i.Commit != "" {
		id += fmt.Sprintf("+%.12s", i.Commit)
	}
	if i.Modified {
		id += "-modified"
	}
	return id
}

// module is hactl's module. A program of another module may contain this package, and its version
// does not count.
const module = "github.com/hactl/hactl"

var (
	// tagged is the version of a commit that has a tag.
	tagged = regexp.MustCompile(`^(v\d+\.\d+\.\d+(?:-[0-9A-Za-z.-]+)?)(?:\+dirty|\+incompatible)?$`)
	// untagged is the version that go gives every other commit: its time and its first digits.
	untagged = regexp.MustCompile(`[.-]\d{14}-([0-9a-f]{12})(?:\+dirty|\+incompatible)?$`)
)

// of returns the Info of the build bi. A build from a clone is stamped or linked with its commit; a
// downloaded module has only its version.
func of(bi *debug.BuildInfo, linked string) Info {
	i := Info{Version: "v" + Release, Commit: linked, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if bi.Main.Path == module {
		if m := untagged.FindStringSubmatch(bi.Main.Version); m != nil {
			i.Commit = m[1]
		} else if m := tagged.FindStringSubmatch(bi.Main.Version); m != nil {
			i.Version = m[1]
		}
	}
	for _, s := range bi.Settings {
		switch s.Key {
		case "vcs.revision":
			i.Commit = s.Value
		case "vcs.modified":
			i.Modified = s.Value == "true"
		}
	}
	return i
}
