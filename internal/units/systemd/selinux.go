package systemd

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/units"
)

// SELinux reports whether the kernel has loaded an SELinux policy. A permissive one counts,
// because it can become enforcing while the units stay as they are. root is empty, except in tests.
func SELinux(root string) bool {
	return ondisk.Exists(filepath.Join(root, "/sys/fs/selinux/enforce"))
}

// privateSocket is where systemd obeys root without D-Bus.
const privateSocket = "/run/systemd/private"

// everyUnitsRun lists what each unit needs in /run: the socket of sd_notify, the journal, the
// usual targets of /etc/resolv.conf, and hactl's own sockets.
func everyUnitsRun() []string {
	return []string{"/run/systemd/notify", "/run/systemd/journal", "/run/systemd/resolve", "/run/NetworkManager", "/run/resolvconf", "/run/hactl"}
}

// hideUnderSELinux gives a unit an empty /run, and mounts into it what every unit needs and what this one
// reads or writes.
//
// systemd hides a path by mounting over it. Red Hat's SELinux policy lets it mount on directories and
// regular files, but on no socket, so a unit that hides a socket would fail with 226/NAMESPACE. In an
// empty /run the sockets do not exist, and the mount points are directories and regular files.
//
// A plugin's socket cannot be mounted, since the plugin replaces it when it starts. So a unit with plugins
// only gets an empty /run/systemd, and sees the sockets that are directly in /run.
func (r *renderer) hideUnderSELinux(u units.Unit, box Sandbox, reads []string) {
	empty := "/run"
	if box.Plugins {
		empty = "/run/systemd"
		box.Hidden = slices.DeleteFunc(slices.Clone(box.Hidden), func(h Hidden) bool {
			return filepath.Dir(h.Path) == "/run" && filepath.Ext(h.Path) == ".sock"
		})
	}
	r.hide(u, box)
	r.comment("SELinux does not let systemd hide a socket, so only these parts of " + empty + " exist.")
	r.set("TemporaryFileSystem", empty+":ro")
	writable := partsOf(empty, slices.Concat(box.ReadWrite, box.Destinations))
	if len(writable) > 0 {
		r.words("BindPaths", false, writable...)
	}
	readOnly := partsOf(empty, slices.Concat(everyUnitsRun(), reads))
	r.words("BindReadOnlyPaths", false, slices.DeleteFunc(readOnly, func(p string) bool { return slices.Contains(writable, p) })...)
}

// partsOf returns the entries of dir that contain the paths, each once and marked as optional. A
// whole directory is mounted, so that the unit sees files that are replaced in it. /run/systemd counts
// like /run itself.
func partsOf(dir string, paths []string) (parts []string) {
	for _, path := range paths {
		if part := partOfRun(path); under(dir)(part) && !slices.Contains(parts, "-"+part) {
			parts = append(parts, "-"+part)
		}
	}
	return parts
}

func partOfRun(path string) string {
	path = strings.TrimPrefix(filepath.Clean(strings.TrimPrefix(path, "unix://")), "/var")
	for _, dir := range []string{"/run/systemd/", "/run/"} {
		if rest, ok := strings.CutPrefix(path, dir); ok && path != "/run/systemd" {
			name, _, _ := strings.Cut(rest, "/")
			return dir + name
		}
	}
	return ""
}

// HiddenBySELinux reports whether, on a machine with SELinux, a sandboxed unit sees path only if its
// command line names it.
func HiddenBySELinux(path string) bool {
	part := partOfRun(path)
	return part != "" && !slices.Contains(everyUnitsRun(), part)
}
