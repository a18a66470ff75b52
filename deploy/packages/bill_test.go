package main

import (
	"archive/zip"
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/goreleaser/nfpm/v2"
)

// publish makes go find these modules, which have only a licence, and no others.
func publish(t *testing.T, modules ...string) {
	t.Helper()
	proxy, cache := t.TempDir(), t.TempDir()
	for _, m := range modules {
		path, version, _ := strings.Cut(m, "@")
		var zipped bytes.Buffer
		archive := zip.NewWriter(&zipped)
		license, err := archive.Create(m + "/LICENSE")
		if err == nil {
			_, err = license.Write([]byte("The licence of " + m))
		}
		at := filepath.Join(proxy, path, "@v", version)
		if err := errors.Join(err, archive.Close(), write(at+".zip", zipped.Bytes()),
			write(at+".mod", []byte("module "+path+"\n")), write(at+".info", []byte(`{"Version": "`+version+`"}`))); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("GOPROXY", "file://"+proxy)
	t.Setenv("GOSUMDB", "off")
	t.Setenv("GOMODCACHE", cache)
	t.Cleanup(func() { // its files are read-only
		if out, err := exec.Command("go", "-C", proxy, "clean", "-modcache").CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	})
}

// Kubernetes builds its releases in a workspace with a vendor directory. So does this test.
func TestAnOfficialBuild(t *testing.T) {
	b := &build{root: t.TempDir(), stage: t.TempDir(), kube: "1.36.4"}
	source, dir := t.TempDir(), filepath.Join(b.stage, "amd64")
	const pinned = "module kube\nreplace k8s.io/api => k8s.io/api v0.36.3\n"
	for path, text := range map[string]string{
		source + "/go.work":                       "go 1.24\nuse (\n.\n./staging/src/k8s.io/api\n)\n",
		source + "/go.mod":                        "module k8s.io/kubernetes\ngo 1.24\nrequire k8s.io/api v0.0.0\nreplace k8s.io/api => ./staging/src/k8s.io/api\n",
		source + "/cmd/kubelet/main.go":           "package main\nimport _ \"k8s.io/api\"\nfunc main() {}\n",
		source + "/staging/src/k8s.io/api/go.mod": "module k8s.io/api\ngo 1.24\n",
		source + "/staging/src/k8s.io/api/api.go": "package api\n",
		b.root + "/LICENSE":                       "hactl's",
		b.root + "/kube/go.mod":                   pinned,
		b.root + "/kube/go.sum":                   "",
	} {
		put(t, path, []byte(text))
	}
	for _, args := range [][]string{{"work", "vendor"}, {"build", "-buildvcs=false", "-o", dir + "/kubelet", "./cmd/kubelet"}} {
		if _, err := b.output(t.Context(), []string{"GOWORK=", goFlags}, append([]string{"go", "-C", source}, args...)...); err != nil {
			t.Fatal(err)
		}
	}
	programs := []string{"kubelet"}

	publish(t, "k8s.io/kubernetes@v1.36.4")
	if err := b.copyright(t.Context(), dir, "hactl-node", programs); err == nil || !strings.Contains(err.Error(), "the licence of k8s.io/api") {
		t.Errorf("with a module that is not published: %v", err)
	}
	publish(t, "k8s.io/kubernetes@v1.36.4", "k8s.io/api@v0.36.4")
	if err := b.copyright(t.Context(), dir, "hactl-node", programs); err != nil {
		t.Fatal(err)
	}
	copyright, errCopyright := os.ReadFile(filepath.Join(dir, "copyright", "hactl-node"))
	bill, errBill := b.bill(nfpm.Config{Info: nfpm.Info{Name: "hactl-node"}}, "amd64", programs)
	sums, errSums := os.ReadFile(filepath.Join(b.root, "kube", "go.sum"))
	if err := errors.Join(errCopyright, errBill, errSums); err != nil {
		t.Fatal(err)
	}
	for _, m := range []string{"k8s.io/kubernetes@v1.36.4", "k8s.io/api@v0.36.4"} {
		if !bytes.Contains(copyright, []byte("The licence of "+m)) || !bytes.Contains(bill, []byte(`"pkg:golang/`+m+`"`)) {
			t.Errorf("%s is missing:\n%s\n%s", m, copyright, bill)
		}
	}
	if len(sums) > 0 {
		t.Errorf("the clone was changed: go.sum has %s", sums)
	}
}

func TestPublished(t *testing.T) {
	for _, c := range []struct {
		in   debug.Module
		want string // empty: an error
	}{
		{debug.Module{Path: "k8s.io/api"}, "k8s.io/api v0.38.0-rc.0"},
		{debug.Module{Path: "k8s.io/api", Version: "v0.0.0", Replace: &debug.Module{Path: "./staging/src/k8s.io/api", Version: "(devel)"}}, "k8s.io/api v0.38.0-rc.0"},
		{debug.Module{Path: "k8s.io/kubernetes", Version: "v1.38.0-rc.0+dirty"}, "k8s.io/kubernetes v1.38.0-rc.0"},
		{debug.Module{Path: "k8s.io/klog/v2", Version: "v2.1.0"}, "k8s.io/klog/v2 v2.1.0"},
		{debug.Module{Path: "example.com/a", Version: "v1.0.0", Replace: &debug.Module{Path: "example.com/fork", Version: "v1.0.1"}}, "example.com/fork v1.0.1"},
		{debug.Module{Path: "example.com/a", Version: "(devel)"}, ""},
	} {
		got, err := published(c.in, "1.38.0-rc.0")
		if (err != nil) != (c.want == "") || err == nil && got.Path+" "+got.Version != c.want {
			t.Errorf("%+v: got %+v, %v", c.in, got, err)
		}
	}
}
