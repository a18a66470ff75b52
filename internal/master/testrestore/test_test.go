package testrestore

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/nacl/secretbox"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/test/must"
)

const secretKey = "/registry/secrets/default/s"

func keyOf(fill byte) []byte { return bytes.Repeat([]byte{fill}, 32) }

func provided(kind, name string, fill byte) string {
	return fmt.Sprintf("{%s: {keys: [{name: %q, secret: %s}]}}", kind, name, base64.StdEncoding.EncodeToString(keyOf(fill)))
}

func encryption(resource string, providers ...string) string {
	return fmt.Sprintf("- {resources: [%q], providers: [%s]}\n", resource, strings.Join(providers, ", "))
}

// sealed returns an object as an API server stores it at secretKey.
func sealed(t *testing.T, kind, name string, fill byte) string {
	t.Helper()
	object := []byte(protobufMagic + "an object")
	block := must.Get(aes.NewCipher(keyOf(fill)))(t)
	var data []byte
	switch kind {
	case "secretbox":
		data = secretbox.Seal(make([]byte, 24), object, new([24]byte), (*[32]byte)(keyOf(fill)))
	case "aesgcm":
		gcm := must.Get(cipher.NewGCMWithRandomNonce(block))(t)
		data = gcm.Seal(nil, nil, object, []byte(secretKey))
	case "aescbc":
		data = slices.Concat(make([]byte, aes.BlockSize), object, []byte{3, 3, 3})
		cipher.NewCBCEncrypter(block, data[:aes.BlockSize]).CryptBlocks(data[aes.BlockSize:], data[aes.BlockSize:])
	}
	return encrypted + kind + ":v1:" + name + ":" + string(data)
}

// A key is right if it decrypts, whatever its name.
func TestKeysAreTried(t *testing.T) {
	reads := func(resources, value string) error {
		t.Helper()
		k, err := parseKeyring([]byte("resources:\n" + resources))
		must.Do(t, err)
		_, err = k.open("secrets/default/s", []byte(secretKey), []byte(value))
		return err
	}
	for _, kind := range []string{"secretbox", "aesgcm", "aescbc"} {
		for _, name := range []string{"key1", "2026-01-01T00:00:00Z", "007", strings.Repeat("long ", 200)} {
			value := sealed(t, kind, name, 0)
			if err := reads(encryption("secrets", "{identity: {}}", provided(kind, name, 1), provided(kind, name, 0)), value); err != nil {
				t.Errorf("%s, the right key %.20q: %v", kind, name, err)
			}
		}
		value := sealed(t, kind, "key1", 0)
		for wrong := range byte(255) {
			if reads(encryption("secrets", provided(kind, "key1", wrong+1)), value) == nil {
				t.Errorf("%s: the wrong key %d is accepted for its name", kind, wrong+1)
			}
		}
	}
	right, value := provided("aescbc", "a", 0), sealed(t, "aescbc", "a", 0)
	for name, c := range map[string]struct {
		resources, value string
		readable         bool
	}{
		"a wildcard":                {encryption("*.*", right), value, true},
		"a key of another resource": {encryption("configmaps", right), value, false},
		"an overruled wildcard":     {encryption("secrets", "{identity: {}}") + encryption("*.", right), value, false},
		"plain text":                {encryption("secrets", right), protobufMagic, false},
		"plain text, with identity": {encryption("secrets", right, "{identity: {}}"), protobufMagic, true},
		"Secrets are not encrypted": {encryption("configmaps", right), protobufMagic, true},
		"a plugin":                  {encryption("secrets", "{kms: {name: 'arn:aws:kms'}}"), encrypted + "kms:v2:arn:aws:kms:data", true},
		"another plugin":            {encryption("secrets", "{kms: {name: a}}"), encrypted + "kms:v2:b:data", false},
		"cut off":                   {encryption("secrets", right), encrypted + "aescbc:v1:a:", false},
	} {
		if err := reads(c.resources, c.value); (err == nil) != c.readable {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func cluster() *config.Cluster {
	c := config.Default()
	c.Name, c.Masters = "prod", []config.Master{{Name: "m1", Address: "192.0.2.11"}}
	return c
}

// newerNode returns a node as a newer API server stores it: with fields of many types, and one that is unknown.
func newerNode(t *testing.T) string {
	var n corev1.Node
	must.Do(t, yaml.UnmarshalStrict([]byte(`
metadata: {name: w1, creationTimestamp: "2027-01-01T00:00:00Z", managedFields: [{manager: kubelet, fieldsV1: {"f:status": {}}}]}
spec: {podCIDRs: [10.244.3.0/24], taints: [{key: a, effect: NoSchedule}]}
status: {capacity: {memory: 4Gi}, conditions: [{type: Ready, status: "True"}], nodeInfo: {kubeletVersion: v1.99.1}}`), &n))
	const field15 = "\x7a\x03new"
	envelope := runtime.Unknown{APIVersion: "v1", Kind: "Node", Raw: append(must.Get(n.Marshal())(t), field15...)}
	return protobufMagic + string(must.Get(envelope.Marshal())(t))
}

func TestWhatKeepsAClusterFromServing(t *testing.T) {
	secrets := must.Get(master.EnsureSecrets(layout.Layout{Root: t.TempDir()}, cluster()))(t)
	const node, outside = "/registry/minions/w1", `{"kind": "Node", "spec": {"podCIDRs": ["10.233.64.0/24"]}}`
	const service, elsewhere = "/registry/services/specs/default/kubernetes", `{"kind": "Service", "spec": {"clusterIP": "10.233.0.1"}}`
	manager := func(flag, value string) func(*Config) {
		return func(c *Config) {
			c.Cluster.Singletons = []config.Singleton{{Name: config.KubeControllerManager, ExtraArgs: map[string]string{flag: value}}}
		}
	}
	server := func(flag, value string) func(*Config) {
		return func(c *Config) { c.Cluster.APIServer.ExtraArgs = map[string]string{flag: value} }
	}
	ca, _ := master.Archived(secrets).Read("/etc/kubernetes/pki/ca.crt")
	for name, c := range map[string]struct {
		key, value      string
		change          func(*Config)
		refusal, warned string
	}{
		"a node inside":           {key: node, value: `{"kind": "Node", "spec": {"podCIDR": "10.244.3.0/24"}, "status": {"nodeInfo": {"kubeletVersion": "v1.33.0"}}}`},
		"a node outside":          {key: node, value: outside, refusal: `"w1" has "10.233.64.0/24"`},
		"the same in protobuf":    {key: node, value: protobufMagic + "\x0a\x0a\x0a\x02v1\x12\x04Node\x12\x12\x12\x10\x0a\x0e10.233.64.0/24", refusal: "clusterCIDR"},
		"two families":            {key: node, value: `{"kind": "Node", "spec": {"podCIDRs": ["10.244.3.0/24", "fd00::/64"]}}`, refusal: "fd00::/64"},
		"no ranges are allocated": {key: node, value: outside, change: manager("allocate-node-cidrs", "false")},
		"nor by that controller":  {key: node, value: outside, change: manager("controllers", "*,-nodeipam")},
		"the flag has the range":  {key: node, value: outside, change: manager("cluster-cidr", "10.233.64.0/18")},
		"a newer kubelet":         {key: node, value: `{"kind": "Node", "status": {"nodeInfo": {"kubeletVersion": "v1.99.1+k3s1"}}}`, refusal: "Kubernetes v1.99"},
		"its whole node":          {key: node, value: newerNode(t), refusal: "Kubernetes v1.99"},
		"a newer kubeadm":         {key: "/registry/configmaps/kube-system/kubeadm-config", value: "kubernetesVersion: v1.99.0\n", refusal: "kubeadm-config"},
		"a newer backup":          {key: node, change: func(c *Config) { c.WrittenBy = "v1.99.0" }, refusal: "manifest"},
		"another service range":   {key: service, value: elsewhere, refusal: "serviceCIDR"},
		"in the certificate":      {key: service, value: elsewhere, change: func(c *Config) { c.Cluster.FrontDoor.SANs = []string{"10.233.0.1"} }},
		"another prefix":          {key: "/kubernetes.io/namespaces/kube-system", refusal: `below "/kubernetes.io"`},
		"the prefix is set":       {key: "/kubernetes.io/namespaces/kube-system", change: server("etcd-prefix", "kubernetes.io/")},
		"no Kubernetes":           {key: "/other", warned: "would be empty"},
		"the same CA":             {key: "/registry/configmaps/kube-system/kube-root-ca.crt", value: protobufMagic + string(ca)},
		"another CA":              {key: "/registry/configmaps/kube-system/kube-root-ca.crt", value: "a certificate", warned: "another CA"},
		"another key1":            {key: secretKey, value: sealed(t, "secretbox", "key1", 0), refusal: "another key than the one of that name"},
		"no encryption file":      {change: server("encryption-provider-config", "/etc/own.yaml"), refusal: "/etc/own.yaml, which apiServer.extraArgs"},
		"a file is missing":       {key: node, change: manager("cloud-config", "/etc/cloud.conf"), refusal: "/etc/cloud.conf"},
		"a file that hactl makes": {key: node, change: server("audit-policy-file", "/etc/kubernetes/audit-policy.yaml")},
	} {
		cfg := Config{Cluster: cluster(), Secrets: secrets, Files: master.Archived{}}
		if c.change != nil {
			c.change(&cfg)
		}
		test, err := New(cfg)
		if err == nil {
			test.See([]byte(c.key), []byte(c.value))
			err = test.Try(t.Context(), nil, t.TempDir())
		}
		switch {
		case c.refusal != "":
			if exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: %v, want a refusal with %s", name, err, c.refusal)
			}
		case err != nil:
			t.Errorf("%s: %v", name, err)
		case !strings.Contains(test.Warnings[0], c.warned) || c.warned == "" && len(test.Warnings) != 1: // one is about kube-apiserver
			t.Errorf("%s: warnings %q", name, test.Warnings)
		}
	}
}
