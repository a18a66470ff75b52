package config

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Images says where the nodes get container images.
type Images struct {
	// Mirror is a registry that has every image: [http://]HOST[:PORT][/PREFIX]. It is short for the only
	// mirror of AnyRegistry, with NoFallback.
	Mirror string `yaml:"mirror,omitempty"`
	// Mirrors are tried in their order, before the registry that is their key.
	Mirrors map[string][]string `yaml:"mirrors,omitempty"`
	// NoFallback keeps nodes from trying a registry itself after its mirrors.
	NoFallback      bool   `yaml:"noFallback,omitempty"`
	CAFile          string `yaml:"caFile,omitempty"`          // PEM; trusted for all registries, besides the system's CAs
	CredentialsFile string `yaml:"credentialsFile,omitempty"` // in the format of Docker's config.json
}

// AnyRegistry is the key in Images.Mirrors for the registries that have no key of their own.
const AnyRegistry = "*"

// Sources returns a registry's mirrors in their order, and whether the registry itself is tried after them.
func (i Images) Sources(registry string) (mirrors []*url.URL, itself bool, err error) {
	names, listed := i.Mirrors[registry]
	switch {
	case i.Mirror != "":
		names = []string{i.Mirror}
	case !listed:
		names = i.Mirrors[AnyRegistry]
	}
	for _, name := range names {
		u, err := mirrorURL(name)
		if err != nil {
			return nil, false, fmt.Errorf("a mirror of %s: %w", registry, err)
		}
		mirrors = append(mirrors, u)
	}
	fallsBack := i.Mirror == "" && !i.NoFallback
	return mirrors, len(mirrors) == 0 || fallsBack, nil
}

// IsZero reports whether nothing is set.
func (i Images) IsZero() bool {
	return len(i.Mirrors) == 0 && i.Mirror+i.CAFile+i.CredentialsFile == "" && !i.NoFallback
}

// repositoryPath matches the path of a repository, as the OCI distribution specification has it.
var repositoryPath = regexp.MustCompile(`^(/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*$`)

// mirrorURL returns a mirror with a scheme, and with a Path that is empty or /PREFIX.
func mirrorURL(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(strings.TrimRight(text, "/"))
	switch {
	case strings.Contains(text, "@"):
		return nil, errors.New("must not contain a login, which every node could read: images.credentialsFile names a file for it")
	case err == nil && strings.HasSuffix(u.Host, ":"), err == nil && hasBadPort(u):
		return nil, errors.New("its port must be a number from 1 to 65535")
	case err != nil || !isServer(u) || strings.ContainsAny(text, "?#%"):
		return nil, errors.New("must be a registry: HOST[:PORT][/PREFIX], with http:// before it if it has no TLS")
	case strings.HasPrefix(u.Path+"/", "/v2/"):
		return nil, errAPIPath
	case !repositoryPath.MatchString(u.Path):
		return nil, errors.New("its prefix must be lower-case letters and digits, with . _ - or / between them")
	}
	return u, nil
}

var errAPIPath = errors.New("leave /v2 out: write the registry as it is in the name of an image")

// hasAPIPath reports whether a mirror is the URL of a registry's API, to which the runtime would add a second /v2.
func hasAPIPath(mirror *url.URL) bool { return strings.Contains(mirror.Path+"/", "/v2/") }

// CheckMirror returns a *FieldError for a Mirror that Load accepts only because earlier releases did.
func (i Images) CheckMirror() error {
	if u, err := mirrorURL(i.Mirror); err == nil && strings.HasSuffix(strings.TrimSuffix(u.Path, "/"), "/v2") {
		return &FieldError{Path: "images.mirror", Value: i.Mirror, Err: errAPIPath}
	}
	return nil
}

// isServer reports whether u begins with http[s]://HOST[:PORT].
func isServer(u *url.URL) bool {
	return isHTTP(u) && isHost(u.Hostname()) && !strings.HasPrefix(u.Host, "*") && !hasBadPort(u)
}

func isHTTP(u *url.URL) bool { return u.Scheme == "https" || u.Scheme == "http" }

func hasBadPort(u *url.URL) bool { return u.Port() != "" && !isPort(u.Port()) }

func isPort(text string) bool {
	n, err := strconv.ParseUint(text, 10, 16)
	return err == nil && n > 0
}

// CheckRegistry returns an error unless name is a registry as the runtime finds it in the name of an image.
func CheckRegistry(name string) error {
	u, err := mirrorURL(name)
	switch {
	case err != nil, u.Host != name, name != strings.ToLower(name), !strings.ContainsAny(name, ".:") && name != "localhost":
		return errors.New(`must be a registry as it is in the name of an image, such as docker.io or registry.example.com:5000; or "*" for all others`)
	case name == "index.docker.io" || name == "hub.docker.com":
		return errors.New("the registry of Docker Hub's images is docker.io")
	}
	return nil
}

func (k *checker) images(i Images) {
	mirror := func(path, text string) *url.URL {
		u, err := mirrorURL(text)
		if strings.Contains(text, "@") {
			text = "" // it may be a password
		}
		if err != nil {
			k.bad(path, text, "%w", err)
		}
		return u
	}
	if i.Mirror != "" && mirror("images.mirror", i.Mirror) != nil && len(i.Mirrors) > 0 {
		k.bad("images.mirror", i.Mirror, `does not go with images.mirrors: list it there under "*", and set images.noFallback`)
	}
	if i.NoFallback && i.Mirror == "" && len(i.Mirrors) == 0 {
		k.bad("images.noFallback", true, "needs images.mirrors")
	}
	for _, registry := range slices.Sorted(maps.Keys(i.Mirrors)) {
		if err := CheckRegistry(registry); err != nil && registry != AnyRegistry {
			k.bad("images.mirrors."+registry, "", "%w", err)
		}
		seen := map[url.URL]bool{}
		for n, text := range i.Mirrors[registry] {
			path := fmt.Sprintf("images.mirrors.%s[%d]", registry, n)
			switch u := mirror(path, text); {
			case u == nil:
			case seen[*u]:
				k.bad(path, text, "is in the list twice")
			case hasAPIPath(u):
				k.bad(path, text, "%w", errAPIPath)
			default:
				seen[*u] = true
			}
		}
	}
}
