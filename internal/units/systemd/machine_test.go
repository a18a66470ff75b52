package systemd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestHasDevice(t *testing.T) {
	plain := filepath.Join(t.TempDir(), "watchdog")
	must.Do(t, os.WriteFile(plain, nil, 0o600))
	for path, want := range map[string]bool{"/dev/null": true, plain: false, "/dev/no-such-device": false} {
		if got, err := hasDevice("/nowhere", path); err != nil || got != want {
			t.Errorf("%s: %v, %v; want %v", path, got, err, want)
		}
	}
}

func TestNoUserNamespaces(t *testing.T) {
	for most, want := range map[string]bool{"0\n": true, "95123\n": false, "": true} {
		root := t.TempDir()
		file := filepath.Join(root, "proc/sys/user/max_user_namespaces")
		must.Do(t, os.MkdirAll(filepath.Dir(file), 0o755))
		if most != "" { // otherwise the kernel has no user namespaces, and no such file
			must.Do(t, os.WriteFile(file, []byte(most), 0o644))
		}
		if got := NoUserNamespaces(root); got != want {
			t.Errorf("%q: %v, want %v", most, got, want)
		}
	}
}

// In the formats of Debian, openEuler, Photon and Fedora, and quoted like on D-Bus.
func TestMajorVersion(t *testing.T) {
	for version, want := range map[string]int{
		`"252.39-1~deb12u2"`: 252, "v249-81.oe2203sp4": 249, `"v247.13-1.ph4"`: 247, "v257": 257, "255": 255, "": 0, "x": 0,
	} {
		if got := MajorVersion(version); got != want {
			t.Errorf("%q: %d, want %d", version, got, want)
		}
	}
}
