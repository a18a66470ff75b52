package master

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// What can be rotated, by the names in etcd and on the command line.
const (
	EncryptionRotation = "secrets"          // the key that encrypts Secrets in etcd
	TokenRotation      = "service-accounts" // the key that signs service accounts' tokens
	EtcdCARotation     = "etcd"
	FrontProxyRotation = "front-proxy"
	KubernetesRotation = "kubernetes" // the CA of the API, its clients and the nodes
)

// EncryptionFiles are the shared files that an EncryptionRotation changes.
func EncryptionFiles(text []byte) rotation.Files {
	return rotation.Files{encryptionFile: text}
}

// BeginPKI returns the first order for a rotation of files in the directory of keys.
func BeginPKI(s pki.Stages) rotation.Spec {
	files := func(in map[string][]byte) rotation.Files {
		out := rotation.Files{}
		for name, data := range in {
			out[inPKI(name)] = data
		}
		return out
	}
	return rotation.Begin(files(s.Now), files(s.Trust), files(s.Issue), files(s.Alone))
}

// Install updates this machine's shared files as the order says, and returns those that it wrote.
// It returns rotation.ErrEdited if a file was changed by hand.
func Install(l layout.Layout, o rotation.Spec) (wrote []string, err error) {
	for name := range o.Files {
		if !slices.Contains(secretFiles(), name) {
			return nil, fmt.Errorf("%.100q is not a file that all masters share", name)
		}
	}
	if err := completeReplacements(l); err != nil {
		return nil, err
	}
	write := func(name string, data []byte) error {
		if public(name) {
			return atomicfile.Write(l.Under(name), data, 0o644)
		}
		return pki.ReplaceSecret(l.Under(name), newCopy(l, name), data)
	}
	wrote, err = o.Install(func(name string) ([]byte, error) { return os.ReadFile(l.Under(name)) }, write)
	if errors.Is(err, rotation.ErrEdited) { // a CA that was renewed since the rotation began counts as unchanged
		wrote, err = o.Install(func(name string) ([]byte, error) {
			if former, _ := pki.RenewedFrom(l.Under(name)); former != nil {
				return former, nil
			}
			return os.ReadFile(l.Under(name))
		}, write)
	}
	if errors.Is(err, rotation.ErrEdited) {
		err = fmt.Errorf("%w; copy it from one of them", err)
	}
	return wrote, err
}

func public(name string) bool {
	return strings.HasSuffix(name, ".crt") || strings.HasSuffix(name, ".pub")
}

// newCopy is the path of a shared secret's new content while the secret is being replaced. Only
// the agent can see it.
func newCopy(l layout.Layout, name string) string {
	return filepath.Join(l.PKI(), "hactl", strings.ReplaceAll(name, "/", "-")+".new")
}

// completeReplacements completes the interrupted replacement of a shared secret.
func completeReplacements(l layout.Layout) error {
	var errs []error
	for _, name := range secretFiles() {
		errs = append(errs, pki.RepairSecret(l.Under(name), newCopy(l, name)))
	}
	return errors.Join(errs...)
}

// RotatedKey is a key that differs between two sets of one cluster's secrets.
type RotatedKey struct {
	Name    string // of its rotation, such as EncryptionRotation
	What    string // in words
	Command string // rotates it
}

// RotatedKeys returns the keys in s that differ from those of the same cluster on this machine.
func RotatedKeys(l layout.Layout, s rendezvous.Secrets) ([]RotatedKey, error) {
	have, _, err := readSecrets(l)
	if err != nil || !SameCluster(have, s) {
		return nil, err
	}
	var rotated []RotatedKey
	for _, k := range []struct {
		prefix string // of its files
		RotatedKey
	}{
		{encryptionFile, RotatedKey{EncryptionRotation, "the key that encrypts Secrets", "hactl secrets rotate"}},
		{inPKI("sa."), RotatedKey{TokenRotation, "the key that signs service account tokens", "hactl cert rotate-sa"}},
		{inPKI("ca."), RotatedKey{KubernetesRotation, "the Kubernetes CA", "hactl cert rotate-ca kubernetes"}},
		{inPKI("etcd/ca."), RotatedKey{EtcdCARotation, "etcd's CA", "hactl cert rotate-ca etcd"}},
		{inPKI("front-proxy-ca."), RotatedKey{FrontProxyRotation, "the front proxy's CA", "hactl cert rotate-ca front-proxy"}},
		{inPKI(pki.GossipKeyFile), RotatedKey{rotation.Gossip, "the gossip key and the backups' key", "hactl cert rotate-all, which includes all others"}},
	} {
		if slices.ContainsFunc(secretFiles(), func(name string) bool {
			return strings.HasPrefix(name, k.prefix) && have[name] != nil && !bytes.Equal(have[name], s[name]) && !pki.SameCAs(have[name], s[name])
		}) {
			rotated = append(rotated, k.RotatedKey)
		}
	}
	return rotated, nil
}
