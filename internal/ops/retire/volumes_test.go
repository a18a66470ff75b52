package retire

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/test/must"
)

func TestLocalVolumesAreNamedBeforeANodeGoes(t *testing.T) {
	for dir, settings := range map[string]string{"/opt/local-path-provisioner": "{}", "/srv/volumes": `{"volumes": "/srv/volumes"}`} {
		for name, do := range commands {
			l := node(t, false)
			record := `{"version": 1, "cluster": "prod", "node": "w1", "settings": ` + settings + "}"
			must.Do(t, errors.Join(
				os.WriteFile(filepath.Join(l.State(), layout.WorkerJournalName), []byte(record), 0o600),
				os.MkdirAll(l.Under(dir+"/pvc-1a-2b_shop_db"), 0o755), os.Mkdir(l.Under(dir+"/lost+found"), 0o755),
			))
			var said strings.Builder
			o := Options{
				Layout:  l,
				Confirm: func(question string) (bool, error) { said.WriteString(question); return false, nil },
				Node: func() (worker.Config, func(), error) {
					return worker.Config{Layout: l, Progress: &said}, func() {}, nil
				},
			}
			for _, o.DryRun = range []bool{false, true} { // the first asks, and the second does not
				said.Reset()
				_, err := do(t.Context(), o)
				if err != nil || !strings.Contains(said.String(), "volumes of shop/db cannot move") || !strings.Contains(said.String(), dir) {
					t.Errorf("%s, dry run %v: %q, %v", name, o.DryRun, said.String(), err)
				}
			}
		}
	}
}
