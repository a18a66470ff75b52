package master

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
)

// ErrIncompleteSecrets is returned, wrapped, if some of the shared secrets are missing: creating or
// copying them was interrupted, or files were lost.
var ErrIncompleteSecrets = errors.New("the shared secrets are incomplete")

// ErrForeignSecrets is returned, wrapped, if this machine has another cluster's secrets.
var ErrForeignSecrets = errors.New("this machine holds another cluster's keys")

// ErrEarlierSecrets is returned, wrapped, if this machine has older or newer keys of the same
// cluster: they have been rotated here or there.
var ErrEarlierSecrets = errors.New("this machine holds older or newer keys of this cluster")

// SameCluster reports whether a and b belong to the same cluster, even if keys were rotated: the
// gossip key's file keeps all former keys.
func SameCluster(a, b rendezvous.Secrets) bool {
	these, _ := pki.ParseKeyring(GossipKeyIn(a)) // a damaged file has no keys
	those, _ := pki.ParseKeyring(GossipKeyIn(b))
	return these.Shares(those)
}

// RenewExpiredCAs gives the expired CAs in s, a backup's secrets, the certificates that hactl cert renew-ca would
// give them, and returns their files. For CAs that only their owners can renew, it takes this machine's certificates.
func RenewExpiredCAs(l layout.Layout, s rendezvous.Secrets, now time.Time) (files []string, err error) {
	set := casOf(s)
	if set.Check() != nil {
		return nil, nil //nolint:nilerr // whoever installs them says what is wrong
	}
	renewed, err := set.Renewed(now)
	if err != nil {
		for name := range set {
			if own, _ := os.ReadFile(l.Under(inPKI(name))); pki.SameCAs(own, set[name]) {
				set[name] = own
			}
		}
		renewed, err = set.Renewed(now)
	}
	maps.Copy(set, renewed)
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if !bytes.Equal(s[inPKI(name)], set[name]) {
			s[inPKI(name)], files = set[name], append(files, name)
		}
	}
	return files, err
}

// encryptionFile has the encryption key of Secrets. It is relative to the root.
var encryptionFile = relative(kube.EncryptionFile(layout.Layout{}))

// secretFiles lists the files that all masters share, relative to the root: the CAs, the gossip
// key, and the encryption key of Secrets.
func secretFiles() []string {
	files := []string{encryptionFile}
	for _, name := range pki.SharedFiles() {
		files = append(files, inPKI(name))
	}
	return files
}

func relative(path string) string { return strings.TrimPrefix(filepath.ToSlash(path), "/") }

// ReadSecrets returns the secrets that all masters share; nil if there are none. It returns
// ErrIncompleteSecrets if some are missing, and an error if they cannot be used.
func ReadSecrets(l layout.Layout, c *config.Cluster) (rendezvous.Secrets, error) {
	s, missing, err := readSecrets(l)
	if err != nil || len(s) == 0 {
		return nil, err
	}
	if len(missing) > 0 {
		return nil, exitcode.Errorf(exitcode.Refused, "%w: missing %s", ErrIncompleteSecrets, strings.Join(missing, ", ")).
			WithHint("copy the missing files from another master or, if this machine was never part of a cluster, run hactl reset")
	}
	return s, checkSecrets(s)
}

// SecretsIn returns the shared secrets among files, whose names are paths relative to the root,
// as in a backup.
func SecretsIn(files map[string][]byte) rendezvous.Secrets {
	s := rendezvous.Secrets{}
	for _, name := range secretFiles() {
		if data, ok := files[name]; ok {
			s[name] = data
		}
	}
	return s
}

// GossipKeyIn returns the gossip key among the shared secrets.
func GossipKeyIn(s rendezvous.Secrets) []byte { return s[inPKI(pki.GossipKeyFile)] }

// HasExternalCA reports whether masters with s lack the key of the Kubernetes CA.
func HasExternalCA(s rendezvous.Secrets) bool { return pki.IsExternalKey(s[inPKI("ca.key")]) }

func readSecrets(l layout.Layout) (s rendezvous.Secrets, missing []string, err error) {
	s = rendezvous.Secrets{}
	for _, name := range secretFiles() {
		data, err := os.ReadFile(l.Under(name))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			missing = append(missing, name)
		case err != nil:
			return nil, nil, fmt.Errorf("read the shared secrets: %w", err)
		default:
			s[name] = data
		}
	}
	return s, missing, nil
}

// checkSecrets returns an error unless s is complete, consistent, and contains nothing else.
func checkSecrets(s rendezvous.Secrets) error {
	files := secretFiles()
	for name := range s {
		if !slices.Contains(files, name) {
			return fmt.Errorf("the shared secrets hold %.100q, which does not belong there", name)
		}
	}
	for _, name := range files {
		if len(s[name]) == 0 {
			return fmt.Errorf("the shared secrets hold no %s", name)
		}
	}
	if _, err := pki.ParseGossipKey(s[inPKI(pki.GossipKeyFile)]); err != nil {
		return fmt.Errorf("the shared secrets' gossip key: %w", err)
	}
	return casOf(s).Check()
}

// inPKI returns the path of a file in the directory of keys, relative to the root.
func inPKI(name string) string {
	return relative(filepath.Join(layout.Layout{}.PKI(), filepath.FromSlash(name)))
}

func casOf(s rendezvous.Secrets) pki.CASet {
	set := pki.CASet{}
	for _, name := range pki.SharedFiles() {
		if name != pki.GossipKeyFile {
			set[name] = s[inPKI(name)]
		}
	}
	return set
}

// EnsureSecrets creates missing shared secrets and returns all of them. Only the machine that
// creates the cluster may call it, when no other machine can have created them. If it was
// interrupted, calling it again completes it. It keeps the user's own CAs, and refuses
// (exitcode.Refused) to replace lost keys.
func EnsureSecrets(l layout.Layout, c *config.Cluster) (rendezvous.Secrets, error) {
	store, err := pki.New(pki.Config{Dir: l.PKI(), Cluster: c.Name})
	if err != nil {
		return nil, err
	}
	if _, err := store.EnsureCAs(); err != nil {
		return nil, err
	}
	if err := encryptionIsNotLost(l); err != nil {
		return nil, err
	}
	if _, err := kube.EnsureEncryption(l); err != nil {
		return nil, err
	}
	if _, err := store.EnsureGossipKey(); err != nil {
		return nil, err
	}
	return ReadSecrets(l, c)
}

// encryptionIsNotLost refuses to create an encryption key if an API server's certificate shows
// that there was one.
func encryptionIsNotLost(l layout.Layout) error {
	path := kube.EncryptionFile(l)
	_, err := os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !ondisk.Exists(l.Under(inPKI("apiserver.crt"))) {
		return nil // without a certificate no API server ever ran here
	}
	return exitcode.Errorf(exitcode.Refused, "%s is missing, but an API server ran here: with a new key, the Secrets in etcd could not be read", path).
		WithHint("copy it from another master or a backup")
}

// CheckSecrets returns the error that WriteSecrets would return for s on this machine.
func CheckSecrets(l layout.Layout, s rendezvous.Secrets) error {
	_, err := missingSecrets(l, s)
	return err
}

// WriteSecrets installs another master's shared secrets. It never replaces files: if existing
// ones differ, it refuses (exitcode.Refused) before it writes anything. If it was interrupted,
// calling it again completes it.
func WriteSecrets(l layout.Layout, c *config.Cluster, s rendezvous.Secrets) error {
	missing, err := missingSecrets(l, s)
	if err != nil {
		return err
	}
	if err := l.MkdirAll(); err != nil {
		return fmt.Errorf("install the shared secrets: %w", err)
	}
	for _, name := range missing {
		if strings.HasPrefix(name, inPKI("")) && name != inPKI(pki.GossipKeyFile) {
			continue // the CAs are written last, by their own store
		}
		if err := atomicfile.MkdirWrite(l.Under(name), s[name], 0o600, 0o700); err != nil {
			return fmt.Errorf("install the shared secrets: %w", err)
		}
	}
	store, err := pki.New(pki.Config{Dir: l.PKI(), Cluster: c.Name})
	if err != nil {
		return err
	}
	_, err = store.WriteCAs(casOf(s))
	return err
}

// missingSecrets lists the secrets in s that this machine lacks. It returns an error if s is
// incomplete or differs from what the machine has.
func missingSecrets(l layout.Layout, s rendezvous.Secrets) ([]string, error) {
	if err := checkSecrets(s); err != nil {
		return nil, fmt.Errorf("install the shared secrets: %w", err)
	}
	have, missing, err := readSecrets(l)
	if err != nil {
		return nil, err
	}
	var other []string
	for name, data := range have {
		if !bytes.Equal(data, s[name]) {
			other = append(other, l.Under(name))
		}
	}
	slices.Sort(other)
	if len(other) > 0 && SameCluster(have, s) {
		return nil, exitcode.Errorf(exitcode.Refused, "%w: %s differ", ErrEarlierSecrets, strings.Join(other, ", ")).
			WithHint("hactl reset on this machine, then run this again")
	}
	if len(other) > 0 {
		return nil, exitcode.Errorf(exitcode.Refused, "%w: %s differ", ErrForeignSecrets, strings.Join(other, ", ")).
			WithHint("if that cluster no longer exists: hactl reset, then run this again")
	}
	return missing, nil
}

// SecurityOf returns c.Security with the defaults of the cluster whose keys the master l has.
func SecurityOf(l layout.Layout, c *config.Cluster) config.Security {
	def := config.Legacy
	if pki.StrictByDefault(l.PKI()) {
		def = config.Strict
	}
	return config.Security{ConfigMaps: cmp.Or(c.Security.ConfigMaps, def), Singletons: cmp.Or(c.Security.Singletons, def)}
}
