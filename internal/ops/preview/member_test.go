package preview

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// An upgrade stops if the new hactl calls the master's configuration invalid.
func TestAnAddressThatCannotWorkHoldsUpNoUpgrade(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	const text = "{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}], proxy: {url: 'http://p.test:3128', noProxy: [10.0.x.x]}}"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, member := range []bool{false, true} {
		v, err := Validate(ValidateOptions{Files: []string{file}, Member: member})
		said := ""
		for _, f := range append(v.Faults, v.Warnings...) {
			said += f.Error()
		}
		if err != nil || v.Report().Valid != member || !strings.Contains(said, "10.0.x.x") {
			t.Errorf("on a member: %v: %+v, %v", member, v.Report(), err)
		}
	}
}
