package kube

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/lenient"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// Names of the files that WriteFiles creates, in the directory of the kubeconfigs.
const (
	authenticationName = "authentication.yaml"
	auditPolicyName    = "audit-policy.yaml"
	abacName           = "abac-policy.jsonl"
	egressName         = "egress-selector.yaml"
)

func (h host) file(name string) string { return filepath.Join(h.Kubernetes(), name) }

// WriteFiles creates the files on the command lines, except keys, certificates and kubeconfigs
// (package pki) and the EncryptionFile, which must exist. Each one is replaced atomically, unless
// it is up to date. changed lists the files that were written, which a running API server does
// not use yet. A file that the configuration names is never replaced, and of any other that hactl
// did not write, a copy is kept (atomicfile.Copies).
//
// If files from the configuration (ABAC policy, tokens, the issuer's CA) cannot be read, it
// returns an error that lists all faults.
func WriteFiles(l layout.Layout, c *config.Cluster) (changed []string, err error) {
	h := host{Layout: l, cluster: c}
	authentication, authenticationErr := authenticationConfig(c)
	abac, abacErr := abacPolicy(c.APIServer)
	_, keyErr := os.Stat(EncryptionFile(l))
	if keyErr != nil {
		keyErr = fmt.Errorf("the encryption key of Secrets, which all masters share: %w", keyErr)
	}
	if err := errors.Join(authenticationErr, abacErr, checkTokens(c.APIServer.TokenAuthFile), keyErr); err != nil {
		return nil, fmt.Errorf("files of kube-apiserver: %w", err)
	}
	record := readWritten(l)
	for _, f := range []struct {
		name string
		data []byte
	}{{authenticationName, authentication}, {auditPolicyName, auditPolicy}, {abacName, abac}, {egressName, h.egressConfig()}} {
		if f.data == nil || h.usersOwn(f.name) {
			continue
		}
		path := h.ownFile(f.name)
		wrote, err := record.write(l, path, f.data)
		if err != nil {
			return changed, err
		}
		if wrote {
			changed = append(changed, path)
		}
	}
	return changed, nil
}

func writeChanged(path string, data []byte) (bool, error) {
	old, readErr := os.ReadFile(path)
	if fi, err := os.Stat(path); err == nil && readErr == nil && bytes.Equal(old, data) && fi.Mode().Perm() == 0o600 {
		return false, nil
	}
	return true, atomicfile.MkdirWrite(path, data, 0o600, 0o755)
}

// authorizers returns the effective authorizers in order, from the configuration or from the
// user's own file.
func authorizers(a config.APIServer) ([]string, error) {
	file := a.OwnAuthorization()
	if file == "" {
		return a.Authorizers(), nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("the authorization file: %w", err)
	}
	var own struct {
		Authorizers []struct {
			Type string `json:"type"`
		} `json:"authorizers"`
	}
	if err := yaml.Unmarshal(text, &own); err != nil {
		return nil, fmt.Errorf("the authorization file %s: %w", file, err)
	}
	types := make([]string, len(own.Authorizers))
	for i, x := range own.Authorizers {
		types[i] = x.Type
	}
	return types, nil
}

// abacPolicy returns the user's policy, or nil without ABAC. If RBAC does not open the health
// paths to everybody, it adds lines that do: otherwise the balancers would take every API server
// out.
func abacPolicy(a config.APIServer) ([]byte, error) {
	types, err := authorizers(a)
	if err != nil || !needsPolicy(a) {
		return nil, err
	}
	data, err := readText(a.ABACPolicyFile)
	if err != nil {
		return nil, fmt.Errorf("apiServer.abacPolicyFile: %w", err)
	}
	if slices.Contains(types, "RBAC") {
		return data, nil
	}
	if len(data) > 0 && !bytes.HasSuffix(data, []byte("\n")) {
		data = append(data, '\n')
	}
	for _, group := range []string{"system:authenticated", "system:unauthenticated"} {
		for _, path := range healthPaths {
			data = fmt.Appendf(data, `{"apiVersion":"abac.authorization.kubernetes.io/v1beta1","kind":"Policy",`+
				`"spec":{"group":%q,"readonly":true,"nonResourcePath":%q}}`+"\n", group, path)
		}
	}
	return data, nil
}

// checkTokens returns an error if the file of static tokens cannot be read, or if others can read
// it.
func checkTokens(path string) error {
	if path == "" {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("apiServer.tokenAuthFile: %w", err)
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil {
		return fmt.Errorf("apiServer.tokenAuthFile: %w", err)
	}
	if fi.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("apiServer.tokenAuthFile: %s has mode %04o, so others can read the tokens; chmod 600 %s", path, fi.Mode().Perm(), path)
	}
	head, err := io.ReadAll(io.LimitReader(f, 4))
	if err == nil {
		err = lenient.CheckEncoding(head) // kube-apiserver would take the mark for a part of the first token
	}
	if err != nil {
		return fmt.Errorf("apiServer.tokenAuthFile: %s: %w", path, err)
	}
	return nil
}

// readText reads a user's file whose content goes into one of ours.
func readText(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	return []byte(lenient.Text(data)), err
}

// AuditLog is the API server's audit log. kube-apiserver rotates it itself.
func AuditLog(l layout.Layout) string { return filepath.Join(l.Logs(), "audit.log") }

//go:embed audit-policy.yaml
var auditPolicy []byte

// egressConfig returns the EgressSelectorConfiguration that sends the API server's connections to
// kubelets, Services and pods to the master's proxy; nil if there is none. Those to etcd, to issuers and
// to webhooks that are named by a URL stay direct.
func (h host) egressConfig() []byte {
	if !h.cluster.Tunnels() {
		return nil
	}
	return fmt.Appendf(nil, `# The way to Services and pods; made by hactl.
apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
- name: cluster
  connection:
    proxyProtocol: HTTPConnect
    transport:
      uds:
        udsName: %q
`, h.EgressSocket())
}
