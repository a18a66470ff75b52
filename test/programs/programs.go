// Package programs finds the programs that tests run besides hactl: Kubernetes, etcd's tools, KWOK,
// and an S3 server.
package programs

import (
	"context"
	"os"

	"github.com/hactl/hactl/internal/kube/binaries"
)

// Find returns the folder with the programs of a set, such as binaries.KWOK, and their version. It
// builds them if they are not in the cache.
func Find(ctx context.Context, of func(root string) (binaries.Set, error)) (dir, version string, err error) {
	root, err := binaries.FindRoot(".")
	if err != nil {
		return "", "", err
	}
	set, err := of(root)
	if err != nil {
		return "", "", err
	}
	store, err := binaries.New(binaries.Config{Stderr: os.Stderr})
	if err != nil {
		return "", "", err
	}
	dir, err = store.Find(ctx, set)
	return dir, set.Version, err
}
