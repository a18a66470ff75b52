package binaries

import (
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func newKubelets(t *testing.T) Kubelets {
	k := Kubelets{Dir: filepath.Join(t.TempDir(), "node"), Packaged: filepath.Join(t.TempDir(), "kubelet")}
	write(t, k.Packaged, script("Kubernetes v1.37.3"), 0o755)
	return k
}

func TestGetKubelet(t *testing.T) {
	const address = "/v1.37.4/bin/" + runtime.GOOS + "/" + runtime.GOARCH + "/kubelet"
	right, other := script("Kubernetes v1.37.4"), script("Kubernetes v1.37.5")
	k := newKubelets(t)
	write(t, filepath.Join(k.Dir, ".new", "kubelet"), "half", 0o755)
	get := func(version, program, summed string) (string, error) {
		srv := fileServer(t, map[string]http.HandlerFunc{address: text(program), address + ".sha512": text(sum512(summed))})
		s := New(Config{HTTP: srv.Client()})
		return s.GetKubelet(t.Context(), k, Request{Version: version, From: srv.URL})
	}
	for want, c := range map[string][3]string{
		"the release says": {"v1.37.4", right, other},
		"want v1.37.4":     {"v1.37.4", other, other},
		"404":              {"v1.37.9", right, right},
	} {
		_, err := get(c[0], c[1], c[2])
		if left, _ := os.ReadDir(k.Dir); err == nil || !strings.Contains(err.Error(), want) || len(left) > 0 {
			t.Errorf("want %q, got %v, and it left %v", want, err, left)
		}
	}
	if path, err := get("v1.37.3", "", ""); path != k.Packaged {
		t.Errorf("the package's version: %q, %v", path, err)
	}
	for _, served := range []string{right, other} { // the second time, it has the kubelet
		if path, err := get("v1.37.4", served, right); path != k.stored("v1.37.4") || k.Chosen() != "" {
			t.Errorf("got %q, %v; chosen is %q", path, err, k.Chosen())
		}
	}
	write(t, k.stored("v1.37.4"), "damaged", 0o755)
	if _, err := get("v1.37.4", right, right); err != nil || k.Find(t.Context(), "v1.37.4") == "" {
		t.Errorf("a damaged one stays: %v", err)
	}
}

func TestChooseKeepsTheKubeletBefore(t *testing.T) {
	k, foreign := newKubelets(t), t.TempDir()
	s := New(Config{})
	write(t, filepath.Join(foreign, "kubelet"), "somebody else's", 0o755)
	write(t, filepath.Join(k.Dir, "v1.30.0", "notes"), "", 0o644)
	must.Do(t, os.Symlink(foreign, filepath.Join(k.Dir, "v1.31.0")))
	for _, step := range []struct{ version, stored string }{
		{"v1.37.3", ""}, {"v1.37.4", "v1.37.4"}, {"v1.37.5", "v1.37.4 v1.37.5"}, {"v1.37.5", "v1.37.4 v1.37.5"},
		{"v1.37.6", "v1.37.5 v1.37.6"}, {"v1.37.2", "v1.37.2 v1.37.6"}, {"v1.37.3", "v1.37.2"},
	} {
		from := t.TempDir()
		write(t, filepath.Join(from, "kubernetes/node/bin/kubelet"), script("Kubernetes "+step.version), 0o755)
		path, err := s.GetKubelet(t.Context(), k, Request{Version: step.version, From: from})
		if err == nil {
			err = k.Choose(path)
		}
		if path == k.Packaged {
			path = ""
		}
		want := append([]string{"v1.30.0", "v1.31.0"}, strings.Fields(step.stored)...)
		if got := versionsNamed(k.Dir); err != nil || k.Chosen() != path || !slices.Equal(got, want) {
			t.Fatalf("%s: %v; chosen is %q, stored are %v", step.version, err, k.Chosen(), got)
		}
	}
	if k.RemoveDownloads(); !slices.Equal(versionsNamed(k.Dir), []string{"v1.30.0", "v1.31.0"}) {
		t.Errorf("at the end, it has %v", versionsNamed(k.Dir))
	}
	if _, err := os.Stat(filepath.Join(foreign, "kubelet")); err != nil {
		t.Error(err)
	}
}
