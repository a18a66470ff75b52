package support

import (
	"bytes"
	"encoding/base64"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/proxy"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/images"
	"github.com/hactl/hactl/internal/pki"
)

// Removed replaces each secret.
const Removed = "[removed]"

// keyLike matches anything in a key file that may be a key, or one line of it.
var keyLike = regexp.MustCompile(`[A-Za-z0-9+/=_-]{32,}`)

// Scrubber removes secrets from texts.
type Scrubber struct{ known *strings.Replacer }

// NewScrubber returns a Scrubber that knows the secrets of the master with the layout l. It
// ignores files that are missing or that this user cannot read.
func NewScrubber(l layout.Layout, c *config.Cluster) Scrubber {
	files := []string{l.TokenFile(), kube.EncryptionFile(l)}
	for _, named := range []string{c.Token.File, c.APIServer.TokenAuthFile, c.Etcd.Backup.S3.CredentialsFile, c.Addons.Storage.Backup.S3.CredentialsFile} {
		if named != "" {
			files = append(files, l.Under(named))
		}
	}
	for _, s := range pki.Secrets(l.PKI(), l.Kubernetes()) {
		_ = filepath.WalkDir(s.Path, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() && !strings.HasSuffix(path, ".crt") {
				files = append(files, path)
			}
			return nil
		})
	}
	var pairs []string
	for _, secret := range logins(l, c) {
		pairs = append(pairs, secret, Removed)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		for _, secret := range keyLike.FindAll(text, -1) {
			pairs = append(pairs, string(secret), Removed)
		}
		if file == l.Under(c.Etcd.Backup.S3.CredentialsFile) || file == l.Under(c.Addons.Storage.Backup.S3.CredentialsFile) {
			for _, secret := range credentials(string(text)) {
				pairs = append(pairs, secret, Removed)
			}
		}
		if file == l.Under(c.APIServer.TokenAuthFile) { // token,user,uid,groups
			for line := range bytes.Lines(text) {
				if token, _, _ := strings.Cut(strings.TrimSpace(string(line)), ","); len(token) > 3 {
					pairs = append(pairs, token, Removed)
				}
			}
		}
	}
	return Scrubber{strings.NewReplacer(pairs...)}
}

// logins returns the passwords for the proxy and the registries, also as they are in a URL or a header.
func logins(l layout.Layout, c *config.Cluster) (secrets []string) {
	read := func(file string) []byte {
		text, _ := os.ReadFile(l.Under(config.OnMachine(file))) // what cannot be read or parsed is in no log
		return text
	}
	registries, _ := images.ParseLogins(read(c.Images.CredentialsFile))
	user, password, _ := proxy.ParseLogin(read(c.Proxy.CredentialsFile))
	for _, login := range append(slices.Collect(maps.Values(registries)), images.Login{Username: user, Password: password}) {
		if secret := login.Password + login.IdentityToken; len(secret) > 3 {
			secrets = append(secrets, secret, proxy.Escape(secret), base64.StdEncoding.EncodeToString([]byte(login.Username+":"+secret)))
		}
	}
	return secrets
}

// setting matches the beginning of a line that is not the rest of a wrapped one.
var setting = regexp.MustCompile(`^\s*(?:[\[#;]|(?:export )?(\w+)\s*[=:]\s*[^\s=])`)

// credentials returns the secrets in a file of S3 credentials, which may be too short for long.
func credentials(text string) (secrets []string) {
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		if m := setting.FindStringSubmatch(line); m != nil {
			if name := strings.ToLower(m[1]); !strings.Contains(name, "secret") && !strings.Contains(name, "token") && !strings.Contains(name, "password") {
				continue
			}
			line = line[len(m[0])-1:]
		}
		if secret := strings.Trim(line, "\"' \t\r\n"); len(secret) >= 8 {
			secrets = append(secrets, secret)
		}
	}
	return secrets
}

// Clean returns text without the known secrets, and without anything that looks like one.
func (s Scrubber) Clean(text []byte) []byte {
	if s.known != nil {
		text = []byte(s.known.Replace(string(text)))
	}
	for _, look := range secretPatterns {
		text = look.remove(text)
	}
	return text
}
