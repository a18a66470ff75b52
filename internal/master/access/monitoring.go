package access

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/addons/monitoring"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// WriteMonitoring writes monitoring.Files into dir, with a new key and certificate with which Prometheus
// may read the agents' metrics, and the CA by which it trusts the agents. l is a master's layout.
func WriteMonitoring(dir string, l layout.Layout, cluster *config.Cluster, notes io.Writer) error {
	files, err := monitoring.Files(cluster)
	if err != nil {
		return err
	}
	cert, key, ca, err := Reader(l, cluster, "prometheus")
	if err != nil {
		return pki.WithHint(err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	keys := []monitoring.File{{Name: monitoring.KeyFile, Text: key}, {Name: monitoring.CertFile, Text: cert}, {Name: monitoring.CAFile, Text: ca}}
	for _, f := range append(keys, files...) {
		if f.Name == monitoring.ConfigFile { // the only name that others use, too
			kept, err := atomicfile.KeepIfOther(filepath.Join(dir, f.Name), f.Text)
			if err != nil {
				return err
			}
			if kept != "" {
				fmt.Fprintf(notes, "the previous %s is kept as %s\n", f.Name, kept)
			}
		}
		perm := os.FileMode(0o644)
		if f.Name == monitoring.KeyFile {
			perm = 0o600
		}
		if err := atomicfile.Write(filepath.Join(dir, f.Name), f.Text, perm); err != nil {
			return err
		}
	}
	return nil
}
