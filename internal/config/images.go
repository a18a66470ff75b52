package config

import (
	"errors"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// Images says where the nodes get container images.
type Images struct {
	// Mirror is a registry that has every image: [http://]HOST[:PORT][/PREFIX]; empty: each image
	// comes from its own registry.
	Mirror string `yaml:"mirror,omitempty"`
}

// repositoryPath matches the path of a repository, as the OCI distribution specification has it.
var repositoryPath = regexp.MustCompile(`^(/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*$`)

// MirrorURL returns Mirror with a scheme, and with a Path that is empty or /PREFIX; nil if there is
// no mirror.
func (i Images) MirrorURL() (*url.URL, error) {
	text := i.Mirror
	if text == "" {
		return nil, nil
	}
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || !isHost(u.Hostname()) || strings.HasPrefix(u.Host, "*") || strings.ContainsAny(text, "?#%") {
		return nil, errors.New("must be a registry: HOST[:PORT][/PREFIX], with http:// before it if it has no TLS")
	}
	port, _ := strconv.Atoi(u.Port())
	switch {
	case u.User != nil:
		return nil, errors.New("must not contain a login: every node can read this setting")
	case strings.HasSuffix(u.Host, ":") || u.Port() != "" && (port < 1 || port > 65535):
		return nil, errors.New("its port must be a number from 1 to 65535")
	case u.Path == "/v2" || strings.HasPrefix(u.Path, "/v2/"):
		return nil, errors.New("leave /v2 out: write the registry as it is in the name of an image")
	case !repositoryPath.MatchString(u.Path):
		return nil, errors.New("its prefix must be lower-case letters and digits, with . _ - or / between them")
	}
	return u, nil
}
