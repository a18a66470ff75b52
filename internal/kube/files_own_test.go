package kube

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// A file that the configuration names stays as it is, also at a path where hactl has one of its own.
func TestAUsersFileAtOurPathStays(t *testing.T) {
	const theirs = "kind: Ours\n"
	extra := func(flag string) func(*config.APIServer, string) {
		return func(a *config.APIServer, path string) { a.ExtraArgs = map[string]string{flag: path} }
	}
	for _, c := range []struct {
		name  string
		names func(a *config.APIServer, path string)
		used  bool // as it is, instead of ours
	}{
		{auditPolicyName, extra("audit-policy-file"), true},
		{authenticationName, extra("authentication-config"), true},
		{authenticationName, extra("authentication-token-webhook-config-file"), false},
		{authenticationName, func(a *config.APIServer, path string) { a.AuthenticationFile = path }, false},
		{abacName, func(a *config.APIServer, path string) {
			a.AuthorizationModes, a.ABACPolicyFile = []string{"ABAC"}, path
		}, false},
	} {
		l, cluster := newMaster(t), three()
		path := write(t, filepath.Join(l.Kubernetes(), c.name), theirs, 0o644)
		c.names(&cluster.APIServer, path)
		for range 2 {
			must.Get(WriteFiles(l, cluster))(t)
		}
		if must.ReadFile(t, path) != theirs || slices.Contains(OwnFiles(l), path) {
			t.Errorf("%s is now %q; ours are %q", c.name, must.ReadFile(t, path), OwnFiles(l))
		}
		if file := args(t, APIServer, l, cluster)[flagOf[c.name]]; (file == path) != c.used || must.ReadFile(t, file) == "" {
			t.Errorf("--%s is %s", flagOf[c.name], file)
		}
	}
}

// Each version of a file that somebody else wrote or edited is kept, and none of ours.
func TestAForeignFileIsCopiedBeforeItIsReplaced(t *testing.T) {
	l, c := newMaster(t), three()
	write(t, filepath.Join(l.Kubernetes(), authenticationName), "# Who may ask what without a client certificate; made by hactl.\n", 0o600)
	versions := []string{"# kubeadm's\n", string(auditPolicy) + "- level: None\n"}
	for _, text := range append(versions, versions...) {
		write(t, filepath.Join(l.Kubernetes(), auditPolicyName), text, 0o644)
		must.Get(WriteFiles(l, c))(t)
		c.APIServer.OIDC = &config.OIDC{IssuerURL: "https://login.example.com", ClientID: text}
	}
	var kept []string
	for _, path := range atomicfile.Copies(l.Kubernetes()) {
		kept = append(kept, must.ReadFile(t, path))
	}
	if !slices.Equal(kept, versions) {
		t.Errorf("kept %q", kept)
	}
}

func TestFilesWithAByteOrderMark(t *testing.T) {
	l, c := newMaster(t), three()
	c.APIServer.AuthorizationModes = []string{"RBAC", "ABAC"}
	c.APIServer.ABACPolicyFile = write(t, filepath.Join(t.TempDir(), "abac"), "\ufeff{}\n", 0o600)
	if _, err := WriteFiles(l, c); err != nil || must.ReadFile(t, filepath.Join(l.Kubernetes(), abacName)) != "{}\n" {
		t.Errorf("the policy keeps its mark, or %v", err)
	}
	c.APIServer.TokenAuthFile = write(t, filepath.Join(t.TempDir(), "tokens.csv"), "\ufeffsecret,ada,1\n", 0o600)
	if _, err := WriteFiles(l, c); err == nil || !strings.Contains(err.Error(), "byte order mark") {
		t.Errorf("tokens: %v", err)
	}
}
