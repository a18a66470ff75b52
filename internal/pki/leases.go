package pki

import (
	"bytes"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/ondisk"
)

// leafLeases is the certificate of podmasters, which etcd's members limit to leases (design/decisions/0048). It is in
// the directory that the units of all releases hide, because the members of an older one would not limit it.
const leafLeases = ownDir + "/podmaster"

// LeasesFile has that certificate together with its key, so that a unit can get both as one open file.
const LeasesFile = leafLeases + ".pem"

// LacksLeases reports whether the master with this PKI directory has no LeasesFile, and cannot sign one itself.
func LacksLeases(dir string) bool {
	return !ondisk.Exists(filepath.Join(dir, LeasesFile)) && HasExternalKey(dir, caEtcd+".key")
}

// skipsLeases reports whether leafLeases is not even requested. That is so on a master from an older release, because
// an upgrade must not wait for a signature.
func (s *Store) skipsLeases() bool {
	older := ondisk.Exists(s.file("etcd/healthcheck-client.crt"))
	asked := ondisk.Exists(s.file(leafLeases + ".key"))
	return older && !asked && LacksLeases(s.dir)
}

// joinLeases brings LeasesFile up to date. Whoever issues the certificate reports if that fails.
func (s *Store) joinLeases() error {
	cert, _ := os.ReadFile(s.file(leafLeases + ".crt"))
	key, _ := os.ReadFile(s.file(leafLeases + ".key"))
	have, _ := os.ReadFile(s.file(LeasesFile))
	if want := append(cert, key...); len(cert) > 0 && len(key) > 0 && !bytes.Equal(have, want) {
		return s.write(s.file(LeasesFile), want, 0o600)
	}
	return nil
}
