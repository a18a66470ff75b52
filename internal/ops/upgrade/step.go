package upgrade

import (
	"fmt"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/config"
)

// CheckStep returns an error if a master must not change from one version to the other in a single
// step.
func CheckStep(from, to string) error {
	for _, v := range []string{from, to} {
		complete := semver.Canonical(v) == v || semver.Build(v) != ""
		if !semver.IsValid(v) || !complete {
			return fmt.Errorf("%q is no version of Kubernetes", v)
		}
	}
	now, next := Minor(from), Minor(to)
	switch {
	case semver.Major(from) != semver.Major(to):
		return fmt.Errorf("from %s to %s is another major release", from, to)
	case next > now+1:
		return &SkipError{from, to, fmt.Sprintf("v1.%d", now+1)}
	case next < now-1:
		return &SkipError{from, to, fmt.Sprintf("v1.%d", now-1)}
	}
	return nil
}

// SkipError is returned for a step that skips a minor release.
type SkipError struct {
	From, To string
	Via      string // the minor release to change to first
}

func (e *SkipError) Error() string {
	return fmt.Sprintf("from %s to %s: Kubernetes goes one minor release at a time", e.From, e.To)
}

// Minor returns the minor version, such as 36 for v1.36.3, or 0 for an invalid version.
func Minor(version string) int { return config.Kubernetes{Version: version}.Minor() }
