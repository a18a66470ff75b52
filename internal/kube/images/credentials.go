package images

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/lenient"
)

// Login is what a registry wants to know. The tags are those of Docker's and containerd's files.
type Login struct {
	Username      string `json:"username" toml:"username,omitempty"`
	Password      string `json:"password" toml:"password,omitempty"`
	IdentityToken string `json:"identitytoken" toml:"identitytoken,omitempty"` // instead of the others
}

// Host returns the server of a registry, which differs from its name for Docker Hub.
func Host(registry string) string {
	if registry == "docker.io" || registry == "index.docker.io" {
		return "registry-1.docker.io"
	}
	return registry
}

const loginsFormat = `{"auths": {"HOST": {"username": "…", "password": "…"}}}`

// ParseLogins reads Docker's config.json, or Podman's auth.json, and returns the logins by Host. Its errors
// quote no secret.
func ParseLogins(text []byte) (map[string]Login, error) {
	var file struct {
		Auths map[string]struct {
			Login
			Auth string // USER:PASSWORD in base64
		}
		CredHelpers map[string]string
	}
	text = []byte(lenient.Text(text))
	err := json.Unmarshal(text, &file)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok { // its message quotes the file
		return nil, fmt.Errorf("line %d is not JSON: want %s", 1+bytes.Count(text[:syntax.Offset], []byte("\n")), loginsFormat)
	}
	if err != nil || len(file.Auths)+len(file.CredHelpers) == 0 {
		return nil, errors.New("it has no logins as in Docker's config.json: want " + loginsFormat)
	}
	logins := map[string]Login{}
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(file.Auths)), slices.Sorted(maps.Keys(file.CredHelpers))) {
		host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(name, "https://"), "http://"), "/")
		if host == "" || strings.ContainsAny(host, "*@ \n") {
			return nil, errors.New("each key in auths must be one registry, HOST[:PORT], without a wildcard or a login")
		}
		login := file.Auths[name].Login
		if auth := file.Auths[name].Auth; auth != "" {
			pair, err := base64.StdEncoding.DecodeString(auth)
			if err != nil {
				return nil, fmt.Errorf("auth of %q is not USER:PASSWORD in base64", host)
			}
			login.Username, login.Password, _ = strings.Cut(string(pair), ":")
		}
		if login.IdentityToken != "" {
			login = Login{IdentityToken: login.IdentityToken} // containerd would prefer the user, who has no password
		}
		hasPassword := login.Username != "" && login.Password != ""
		switch earlier, twice := logins[Host(host)]; {
		case login.IdentityToken == "" && !hasPassword:
			return nil, fmt.Errorf("it has no user and password for %q, and nodes cannot ask a credential helper: want %s", host, loginsFormat)
		case strings.ContainsAny(login.Password, "\r\n") && login.Username != "_json_key": // Google's password is a file
			return nil, fmt.Errorf("the password for %q has a line break, as echo adds it without -n", host)
		case twice && earlier != login:
			return nil, fmt.Errorf("it has two logins for %q, but containerd takes one for each host", host)
		}
		logins[Host(host)] = login
	}
	return logins, nil
}

// ParseCAs returns the certificates of a PEM file, and nothing else that it has, such as a key.
func ParseCAs(text []byte) (certs []byte, err error) {
	rest := []byte(lenient.Text(text))
	want := strings.Count(string(rest), "BEGIN CERTIFICATE-")
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			certs, want = append(certs, pem.EncodeToMemory(block)...), want-1
		}
	}
	switch {
	case want > 0:
		return nil, errors.New("a certificate in it is damaged")
	case certs == nil:
		return nil, errors.New("it has no certificate in PEM; openssl x509 -inform der converts a binary one")
	}
	return certs, nil
}
