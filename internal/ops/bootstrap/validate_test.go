package bootstrap

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

func TestABrokenPatchIsReportedWithItsFileAndLine(t *testing.T) {
	dir := t.TempDir()
	files := []string{filepath.Join(dir, "cluster.yaml"), filepath.Join(dir, "dns.yaml")}
	for i, text := range []string{
		"apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}]\n",
		"addons:\n  dns:\n    patches:\n      - target: {kind: Deployment, name: coredns}\n        patch: 'spec: {replica: 3}'\n",
	} {
		must.Do(t, os.WriteFile(files[i], []byte(text), 0o600))
	}
	v, err := Validate(ValidateOptions{Files: files, Member: true})
	if want := files[1] + ":5: addons.dns.patches[0].patch: "; err != nil || len(v.Faults) != 1 || !strings.HasPrefix(v.Faults[0].Error(), want) {
		t.Errorf("%v, %v; want %s", v.Faults, err, want)
	}
}

// An upgrade stops if the new hactl calls the master's configuration invalid.
func TestAnAddressThatCannotWorkHoldsUpNoUpgrade(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	const text = "{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}], proxy: {url: 'http://p.test:3128', noProxy: [10.0.x.x]}}"
	must.Do(t, os.WriteFile(file, []byte(text), 0o600))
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

func TestARelativePathIsOnlyValidAtTheDesk(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	const text = "{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}], apiServer: {tokenAuthFile: ./tokens.csv}}"
	must.Do(t, os.MkdirAll(filepath.Dir(l.ConfigFile()), 0o700))
	must.Do(t, os.WriteFile(l.ConfigFile(), []byte(text), 0o600))
	if v := must.Get(Validate(ValidateOptions{Files: []string{l.ConfigFile()}}))(t); len(v.Faults) > 0 {
		t.Errorf("at the desk: %v", v.Faults)
	}
	if v := must.Get(Validate(ValidateOptions{Layout: l}))(t); len(v.Faults) != 1 || v.Faults[0].Path != "apiServer.tokenAuthFile" {
		t.Errorf("on a master: %v", v.Faults)
	}
}
