package contexts

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
)

// Known is a file with the Identity that a context's cluster had when it was last used, like an entry of ssh's
// known_hosts. It is not among the contexts, because people generate those, and older releases refuse further fields.
type Known string

// Identity tells a cluster from others.
type Identity struct {
	Cluster string `json:"cluster"`
	CA      []byte `json:"ca"`
}

// KnownFor returns the place for a context. It follows the name, not the cluster.yaml, which may be moved, replaced
// or rewritten for another cluster. It is empty, and keeps nothing, if the user has no home directory.
func KnownFor(getenv func(string) string, context string) Known {
	state := getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(state) {
		if getenv("HOME") == "" {
			return ""
		}
		state = filepath.Join(getenv("HOME"), ".local", "state")
	}
	list, _ := filepath.Abs(Path(getenv)) // it only fails without a working directory, and then so does reading the list
	return Known(filepath.Join(state, "hactl", "known-clusters", fmt.Sprintf("%.16x.json", sha256.Sum256([]byte(list+"\x00"+context)))))
}

// Identity is empty if none is known.
func (k Known) Identity() (id Identity) {
	text, _ := os.ReadFile(string(k))
	_ = json.Unmarshal(text, &id)
	return id
}

// Keep records the Identity if it can: a home directory that is read-only must not stop a command.
func (k Known) Keep(id Identity) {
	if text, err := json.Marshal(id); k != "" && err == nil {
		_ = atomicfile.MkdirWrite(string(k), text, 0o644, 0o700)
	}
}

// Forget makes the next command accept any CA.
func (k Known) Forget() { _ = os.Remove(string(k)) }

// Naming returns the contexts of a cluster.yaml, given by its absolute path. There are none if the list cannot be read.
func Naming(getenv func(string) string, clusterFile string) []Context {
	all, _ := List(getenv)
	return slices.DeleteFunc(all, func(c Context) bool { return !ondisk.Same(clusterFile, c.File) })
}
