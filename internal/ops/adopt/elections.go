package adopt

import (
	"path/filepath"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
)

const electionsHead = `# Without leader-elect, hactl's scheduler and controller manager would work beside kubeadm's.
# This list replaces that of cluster.yaml until hactl adopt commit or undo removes the file.
`

// writeElections writes the singletons of c.
func writeElections(l layout.Layout, c *config.Cluster) error {
	text, err := config.Marshal(c)
	if err != nil {
		return err
	}
	var part struct {
		Singletons any `json:"singletons"`
	}
	if err := yaml.Unmarshal(text, &part); err != nil {
		return err
	}
	if text, err = yaml.Marshal(part); err != nil {
		return err
	}
	return atomicfile.MkdirWrite(l.AdoptionDropIn(), append([]byte(electionsHead), text...), 0o644, 0o755)
}

// checkElections refuses if another drop-in takes precedence.
func checkElections(l layout.Layout, c *config.Cluster) error {
	installed, err := config.Load(l)
	if err != nil {
		return err
	}
	if fields := plan.Deviations(c, installed); len(fields) > 0 {
		return exitcode.Errorf(exitcode.Refused, "a file in %s overrides %s", l.ConfigDropIns(), strings.Join(fields, ", ")).
			WithHint("give it a name that sorts before %s", filepath.Base(l.AdoptionDropIn()))
	}
	return nil
}
