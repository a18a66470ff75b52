package version

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestOf(t *testing.T) {
	const whole = "0123456789abcdef0123456789abcdef01234567"
	stamped := func(revision, modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs", Value: "git"}, {Key: "vcs.revision", Value: revision}, {Key: "vcs.modified", Value: modified}}
	}
	for name, tc := range map[string]struct {
		path, version string
		settings      []debug.BuildSetting
		linked        string
		want          Info
		text          string
	}{
		"go build in a clone": {module, "v0.0.0-20261219180028-0123456789ab", stamped(whole, "false"), "",
			Info{Version: "v" + Release, Commit: whole}, "v" + Release + " (0123456789ab) "},
		"go build in a clone with changes": {module, "v0.1.1-0.20261219180028-0123456789ab+dirty", stamped(whole, "true"), "",
			Info{Version: "v" + Release, Commit: whole, Modified: true}, "v" + Release + " (0123456789ab) "},
		"go build in a clone at a tag": {module, "v7.8.9", stamped(whole, "false"), "",
			Info{Version: "v7.8.9", Commit: whole}, "v7.8.9 (0123456789ab) "},
		"the same with changes": {module, "v7.8.9+dirty", stamped(whole, "true"), "",
			Info{Version: "v7.8.9", Commit: whole, Modified: true}, "v7.8.9 (0123456789ab) "},
		"make build where go may not stamp": {module, "(devel)", nil, whole,
			Info{Version: "v" + Release, Commit: whole}, "v" + Release + " (0123456789ab) "},
		"go build without git": {module, "(devel)", nil, "",
			Info{Version: "v" + Release}, "v" + Release + " "},
		"go install of a tag": {module, "v7.8.9", nil, "",
			Info{Version: "v7.8.9"}, "v7.8.9 "},
		"go install of a tag before a release": {module, "v7.8.9-rc.1", nil, "",
			Info{Version: "v7.8.9-rc.1"}, "v7.8.9-rc.1 "},
		"go install of a commit before any tag": {module, "v0.0.0-20261219180028-0123456789ab", nil, "",
			Info{Version: "v" + Release, Commit: "0123456789ab"}, "v" + Release + " (0123456789ab) "},
		"go install of a commit after a tag": {module, "v7.8.10-0.20261219180028-0123456789ab", nil, "",
			Info{Version: "v" + Release, Commit: "0123456789ab"}, "v" + Release + " (0123456789ab) "},
		"go install of a commit after a tag before a release": {module, "v7.8.9-rc.1.0.20261219180028-0123456789ab", nil, "",
			Info{Version: "v" + Release, Commit: "0123456789ab"}, "v" + Release + " (0123456789ab) "},
		"another module's program": {"example.com/other", "v7.8.9", nil, "",
			Info{Version: "v" + Release}, "v" + Release + " "},
	} {
		t.Run(name, func(t *testing.T) {
			got := of(&debug.BuildInfo{Main: debug.Module{Path: tc.path, Version: tc.version}, Settings: tc.settings}, tc.linked)
			tc.want.Go, tc.want.Platform = runtime.Version(), runtime.GOOS+"/"+runtime.GOARCH
			if got != tc.want {
				t.Errorf("got %+v, want %+v", got, tc.want)
			}
			if text := tc.text + runtime.Version(); got.String() != text {
				t.Errorf("got %q, want %q", got, text)
			}
		})
	}
}
