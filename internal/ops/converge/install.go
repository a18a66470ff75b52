package converge

import (
	"context"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/networks"
	"github.com/hactl/hactl/internal/ops/local"
)

// InstallConfig is the step that copies the configuration to the place from which every part reads.
func (m *Master) InstallConfig(context.Context) (string, error) {
	note := "cluster " + m.Cluster.Name + ", this is " + m.Self.Name
	if err := networks.Record(m.Layout, m.Cluster); err != nil { // preflight has accepted the networks
		return "", err
	}
	place := m.Layout.ConfigFile()
	if ondisk.Same(m.File, place) {
		return note, nil
	}
	from, err := local.DropIns(m.File, m.Layout)
	if err != nil {
		return "", err
	}
	for name, file := range from {
		if err := m.installFile(file, filepath.Join(m.Layout.ConfigDropIns(), name)); err != nil {
			return "", err
		}
	}
	return note + "; " + m.File + " installed as " + place, m.installFile(m.File, place)
}

// installFile copies a configuration file, and keeps a copy of the file that is replaced.
func (m *Master) installFile(from, to string) error {
	if ondisk.Same(from, to) {
		return nil
	}
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if !m.Wanted.FromBackup { // a restore makes its own copies
		kept, err := atomicfile.KeepIfOther(to, text)
		if err != nil {
			return err
		}
		if kept != "" {
			m.Say("the previous %s is kept as %s", to, kept)
		}
	}
	return atomicfile.Write(to, text, 0o644)
}
