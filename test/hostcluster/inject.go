package hostcluster

import (
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/programs"
)

// Inject gives all units of the hosts the values in inject.conf. See package inject.
func Inject(cfg *hosts.Config) error {
	root, err := programs.FindRoot(".")
	if err != nil {
		return err
	}
	cfg.Binds = append(slices.Clone(cfg.Binds), hosts.Bind{
		Source: filepath.Join(root, "test", "hostcluster", "inject.conf"), Target: "/usr/lib/systemd/system.conf.d/inject.conf",
	})
	return nil
}
