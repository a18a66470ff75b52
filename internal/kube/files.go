package kube

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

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
	var faults []error
	fault := func(err error) {
		if err != nil {
			faults = append(faults, err)
		}
	}
	authentication, err := authenticationConfig(c)
	fault(err)
	abac, err := abacPolicy(c.APIServer)
	fault(err)
	fault(checkTokens(c.APIServer.TokenAuthFile))
	if _, err := os.Stat(EncryptionFile(l)); err != nil {
		fault(fmt.Errorf("the encryption key of Secrets, which all masters share: %w", err))
	}
	if len(faults) > 0 {
		return nil, fmt.Errorf("files of kube-apiserver: %w", errors.Join(faults...))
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

func writeChanged(path string, data []byte, perm os.FileMode) (bool, error) {
	old, err := os.ReadFile(path)
	if err == nil && bytes.Equal(old, data) {
		fi, err := os.Stat(path)
		if err == nil && fi.Mode().Perm() == perm {
			return false, nil
		}
	}
	return true, atomicfile.MkdirWrite(path, data, perm, 0o755)
}

// The parts of an AuthenticationConfiguration (apiserver.config.k8s.io) that we set.
type authenticationFile struct {
	APIVersion string    `json:"apiVersion"`
	Kind       string    `json:"kind"`
	Anonymous  anonymous `json:"anonymous"`
	JWT        []jwt     `json:"jwt,omitempty"`
}

type anonymous struct {
	Enabled    bool        `json:"enabled"`
	Conditions []condition `json:"conditions"`
}

type condition struct {
	Path string `json:"path"`
}

type jwt struct {
	Issuer struct {
		URL                  string   `json:"url"`
		Audiences            []string `json:"audiences"`
		CertificateAuthority string   `json:"certificateAuthority,omitempty"` // PEM
	} `json:"issuer"`
	ClaimMappings struct {
		Username claim  `json:"username"`
		Groups   *claim `json:"groups,omitempty"`
	} `json:"claimMappings"`
}

type claim struct {
	Claim  string `json:"claim"`
	Prefix string `json:"prefix"`
}

// healthPaths are open to requests without credentials.
var healthPaths = []string{"/livez", "/readyz", "/healthz"}

// onlyHealth allows anonymous requests for the health paths only.
func onlyHealth() anonymous {
	a := anonymous{Enabled: true}
	for _, p := range healthPaths {
		a.Conditions = append(a.Conditions, condition{Path: p})
	}
	return a
}

// health reports whether anonymous requests for the health paths are allowed.
func (a anonymous) health() bool {
	return a.Enabled && (len(a.Conditions) == 0 || !slices.ContainsFunc(healthPaths, func(p string) bool {
		return !slices.Contains(a.Conditions, condition{Path: p})
	}))
}

func authenticationConfig(c *config.Cluster) ([]byte, error) {
	if file := c.APIServer.AuthenticationFile; file != "" {
		return ownAuthentication(file)
	}
	f := authenticationFile{APIVersion: "apiserver.config.k8s.io/v1", Kind: "AuthenticationConfiguration"}
	if c.Kubernetes.Served().Minor() < 34 {
		f.APIVersion = "apiserver.config.k8s.io/v1beta1" // v1 exists since 1.34
	}
	f.Anonymous = onlyHealth()
	if o := c.APIServer.OIDC; o != nil {
		j, err := issuer(*o)
		if err != nil {
			return nil, err
		}
		f.JWT = append(f.JWT, j)
	}
	data, err := yaml.Marshal(f)
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", authenticationName, err)
	}
	return append([]byte("# Authentication other than by client certificates; made by hactl.\n"), data...), nil
}

// ownAuthentication returns the user's AuthenticationConfiguration, with our rule for anonymous
// requests if it has none. It returns an error if the balancers could not check the API servers'
// health.
func ownAuthentication(file string) ([]byte, error) {
	text, err := readText(file)
	if err != nil {
		return nil, fmt.Errorf("apiServer.authenticationFile: %w", err)
	}
	var whole map[string]any
	var own struct {
		Anonymous *anonymous `json:"anonymous"`
	}
	if err := errors.Join(yaml.UnmarshalStrict(text, &whole), yaml.Unmarshal(text, &own)); err != nil {
		return nil, fmt.Errorf("apiServer.authenticationFile: %s: %w", file, err)
	}
	switch {
	case own.Anonymous != nil && !own.Anonymous.health():
		return nil, fmt.Errorf("apiServer.authenticationFile: %s: anonymous must be enabled for %s, which the balancers need; or leave anonymous out",
			file, strings.Join(healthPaths, ", "))
	case own.Anonymous != nil:
		return text, nil
	case whole == nil:
		return nil, fmt.Errorf("apiServer.authenticationFile: %s is empty", file)
	}
	whole["anonymous"] = onlyHealth()
	data, err := yaml.Marshal(whole)
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", authenticationName, err)
	}
	return append(fmt.Appendf(nil, "# %q, with a rule for anonymous requests; made by hactl.\n", file), data...), nil
}

func issuer(o config.OIDC) (jwt, error) {
	var j jwt
	j.Issuer.URL = o.IssuerURL
	j.Issuer.Audiences = []string{o.ClientID}
	if o.CAFile != "" {
		ca, err := readText(o.CAFile)
		if err != nil {
			return j, fmt.Errorf("apiServer.oidc.caFile: %w", err)
		}
		j.Issuer.CertificateAuthority = string(ca)
	}
	j.ClaimMappings.Username = claim{Claim: o.UsernameClaim, Prefix: prefix(o.UsernamePrefix)}
	j.ClaimMappings.Username.Claim = cmp.Or(j.ClaimMappings.Username.Claim, "sub")
	if o.GroupsClaim != "" {
		j.ClaimMappings.Groups = &claim{Claim: o.GroupsClaim, Prefix: prefix(o.GroupsPrefix)}
	}
	return j, nil
}

// prefix returns the prefix for an issuer's names: "oidc:" by default, none for "-", like
// kube-apiserver's flags.
func prefix(p string) string {
	switch p {
	case "":
		return "oidc:"
	case "-":
		return ""
	default:
		return p
	}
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
			data = fmt.Appendf(data, `{"apiVersion":"abac.authorization.kubernetes.io/v1beta1","kind":"Policy","spec":{"group":%q,"readonly":true,"nonResourcePath":%q}}`+"\n", group, path)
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
