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
	"github.com/hactl/hactl/test/must"
)

func TestOnlyANewClusterIsStrictByDefault(t *testing.T) {
	with := func(s rendezvous.Secrets, err error) layout.Layout {
		l := layout.Layout{Root: t.TempDir()}
		must.Do(t, errors.Join(err, WriteSecrets(l, prod(), s)))
		return l
	}
	first, secrets := newSecrets(t)
	backup, err := BackupFiles(first, prod())
	restored := with(SecretsIn(backup), err)

	kubeadm := with(secrets, nil) // its CAs, without a gossip key
	must.Do(t, os.Remove(filepath.Join(kubeadm.PKI(), pki.GossipKeyFile)))
	old := with(SecretsFromDir(kubeadm.PKI(), "")) // the key's file is as earlier releases and an adoption write it
	must.Get(EnsureSecrets(old, prod()))(t)
	damaged := with(SecretsFromDir(kubeadm.PKI(), ""))
	must.Do(t, os.WriteFile(filepath.Join(damaged.PKI(), pki.GossipKeyFile), nil, 0o600))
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
