package rollout

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// dpkg makes fake versions of Debian's commands the only ones in PATH. They know /usr/libexec/hactl/hactl,
// from a package whose file contains its version, and record what is installed.
func dpkg(t *testing.T) (installed string) {
	t.Helper()
	bin := t.TempDir()
	installed = filepath.Join(bin, "installed")
	for name, script := range map[string]string{
		"dpkg-query": `case "$1" in --search) [ "$2" = /usr/libexec/hactl/hactl ];; *) echo hactl 0.2.0 amd64;; esac`,
		"dpkg-deb":   `while read -r is; do echo "$is"; exit; done <"$3"; exit 1`,
		"apt-get":    `for file; do :; done; echo "$file" >>` + installed,
	} {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", bin)
	return installed
}

func TestManagerOf(t *testing.T) {
	dpkg(t)
	if m := ManagerOf(t.Context(), "/usr/local/bin/hactl"); m != nil {
		t.Errorf("a copied program is of a %s", m.Kind())
	}
	m := ManagerOf(t.Context(), "/usr/libexec/hactl/hactl")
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
		if err := os.WriteFile(file, []byte(c.is), 0o600); err != nil {
			t.Fatal(err)
		}
		err := m.Check(t.Context(), file)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.file, err, c.want)
		}
	}
}

// If a package manager has installed hactl, it also installs the package of an upgrade. Without a
// package, or if the package manager fails, the programs are replaced anyway.
func TestThePackageManagerHearsOfIt(t *testing.T) {
	installed := dpkg(t)
	for _, c := range []struct {
		name, sum string
		want      string // what was installed, on m2's shelf
		fails     string
	}{
		{"with the package", "", youngHactl + "/hactl.deb", ""},
		{"without", "none", "", ""},
		{"with another package", "wrong", "", "checksum"},
	} {
		h, host := newHactlHost(t)
		file := filepath.Join(t.TempDir(), "hactl_0.2.0_amd64.deb")
		if err := os.WriteFile(file, []byte("a package"), 0o600); err != nil {
			t.Fatal(err)
		}
		sum, err := h.giver.KeepPackage(youngHactl, "hactl.deb", file)
		if err != nil {
			t.Fatal(err)
		}
		if h.Packages = map[string]string{"hactl.deb": sum}; c.sum == "none" {
			h.Packages = nil
		} else if c.sum != "" {
			h.Packages["hactl.deb"] = c.sum
		}
		h.Manager, h.Say = &managers[0], t.Logf
		host.Work = h.Hactl
		if err := host.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if c.fails != "" {
			if h.Failed == nil || !strings.Contains(h.Failed.Why, c.fails) || h.runs != oldHactl {
				t.Errorf("%s: it runs %s: %+v", c.name, h.runs, h.Failed)
			}
		} else if h.Failed != nil || h.runs != youngHactl {
			t.Errorf("%s: it runs %s: %+v", c.name, h.runs, h.Failed)
		}
		said, err := os.ReadFile(installed)
		if c.want != "" {
			c.want = filepath.Join(h.Shelf.Dir, c.want) + "\n"
		} else if os.IsNotExist(err) {
			err = nil
		}
		if err != nil || string(said) != c.want {
			t.Errorf("%s: installed %q, want %q (%v)", c.name, said, c.want, err)
		}
		_ = os.Remove(installed)
	}
}
