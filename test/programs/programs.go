package programs

import (
	"context"
	"os"

	"github.com/hactl/hactl/internal/kube/binaries/progress"
)

// Find returns the directory with the programs of a set, such as KWOK, and their version. It
// builds them if they are not in the cache.
func Find(ctx context.Context, of func(root string) (Set, error)) (dir, version string, err error) {
	root, err := FindRoot(".")
	if err != nil {
		return "", "", err
	}
	set, err := of(root)
	if err != nil {
		return "", "", err
	}
	store, err := New(Config{Progress: progress.Printer{W: os.Stderr, Name: "kubebin"}})
	if err != nil {
		return "", "", err
	}
	dir, err = store.Find(ctx, set)
	return dir, set.Version, err
}
