package programs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"

	"github.com/hactl/hactl/test/must"
)

func TestPatchesReachTheProgram(t *testing.T) {
	dir, library := t.TempDir(), t.TempDir()
	write(t, filepath.Join(library, "go.mod"), "module example.com/library\n\ngo 1.26.0\n", 0o644)
	write(t, filepath.Join(library, "word.go"), "package library\n\nconst Word = \"old\"\n", 0o644)
	write(t, filepath.Join(dir, "go.mod"), "module example.com/user\n\ngo 1.26.0\n\nrequire example.com/library v1.0.0\n\nreplace example.com/library => "+library+"\n", 0o644)
	write(t, filepath.Join(dir, "main.go"), "package main\n\nimport \"example.com/library\"\n\nfunc main() { println(library.Word) }\n", 0o644)
	set := Set{Name: "user", Module: dir, Version: "v1.0.0", Programs: []Program{{Name: "user", Package: "."}}, Patches: []Patch{
		{Module: "example.com/library", File: "word.go", Old: `"old"`, New: "added"},
		{Module: "example.com/library", File: "added.go", New: "package library\n\nconst added = \"new\"\n"},
	}}
	s, _ := newStore(t, Config{})
	built := must.Get(s.Find(t.Context(), set))(t)
	if said, err := exec.Command(filepath.Join(built, "user")).CombinedOutput(); err != nil || string(said) != "new\n" {
		t.Errorf("it says %q: %v", said, err)
	}

	// Another patch is another build, and one that does not apply is an error.
	set.Patches[0].Old = "absent"
	if _, err := s.Find(t.Context(), set); err == nil || !strings.Contains(err.Error(), `word.go does not contain "absent"`) {
		t.Error(err)
	}
}

// One other version of a basic module would compile most of Kubernetes' libraries a second time.
func TestAddonsShareKubesVersions(t *testing.T) {
	versions := func(of func(string) (Set, error)) map[string]string {
		set := must.Get(of(filepath.Join("..", "..")))(t)
		data := must.Get(os.ReadFile(filepath.Join(set.Module, "go.mod")))(t)
		mod := must.Get(modfile.Parse("go.mod", data, nil))(t)
		all := map[string]string{}
		for _, r := range mod.Require {
			all[r.Mod.Path] = r.Mod.Version
		}
		return all
	}
	kube := versions(Kube)
	for module, version := range versions(Addons) {
		if want, ok := kube[module]; ok && version != want {
			t.Errorf("test/images/upstream/go.mod has %s %s, kube/go.mod %s: require that, and exclude this one", module, version, want)
		}
	}
}
