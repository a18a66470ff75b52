package kube

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
)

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
	closed := func(p string) bool {
		return len(a.Conditions) > 0 && !slices.Contains(a.Conditions, condition{Path: p})
	}
	return a.Enabled && !slices.ContainsFunc(healthPaths, closed)
}

func authenticationConfig(c *config.Cluster) ([]byte, error) {
	if file := c.APIServer.AuthenticationFile; file != "" {
		return ownAuthentication(file)
	}
	f := authenticationFile{APIVersion: "apiserver.config.k8s.io/v1", Kind: "AuthenticationConfiguration", Anonymous: onlyHealth()}
	if c.Kubernetes.Served().Minor() < 34 {
		f.APIVersion = "apiserver.config.k8s.io/v1beta1" // v1 exists since 1.34
	}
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
	j.ClaimMappings.Username = claim{Claim: cmp.Or(o.UsernameClaim, "sub"), Prefix: prefix(o.UsernamePrefix)}
	if o.GroupsClaim != "" {
		j.ClaimMappings.Groups = &claim{Claim: o.GroupsClaim, Prefix: prefix(o.GroupsPrefix)}
	}
	return j, nil
}

// prefix returns the prefix for an issuer's names: "oidc:" by default, none for "-", like
// kube-apiserver's flags.
func prefix(p string) string {
	if p == "-" {
		return ""
	}
	return cmp.Or(p, "oidc:")
}
