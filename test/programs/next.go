package programs

import (
	"fmt"
	"strings"
)

// NextPatch returns a set of Kubernetes, such as Kube or Node, whose programs report the next patch release.
// They have the same source, so they are only linked again.
func NextPatch(of func(root string) (Set, error)) func(root string) (Set, error) {
	return func(root string) (Set, error) {
		set, err := of(root)
		if err != nil {
			return Set{}, err
		}
		var major, minor, patch int
		if _, err := fmt.Sscanf(set.Version, "v%d.%d.%d", &major, &minor, &patch); err != nil {
			return Set{}, fmt.Errorf("the version %s of %s: %w", set.Version, set.Name, err)
		}
		next := fmt.Sprintf("v%d.%d.%d", major, minor, patch+1)
		set.LDFlags = strings.ReplaceAll(set.LDFlags, "="+set.Version, "="+next)
		set.Name, set.Version, set.Released = set.Name+"next", next, false
		return set, nil
	}
}
