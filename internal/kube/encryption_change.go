package kube

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// ReportsEncryption is the first minor release of Kubernetes whose API servers report which
// EncryptionFile they use.
const ReportsEncryption = 34

// encryptionFile is the part of an EncryptionConfiguration (apiserver.config.k8s.io) that matters
// for a change of the key.
type encryptionFile struct {
	Resources []struct {
		Resources []string   `json:"resources"`
		Providers []provider `json:"providers"`
	} `json:"resources"`
}

// provider has a single key, its kind, such as secretbox. Everything below it stays as it is.
type provider map[string]any

func parseEncryption(text []byte) ([]provider, error) {
	var f encryptionFile
	if err := yaml.Unmarshal(text, &f); err != nil {
		return nil, err
	}
	if len(f.Resources) != 1 || !slices.Equal(f.Resources[0].Resources, []string{"secrets"}) || len(f.Resources[0].Providers) == 0 {
		return nil, errors.New("it is not as hactl writes it, with Secrets only")
	}
	return f.Resources[0].Providers, nil
}

// KMSSockets returns the paths at which the API server's KMS plugins listen. An encryption file that
// cannot be read has none.
func KMSSockets(l layout.Layout, c *config.Cluster) (paths []string) {
	text, _ := os.ReadFile(cmp.Or(c.APIServer.ExtraArgs["encryption-provider-config"], EncryptionFile(l)))
	var f encryptionFile
	_ = yaml.Unmarshal(text, &f) // the API server reports that
	for _, r := range f.Resources {
		for _, p := range r.Providers {
			kms, _ := p["kms"].(map[string]any)
			if path, ok := strings.CutPrefix(fmt.Sprint(kms["endpoint"]), "unix://"); ok {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// ChangeEncryption creates a new key, and returns the EncryptionFile for each stage of the
// change: with the new key known alongside the one used in now, with the new key used and the old
// one known, and with the new key alone. If kms is set (unix:///PATH), the new key is that of the
// KMS v2 plugin that listens there.
func ChangeEncryption(now []byte, kms string) (known, used, alone []byte, err error) {
	old, err := parseEncryption(now)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("the encryption file: %w", err)
	}
	added := provider{"kms": map[string]any{"apiVersion": "v2", "name": nextKey(now), "endpoint": kms}}
	if kms == "" {
		added = provider{"secretbox": map[string]any{"keys": []any{
			map[string]any{"name": nextKey(now), "secret": base64.StdEncoding.EncodeToString(newKey())},
		}}}
	}
	known, knownErr := encryptionText(append(slices.Clone(old), added))
	used, usedErr := encryptionText(append([]provider{added}, old...))
	alone, aloneErr := encryptionText([]provider{added})
	return known, used, alone, cmp.Or(knownErr, usedErr, aloneErr)
}

// nextKey returns key4 if key3 is the highest number in text.
func nextKey(text []byte) string {
	last := 0
	for _, word := range strings.FieldsFunc(string(text), func(r rune) bool { return strings.ContainsRune(" \n\t,:{}\"'", r) }) {
		if n, err := strconv.Atoi(strings.TrimPrefix(word, "key")); err == nil && strings.HasPrefix(word, "key") {
			last = max(last, n)
		}
	}
	return fmt.Sprintf("key%d", last+1)
}

func encryptionText(providers []provider) ([]byte, error) {
	text, err := yaml.Marshal(map[string]any{
		"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
		"resources": []any{map[string]any{"resources": []string{"secrets"}, "providers": providers}},
	})
	return append([]byte(encryptionHead), text...), err
}

// EncryptedAs returns the prefix that Secrets in etcd have if an API server with this
// EncryptionFile has written them. It only supports keys that hactl creates.
func EncryptedAs(text []byte) (string, error) {
	providers, err := parseEncryption(text)
	if err != nil {
		return "", err
	}
	if kms, _ := providers[0]["kms"].(map[string]any); kms["apiVersion"] == "v2" {
		return fmt.Sprintf("k8s:enc:kms:v2:%v:", kms["name"]), nil
	}
	box, _ := providers[0]["secretbox"].(map[string]any)
	keys, _ := box["keys"].([]any)
	if len(keys) > 0 {
		key, _ := keys[0].(map[string]any)
		if name, _ := key["name"].(string); name != "" {
			return "k8s:enc:secretbox:v1:" + name + ":", nil
		}
	}
	return "", errors.New("the first provider in the encryption file is neither secretbox nor KMS v2")
}

// ErrOtherEncryption is returned, wrapped, until an API server has read its changed
// EncryptionFile.
var ErrOtherEncryption = errors.New("kube-apiserver still uses an older encryption file, and checks it once a minute")

// UsesEncryption returns nil if the API server with metrics at url uses an EncryptionFile with
// this content.
func UsesEncryption(ctx context.Context, client *http.Client, url string, text []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	const name = "apiserver_encryption_config_controller_last_config_info{"
	sc := bufio.NewScanner(io.LimitReader(resp.Body, 64<<20))
	for sc.Scan() {
		if !strings.HasPrefix(sc.Text(), name) {
			continue
		}
		if strings.Contains(sc.Text(), fmt.Sprintf(`,hash="sha256:%x"`, sha256.Sum256(text))) {
			return nil
		}
		return ErrOtherEncryption
	}
	return errors.Join(sc.Err(), fmt.Errorf("%s does not report the encryption file; v1.%d and later do", url, ReportsEncryption))
}
