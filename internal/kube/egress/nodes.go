package egress

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// errNotMember is returned for a node that has a valid certificate, but is not in the list.
var errNotMember = errors.New("the node is not registered, or it is revoked")

// WriteNodes replaces the list in ProxyConfig.Nodes, which has one name a line, unless that would change nothing.
func WriteNodes(file string, names []string) error {
	text := []byte(strings.Join(names, "\n") + "\n")
	if have, err := os.ReadFile(file); err == nil && bytes.Equal(have, text) {
		return nil
	}
	return atomicfile.Write(file, text, 0o644)
}

// checkMember returns an error unless file lists the node. Without a file every node is a member, because an upgrade
// may start the proxy before the agent that writes it.
func checkMember(file, node string) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if !slices.Contains(strings.Fields(string(text)), node) {
		return errNotMember
	}
	return nil
}
