package programs

import (
	"context"
	"path/filepath"
)

const certManager = "github.com/cert-manager/cert-manager"

// CertManager is one program with all parts of cert-manager, and Pebble, an ACME server. Like Addons, it shares its
// compiled packages with Kube. CI does not build it.
func CertManager(root string) (Set, error) {
	const challenges = "pkg/controller/acmechallenges/controller.go"
	module := filepath.Join(root, "test", "images", "certmanager")
	version, err := required(module, certManager)
	return Set{
		Name: "certmanager", Module: module, Version: version, Tags: "notest,grpcnotrace",
		Programs: []Program{{Name: "cert-manager", Package: "."}, {Name: "pebble", Package: "github.com/letsencrypt/pebble/v2/cmd/pebble"}},
		// Challenges by DNS would bring in the SDKs of several clouds.
		Patches: []Patch{
			{Module: certManager, File: challenges, Old: "\t\"" + certManager + "/pkg/issuer/acme/dns\"\n"},
			{Module: certManager, File: challenges, Old: "\tc.dnsSolver, err = dns.NewSolver(ctx)\n"},
		},
	}, err
}

// CertManagerSource returns the directory of cert-manager's module, which also has its chart, and its version.
func CertManagerSource(ctx context.Context) (dir, version string, err error) {
	return source(ctx, CertManager, certManager)
}
