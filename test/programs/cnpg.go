package programs

import (
	"context"
	"path/filepath"
)

const cnpg = "github.com/cloudnative-pg/cloudnative-pg"

// CNPG is CloudNativePG's operator, which is also the manager of each instance. CI does not build it.
func CNPG(root string) (Set, error) {
	module := filepath.Join(root, "test", "images", "cnpg")
	version, err := required(module, cnpg)
	return Set{Name: "cnpg", Module: module, Version: version, Tags: "grpcnotrace", Programs: []Program{{Name: "manager", Package: cnpg + "/cmd/manager"}}}, err
}

// CNPGSource returns the directory of CloudNativePG's module, which also has its manifests, and its version.
func CNPGSource(ctx context.Context) (dir, version string, err error) { return source(ctx, CNPG, cnpg) }
