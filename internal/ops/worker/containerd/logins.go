package containerd

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/pelletier/go-toml/v2"

	"github.com/hactl/hactl/internal/kube/images"
)

// This file is the registries' logins. containerd only takes them from its main configuration. They are a
// block at its end, so that they can be cut out again whoever has edited the rest, and get into no copy.

const (
	loginsBegin = "\n# Begin of hactl's logins, from images.credentialsFile; changes are lost.\n"
	loginsEnd   = "# End of hactl's logins.\n"
)

// withoutLogins returns a configuration without the block.
func withoutLogins(text []byte) []byte {
	before, rest, _ := bytes.Cut(text, []byte(loginsBegin))
	_, after, found := bytes.Cut(rest, []byte(loginsEnd))
	if !found {
		return text
	}
	if len(after) > 0 && !bytes.HasSuffix(before, []byte("\n")) {
		return slices.Concat(before, []byte("\n"), after)
	}
	return slices.Concat(before, after)
}

// withLogins returns a configuration with the block. plugin is the one that pulls images.
func withLogins(text []byte, plugin string, logins map[string]images.Login) ([]byte, error) {
	if len(logins) == 0 {
		return text, nil
	}
	text = slices.Concat(text, []byte(loginsBegin))
	for _, host := range slices.Sorted(maps.Keys(logins)) {
		login, err := toml.Marshal(logins[host])
		if err != nil {
			return nil, err
		}
		text = fmt.Appendf(text, "[plugins.%q.registry.configs.%q.auth]\n%s", plugin, host, login)
		if toml.Unmarshal(text, &table{}) != nil { // the error may quote the password
			return nil, fmt.Errorf("the login for %s of images.credentialsFile collides with its own registry.configs", host)
		}
	}
	return append(text, loginsEnd...), nil
}
