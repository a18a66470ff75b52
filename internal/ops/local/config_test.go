package local

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/test/must"
)

func TestAFileWithoutAVersionTakesTheInstalledOne(t *testing.T) {
	const dir, old, young = "/opt/hactl/kube", "v1.36.3", "v1.37.3"
	for name, c := range map[string]struct {
		format, named string
		member        bool
		has           map[string]string // versions by directory
		want          string
	}{
		"nothing is installed":     {config.V1, "", false, nil, young},
		"an old file, new package": {config.V1Alpha1, "", false, map[string]string{dir: young}, young},
		"only the archive":         {config.V1Alpha1, "", false, map[string]string{dir + "/" + young: young}, young},
		"the default is there too": {config.V1Alpha1, "", false, map[string]string{dir: young, dir + "/" + old: old}, old},
		"a master keeps its own":   {config.V1, "", true, map[string]string{dir: old, dir + "/" + young: young}, old},
		"the file decides":         {config.V1Alpha1, old, false, map[string]string{dir: young}, old},
		"too old":                  {config.V1, "", false, map[string]string{dir: "v1.20.0"}, young},
	} {
		l := layout.Layout{Root: t.TempDir()}
		text := "apiVersion: " + c.format + "\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}]\n" +
			"kubernetes:\n  binDir: " + l.Under(dir) + "\n  version: " + c.named + "\n"
		err := errors.Join(l.MkdirAll(), os.WriteFile(l.ConfigFile(), []byte(text), 0o644))
		for in, version := range c.has {
			for _, program := range binaries.Names() {
				err = errors.Join(err, os.MkdirAll(l.Under(in), 0o755),
					os.WriteFile(filepath.Join(l.Under(in), program), []byte("#!/bin/sh\necho Kubernetes "+version+"\n"), 0o755))
			}
		}
		if c.member {
			in := etcddata.NewIntent("prod", m1, []etcddata.Peer{{Name: m1, URL: "https://10.0.0.1:2380"}})
			err = errors.Join(err, etcddata.WriteIntent(l.State(), l.EtcdData(), in))
		}
		must.Do(t, err)
		if got, err := LoadConfig(l.ConfigFile(), l); err != nil || got.Kubernetes.Version != c.want {
			t.Errorf("%s: %+v, %v; want %s", name, got, err, c.want)
		}
	}
}
