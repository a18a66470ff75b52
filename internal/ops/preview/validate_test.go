package preview

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestABrokenPatchIsReportedWithItsFileAndLine(t *testing.T) {
	dir := t.TempDir()
	files := []string{filepath.Join(dir, "cluster.yaml"), filepath.Join(dir, "dns.yaml")}
	for i, text := range []string{
		"apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}]\n",
		"addons:\n  dns:\n    patches:\n      - target: {kind: Deployment, name: coredns}\n        patch: 'spec: {replica: 3}'\n",
	} {
		if err := os.WriteFile(files[i], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	v, err := Validate(ValidateOptions{Files: files, Member: true})
	if want := files[1] + ":5: addons.dns.patches[0].patch: "; err != nil || len(v.Faults) != 1 || !strings.HasPrefix(v.Faults[0].Error(), want) {
		t.Errorf("%v, %v; want %s", v.Faults, err, want)
	}
}
