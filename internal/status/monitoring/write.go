package monitoring

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master/access"
	"github.com/hactl/hactl/internal/pki"
)

// Write writes Files into dir, with a new key and certificate with which Prometheus may read the agents'
// metrics, and the CA by which it trusts the agents. l is a master's layout.
func Write(dir string, l layout.Layout, cluster *config.Cluster, notes io.Writer) error {
	files, err := Files(cluster)
	if err != nil {
		return err
	}
	cert, key, ca, err := access.Reader(l, cluster, "prometheus")
	if err != nil {
		return pki.WithHint(err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	keys := []File{{Name: KeyFile, Text: key}, {Name: CertFile, Text: cert}, {Name: CAFile, Text: ca}}
	for _, f := range append(keys, files...) {
		if f.Name == ConfigFile { // the only name that others use, too
			kept, err := atomicfile.KeepIfOther(filepath.Join(dir, f.Name), f.Text)
			if err != nil {
				return err
			}
			if kept != "" {
				fmt.Fprintf(notes, "the previous %s is kept as %s\n", f.Name, kept)
			}
		}
		perm := os.FileMode(0o644)
		if f.Name == KeyFile {
			perm = 0o600
		}
		if err := atomicfile.Write(filepath.Join(dir, f.Name), f.Text, perm); err != nil {
			return err
		}
	}
	return nil
}
