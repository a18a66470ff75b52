package artifacts

import (
	"path/filepath"
	"strings"
	"testing"
)

// dpkg makes fake versions of Debian's commands the only ones in PATH. They know /usr/libexec/hactl/hactl,
// from a package whose file contains its version.
func dpkg(t *testing.T) {
	t.Helper()
	bin := t.TempDir()
	for name, script := range map[string]string{
		"dpkg-query": `case "$1" in --search) [ "$2" = /usr/libexec/hactl/hactl ];; *) echo hactl 0.2.0 amd64;; esac`,
		"dpkg-deb":   `while read -r is; do echo "$is"; exit; done <"$3"; exit 1`,
	} {
		write(t, filepath.Join(bin, name), "#!/bin/sh\n"+script+"\n")
	}
	t.Setenv("PATH", bin)
}

func TestManagerOf(t *testing.T) {
	dpkg(t)
	if m := PackageManagerOf(t.Context(), "/usr/local/bin/hactl"); m != nil {
		t.Errorf("a copied binary is of a %s", m.Kind())
	}
	m := PackageManagerOf(t.Context(), "/usr/libexec/hactl/hactl")
	if m == nil || m.Kind() != ".deb" {
		t.Fatalf("%+v", m)
	}
	for _, c := range []struct{ file, is, want string }{
		{"right.deb", "hactl 0.2.0 amd64\n", ""},
		{"older.deb", "hactl 0.1.0 amd64\n", "is hactl 0.1.0 amd64, but hactl 0.2.0 amd64 is installed"},
		{"right.rpm", "hactl 0.2.0 amd64\n", "is not a .deb"},
		{"empty.deb", "", "dpkg-deb: exit status 1"},
	} {
		file := filepath.Join(t.TempDir(), c.file)
		write(t, file, c.is)
		err := m.Check(t.Context(), file)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.file, err, c.want)
		}
	}
}
