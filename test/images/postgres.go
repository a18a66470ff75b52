package images

import (
	"runtime"

	"github.com/hactl/hactl/test/programs"
)

// Postgres returns the images that examples/postgres names: CloudNativePG's operator, and Debian's PostgreSQL
// without its JIT compiler and its locales.
func Postgres() []Image {
	const (
		manager = "operator/manager_" + runtime.GOARCH
		dir     = "/usr/lib/postgresql/15"
	)
	return []Image{{
		Name: "ghcr.io/cloudnative-pg/cloudnative-pg:1.31.0", Entrypoint: []string{"/manager"}, User: "65532:65532", WorkingDir: "/",
		Programs: map[string]Source{"/" + manager: From(programs.CNPG, "manager")}, Links: map[string]string{"/manager": manager},
	}, {
		Name: "ghcr.io/cloudnative-pg/postgresql:15-minimal-bookworm", Shell: true, User: "26",
		Files: map[string]string{"/etc/passwd": passwd + "postgres:x:26:26::/var/lib/postgresql:/bin/sh\n", "/etc/group": group + "postgres:x:26:\n"},
		Links: map[string]string{"/usr/local/bin": dir + "/bin"},
		Debian: Debian{
			Packages: []string{"postgresql-15", "tzdata"},
			Files: []string{
				dir + "/bin", dir + "/lib/plpgsql.so", dir + "/lib/dict_snowball.so", dir + "/lib/libpqwalreceiver.so",
				"/usr/share/postgresql/15/[^m]*", "/usr/share/zoneinfo/UTC",
			},
		},
	}}
}
