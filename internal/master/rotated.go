package master

import (
	"bytes"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
)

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
		{relative(kube.EncryptionFile(layout.Layout{})), RotatedKey{EncryptionRotation, "the key that encrypts Secrets", "hactl secrets rotate"}},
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
