package master

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
)

func TestOnlyANewClusterIsStrictByDefault(t *testing.T) {
	with := func(s rendezvous.Secrets, err error) layout.Layout {
		l := layout.Layout{Root: t.TempDir()}
		if err := errors.Join(err, WriteSecrets(l, prod(), s)); err != nil {
			t.Fatal(err)
		}
		return l
	}
	first, secrets := newSecrets(t)
	backup, err := BackupFiles(first, prod())
	restored := with(SecretsIn(backup), err)

	kubeadm := with(secrets, nil) // its CAs, without a gossip key
	if err := os.Remove(filepath.Join(kubeadm.PKI(), pki.GossipKeyFile)); err != nil {
		t.Fatal(err)
	}
	old := with(SecretsFromDir(kubeadm.PKI(), "")) // the key's file is as earlier releases and an adoption write it
	if _, err := EnsureSecrets(old, prod()); err != nil {
		t.Fatal(err)
	}
	damaged := with(SecretsFromDir(kubeadm.PKI(), ""))
	if err := os.WriteFile(filepath.Join(damaged.PKI(), pki.GossipKeyFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		l    layout.Layout
		want string
	}{
		"an empty machine": {layout.Layout{Root: t.TempDir()}, config.Strict},
		"the first master": {first, config.Strict},
		"one that joined":  {with(secrets, nil), config.Strict},
		"a restored one":   {restored, config.Strict},
		"a damaged key":    {damaged, config.Strict},
		"kubeadm's":        {kubeadm, config.Legacy},
		"an older cluster": {old, config.Legacy},
	} {
		c := prod()
		if got := SecurityOf(tc.l, c); got != (config.Security{ConfigMaps: tc.want, Singletons: tc.want}) {
			t.Errorf("%s: %+v, want %s", name, got, tc.want)
		}
		c.Security = config.Security{ConfigMaps: config.Legacy, Singletons: config.Strict}
		if got := SecurityOf(tc.l, c); got != c.Security {
			t.Errorf("%s: %+v, although the file says %+v", name, got, c.Security)
		}
	}
}
