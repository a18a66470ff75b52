package restic

import (
	"context"
	"fmt"
	"os/exec"
)

// release is the 14 of restic 0.14.0, and 100 more for each major version.
type release int

const (
	unknown           release = 0
	oldest            release = 14 // an older one cannot open the repositories that a newer one makes
	filtersAttributes release = 18
)

const howToInstall = "put a release from https://github.com/restic/restic/releases at /usr/local/bin/restic"

func (r release) String() string { return fmt.Sprintf("%d.%d", int(r/100), int(r%100)) }

// installed asks restic. If that fails, so does the command that follows, and says why.
func installed(ctx context.Context) release {
	var major, minor release
	out, _ := exec.CommandContext(ctx, "restic", "version").Output()
	if _, err := fmt.Sscanf(string(out), "restic %d.%d", &major, &minor); err != nil {
		return unknown
	}
	return 100*major + minor
}

// CheckVersion fails if this node's restic is too old. Such a restic is still used, since its copies are better than none.
func CheckVersion(ctx context.Context) error {
	if r := installed(ctx); r != unknown && r < oldest {
		return fmt.Errorf("this node has restic %v, and restoring other nodes' copies needs %v or later; %s", r, oldest, howToInstall)
	}
	return nil
}
