package systemd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

// setting returns the paths that a unit file lists for key, without their "-".
func setting(text []byte, key string) (paths []string) {
	for line := range strings.Lines(string(text)) {
		if values, ok := strings.CutPrefix(line, key+"="); ok {
			paths = append(paths, strings.Fields(strings.ReplaceAll(values, "-/", "/"))...)
		}
	}
	return paths
}

// exists reports whether a path of the host is in the unit's file system, before anything is hidden.
func exists(text []byte, path string) bool {
	return !slices.ContainsFunc(setting(text, "TemporaryFileSystem"), func(empty string) bool { return under(strings.TrimSuffix(empty, ":ro"))(path) }) ||
		under(slices.Concat(setting(text, "BindPaths"), setting(text, "BindReadOnlyPaths"))...)(path)
}

// deniedMounts returns the mounts of a unit that Red Hat's policy denies: it lets init_t mount on
// directories and regular files (files_mounton_non_security), and on no socket.
func deniedMounts(text []byte) (denied []string) {
	for _, key := range []string{"InaccessiblePaths", "ReadOnlyPaths", "ReadWritePaths"} {
		for _, path := range setting(text, key) {
			if (path == privateSocket || filepath.Ext(path) == ".sock") && exists(text, path) {
				denied = append(denied, path)
			}
		}
	}
	return denied
}

func TestUnitsUnderSELinux(t *testing.T) {
	for _, name := range []string{
		unitEtcd, unitAPIServer, unitBalancer, unitEgress, unitTunnel, unitPods, unitVIP, podmasters + "kube-scheduler", podmasters + "kube-controller-manager",
		unitAgent, podmasters + "own", podmasters + "trusted",
	} {
		u := units.Unit{Name: name, Exec: []string{"/x", "--ca=/var/run/secrets/ca/ca.crt", "--dir=/run/systemd", "--all=/run"}}
		box := SandboxOf(layout.Layout{}, name)
		if name == podmasters+"trusted" {
			box.trust(layout.Layout{})
		}
		plain := render(t, u)
		text := must.Get(Render(u, box, Options{SELinux: true}))(t)
		powerful := name == unitAgent || name == podmasters+"trusted"
		if denied := deniedMounts(text); len(denied) > 0 || (len(deniedMounts(plain)) == 0) != powerful {
			t.Errorf("%s would not start: %v; without the option: %v", name, denied, deniedMounts(plain))
		}
		sees := func(path string) bool { return exists(text, path) && !under(hiddenBy(text)...)(path) }
		for _, path := range []string{
			privateSocket, "/run/dbus/system_bus_socket", "/run/containerd/containerd.sock", "/run/crio/crio.sock", "/run/nri/nri.sock", "/run/docker.sock",
			"/run/docker/containerd/containerd.sock", "/run/cri-dockerd.sock", "/run/podman/podman.sock",
		} {
			if sees(path) != powerful {
				t.Errorf("%s reaches %s: %v", name, path, !powerful)
			}
		}
		for _, path := range []string{"/run/systemd/notify", "/run/systemd/resolve/stub-resolv.conf", "/run/hactl/egress.sock", "/run/secrets/ca/ca.crt"} {
			if !sees(path) {
				t.Errorf("%s does not see %s", name, path)
			}
		}
		if readOnly := slices.Contains(setting(text, "BindReadOnlyPaths"), "/run/hactl"); !powerful && readOnly == slices.Contains(box.ReadWrite, "/run/hactl") {
			t.Errorf("%s has /run/hactl read-only: %v", name, readOnly)
		}
	}
}

func TestAUnitWithPluginsUnderSELinux(t *testing.T) {
	box := SandboxOf(layout.Layout{}, unitAPIServer)
	box.Plugins = true
	text, err := Render(units.Unit{Name: unitAPIServer, Exec: []string{"/x"}}, box, Options{SELinux: true})
	if denied := deniedMounts(text); err != nil || len(denied) > 0 {
		t.Fatalf("it would not start: %v, %v", denied, err)
	}
	for path, want := range map[string]bool{
		"/run/kms.sock": true, "/run/systemd/notify": true, "/run/systemd/resolve/stub-resolv.conf": true, "/run/hactl/egress.sock": true,
		privateSocket: false, "/run/dbus/system_bus_socket": false, "/run/containerd/containerd.sock": false,
	} {
		if sees := exists(text, path) && !under(hiddenBy(text)...)(path); sees != want {
			t.Errorf("it sees %s: %v", path, sees)
		}
	}
}

func TestHiddenBySELinux(t *testing.T) {
	for path, want := range map[string]bool{"/run/kms.sock": true, "/var/run/kms/s": true, "/run/hactl/kms.sock": false, "/var/lib/kms/s": false, "/running/s": false} {
		if got := HiddenBySELinux(path); got != want {
			t.Errorf("%s: %v", path, got)
		}
	}
}

func TestAPermissivePolicyCounts(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "sys/fs/selinux")
	if err := os.MkdirAll(dir, 0o755); err != nil || SELinux(root) {
		t.Fatalf("an empty mount point counts: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "enforce"), []byte("0"), 0o644); err != nil || !SELinux(root) {
		t.Fatalf("a permissive policy does not count: %v", err)
	}
}
