package config

import (
	"fmt"
	"strings"

	"golang.org/x/mod/semver"
)

// The minor releases of Kubernetes that hactl's tests run: those of test/before and of kube/go.mod.
const oldestTested, newestTested = 35, 37

// Untested returns a warning if hactl's tests do not run a version's minor release; empty: they do.
func Untested(version string) string {
	minor := (Kubernetes{Version: version}).Minor()
	if tested := oldestTested <= minor && minor <= newestTested; minor > 0 && !tested {
		return fmt.Sprintf("this hactl was tested with Kubernetes v1.%d to v1.%d, and not with v1.%d", oldestTested, newestTested, minor)
	}
	return ""
}

// needsRuntimeConfig is the minor release in which Kubernetes ends its support for container runtimes that lack
// CRI's call RuntimeConfig. The kubelet announces it with the metric kubelet_cri_losing_support.
const needsRuntimeConfig = 38

// RuntimeTooOld reports whether a version of Kubernetes no longer supports a container runtime. That is named
// as in a Node's status, such as containerd://1.7.24. An unknown runtime is not too old.
func RuntimeTooOld(version, runtime string) bool {
	name, has, _ := strings.Cut(runtime, "://")
	var major, minor int
	if _, err := fmt.Sscanf(strings.TrimPrefix(has, "v"), "%d.%d", &major, &minor); err != nil { // distributions append their own words
		return false
	}
	needs := map[string]string{"containerd": "v2.0", "cri-o": "v1.28"}[name]
	return Kubernetes{Version: version}.Minor() >= needsRuntimeConfig && semver.Compare(fmt.Sprintf("v%d.%d", major, minor), needs) < 0
}
