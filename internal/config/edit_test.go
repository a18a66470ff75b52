package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestVersionChangesAndNothingElse(t *testing.T) {
	const dropIn = "cluster.yaml.d/10-kubernetes.yaml"
	for _, c := range []struct {
		name string
		file string // that changes
		have map[string]string
		want string
	}{
		{"a block", "cluster.yaml", map[string]string{"cluster.yaml": oldFormat + "kubernetes:\n  version: v1.36.1 # ours\n  binDir: /k\n"}, oldFormat + "kubernetes:\n  version: v1.37.0 # ours\n  binDir: /k\n"},
		{"quoted", "cluster.yaml", map[string]string{"cluster.yaml": "# größer\nkubernetes: {binDir: /k, version: \"v1.36.1\"} # é\n" + oldFormat}, "# größer\nkubernetes: {binDir: /k, version: \"v1.37.0\"} # é\n" + oldFormat},
		{"none at all", "cluster.yaml", map[string]string{"cluster.yaml": oldFormat + "\n"}, oldFormat + "kubernetes: {version: v1.37.0}\n"},
		{"none in a block", "cluster.yaml", map[string]string{"cluster.yaml": "kubernetes:\n    # where\n    binDir: /k\n" + oldFormat}, "kubernetes:\n    # where\n    version: v1.37.0\n    binDir: /k\n" + oldFormat},
		{"none in a line", "cluster.yaml", map[string]string{"cluster.yaml": oldFormat + "kubernetes: {binDir: /k}\n"}, oldFormat + "kubernetes: {version: v1.37.0, binDir: /k}\n"},
		{"a drop-in", dropIn, map[string]string{"cluster.yaml": oldFormat + "kubernetes: {version: v1.36.1}\n", dropIn: "kubernetes: {version: v1.36.2}\n", "cluster.yaml.d/20.yaml": "apiServer: {port: 7444}\n"}, "kubernetes: {version: v1.37.0}\n"},
		{"as it is", "cluster.yaml", map[string]string{"cluster.yaml": oldFormat + "kubernetes: {version: v1.37.0}\n"}, oldFormat + "kubernetes: {version: v1.37.0}\n"},
	} {
		l := install(t, "", nil)
		dir := filepath.Dir(l.ConfigFile())
		for name, text := range c.have {
			must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o640))
		}
		if err := SetKubernetesVersion(l, "v1.37.0"); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		for name, text := range c.have {
			want := text
			if name == c.file {
				want = c.want
			}
			if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
				t.Errorf("%s: %s, %v:\n%s\nwant\n%s", c.name, name, err, got, want)
			}
		}
		if fi, err := os.Stat(filepath.Join(dir, c.file)); err != nil || fi.Mode().Perm() != 0o640 {
			t.Errorf("%s: %v, %v", c.name, fi.Mode(), err)
		}
	}
}

func TestVersionThatCannotBeWrittenChangesNothing(t *testing.T) {
	for _, text := range []string{
		oldFormat + "kubernetes: {}\n", oldFormat + "kubernetes:\n", oldFormat + "kubernetes: {version: }\n",
		"{apiVersion: hactl/v1alpha1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.1}]}\n",
	} {
		l := install(t, text, nil)
		same := filepath.Join(l.Root, "same")
		must.Do(t, os.Link(l.ConfigFile(), same))
		if err := SetKubernetesVersion(l, "v1.37.0"); err == nil || !strings.Contains(err.Error(), l.ConfigFile()) {
			t.Errorf("%q: %v", text, err)
		}
		if got, err := os.ReadFile(l.ConfigFile()); err != nil || string(got) != text {
			t.Errorf("%q became %q, %v", text, got, err)
		}
		before := must.Get(os.Stat(same))(t)
		if after, err := os.Stat(l.ConfigFile()); err != nil || !os.SameFile(before, after) {
			t.Errorf("%q was something else for a moment: %v", text, err)
		}
	}
}
