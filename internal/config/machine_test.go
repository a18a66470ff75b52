package config

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// machineWith returns a machine with a cluster.yaml, whose binaries link to a version unless that is empty.
func machineWith(t *testing.T, header, version, linked string) layout.Layout {
	t.Helper()
	l := layout.Layout{Root: t.TempDir()}
	dir := l.Under("/kube")
	err := errors.Join(l.MkdirAll(), os.Mkdir(dir, 0o755),
		os.WriteFile(l.ConfigFile(), []byte(header+"kubernetes:\n  binDir: "+dir+"\n"+version), 0o644))
	if linked != "" {
		err = errors.Join(err, os.Symlink(linked+"/kube-apiserver", filepath.Join(dir, "kube-apiserver")))
	}
	must.Do(t, err)
	return l
}

func TestAFileWithoutAVersionMeansTheMachines(t *testing.T) {
	for name, c := range map[string]struct{ header, version, linked, recorded, want string }{
		"a new machine":               {newFormat, "", "", "", "v1.37.3"},
		"one with the old format":     {oldFormat, "", "", "", "v1.36.3"},
		"from before the default":     {newFormat, "", "v1.36.3", "", "v1.36.3"},
		"a read-only directory":       {oldFormat, "", "", "v1.37.3", "v1.37.3"},
		"upgraded since":              {oldFormat, "", "v1.37.3", "v1.36.3", "v1.37.3"},
		"links to the package":        {oldFormat, "", "/usr/libexec/hactl/kube", "", "v1.36.3"},
		"an empty field":              {newFormat, "  version:\n", "v1.36.3", "", "v1.36.3"},
		"the file names the format's": {newFormat, "  version: v1.37.3\n", "v1.36.3", "", "v1.37.3"},
	} {
		l := machineWith(t, c.header, c.version, c.linked)
		must.Do(t, RecordKubernetesVersion(l, c.recorded))
		if got, err := Load(l); err != nil || got.Kubernetes.Version != c.want {
			t.Errorf("%s: %+v, %v; want %s", name, got, err, c.want)
		}
	}
}

func TestMigrationKeepsTheVersionThatRuns(t *testing.T) {
	for linked, want := range map[string]string{"": "v1.36.3", "v1.37.5": "v1.37.5"} {
		m, err := Migrate(machineWith(t, oldFormat, "", linked))
		if err != nil || !strings.Contains(string(m.Text), "version: "+want+"\n") {
			t.Errorf("%q: %+v, %v", linked, m, err)
		}
	}
}

// Masters compare their files, and older releases read them.
func TestTheEmulationIsNotInTheFile(t *testing.T) {
	l := machineWith(t, newFormat, "  version: v1.37.3\n", "")
	must.Do(t, RecordEmulation(l, Emulation{APIServer: "v1.36.3"}))
	c, err := Load(l)
	if err != nil || c.Kubernetes.Effective() != "v1.36.3" || c.Kubernetes.Version != "v1.37.3" {
		t.Fatalf("%+v, %v", c, err)
	}
	if text, err := Marshal(c); err != nil || bytes.Contains(text, []byte("v1.36")) {
		t.Errorf("%v\n%s", err, text)
	}
}
