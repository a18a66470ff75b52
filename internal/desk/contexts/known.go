package contexts

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// Known is a file with the CA that a cluster had when it was last used, like an entry of ssh's known_hosts. It is not
// among the contexts, because people generate those, and older releases refuse further fields.
type Known string

// KnownFor returns the place for the cluster of a cluster.yaml, given by its absolute path. It is empty, and keeps
// nothing, if the user has no home directory.
func KnownFor(getenv func(string) string, clusterFile string) Known {
	state := getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(state) {
		if getenv("HOME") == "" {
			return ""
		}
		state = filepath.Join(getenv("HOME"), ".local", "state")
	}
	return Known(filepath.Join(state, "hactl", "known-clusters", fmt.Sprintf("%.16x.crt", sha256.Sum256([]byte(clusterFile)))))
}

// CA returns nil if none is known.
func (k Known) CA() []byte {
	ca, _ := os.ReadFile(string(k))
	return ca
}

// Keep records the CA if it can: a home directory that is read-only must not stop a command.
func (k Known) Keep(ca []byte) {
	if k != "" {
		_ = atomicfile.MkdirWrite(string(k), ca, 0o644, 0o700)
	}
}

// Forget makes the next command accept any CA.
func (k Known) Forget() { _ = os.Remove(string(k)) }
