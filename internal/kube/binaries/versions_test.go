package binaries

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestVersionsBesideThoseInUse(t *testing.T) {
	dir := t.TempDir()
	for _, name := range Names() {
		write(t, filepath.Join(dir, name), "own", 0o755)
		for _, version := range []string{"v1.35.4", "v1.36.1", "v1.36.3"} {
			write(t, filepath.Join(Kept(dir, version), name), version, 0o755)
		}
	}
	write(t, filepath.Join(dir, "videos", Names()[0]), "no version", 0o755)
	if got := Versions(dir); !slices.Equal(got, []string{"v1.35.4", "v1.36.1", "v1.36.3"}) {
		t.Errorf("versions %v", got)
	}
	says := func(name, want string) {
		t.Helper()
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
			t.Errorf("%s is %q, %v; want %q", name, got, err, want)
		}
	}
	if Uses(dir, "v1.36.1", "kube-apiserver") {
		t.Error("it uses what was only kept")
	}
	for _, version := range []string{"v1.36.1", "v1.36.3", "v1.36.3"} {
		write(t, filepath.Join(dir, ".link-kube-apiserver"), "of one that was killed", 0o755)
		must.Do(t, Use(dir, version, "kube-apiserver"))
		says("kube-apiserver", version)
		says("kubectl", "own")
		if !Uses(dir, version, "kubectl", "kube-apiserver") || Uses(dir, version, "kubectl") {
			t.Error("it does not know what it uses")
		}
	}
	if err := Use(dir, "v1.37.0", "kube-apiserver"); err == nil {
		t.Error("it uses what is not there")
	}
	says("kube-apiserver", "v1.36.3")
	must.Do(t, os.Remove(filepath.Join(Kept(dir, "v1.35.4"), Names()[0]))) // left by a killed Forget
	must.Do(t, Forget(dir, "v1.36.1"))
	if got := versionsNamed(dir); !slices.Equal(got, []string{"v1.36.1", "v1.36.3"}) {
		t.Errorf("it keeps %v", got)
	}
	sums, err := Sums(Kept(dir, "v1.36.1"))
	if err != nil || len(sums) != 4 || sums["kubectl"] != "05ecce1c21cb4067a5b2b3b2e0a8f973ef41adf73cf9f44dc4f28b0dab266713" {
		t.Errorf("%v, %v", sums, err)
	}
	if _, err := Sums(Kept(dir, "v1.35.4")); err == nil {
		t.Error("sums of what is not there")
	}
	must.Do(t, Forget(dir, "v1.37.0"))
	says("kube-apiserver", "v1.36.3")
	if got := versionsNamed(dir); !slices.Equal(got, []string{"v1.36.3"}) {
		t.Errorf("it keeps %v, and uses v1.36.3", got)
	}
}
