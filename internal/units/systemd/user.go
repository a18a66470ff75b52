package systemd

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/units"
)

// A unit with a user of its own opens root's files with CAP_DAC_OVERRIDE. In the unit's user namespace only root and
// that user exist, so the capability opens nothing of another unit's (design/decisions/0048).

const overrideModes = "CAP_DAC_OVERRIDE"

var userName = regexp.MustCompile(`^[a-z0-9-]{1,31}$`)

// singletonUser returns the name of the user of a user's singleton.
func singletonUser(name string) string {
	if user := "podmaster-" + name; userName.MatchString(user) {
		return user
	}
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("podmaster_%x", sum[:8])
}

// uses returns the paths that a unit is known to use.
func uses(u units.Unit, box Sandbox) []string {
	return slices.Concat(box.ReadWrite, box.Reads, pathsIn(u.Exec))
}

var inTmp = under("/tmp", "/var/tmp")

// fit adapts a sandbox to what would keep the unit's own user from files that root can use.
func (box *Sandbox) fit(u units.Unit, opt Options) {
	paths := slices.Concat(uses(u, *box), box.Opens)
	needed := paths
	if box.UserPrograms {
		needed = slices.Concat(box.ReadWrite, u.Exec[:min(1, len(u.Exec))])
	}
	if slices.ContainsFunc(needed, inTmp) {
		box.User = "" // systemd gives each of its own users an empty /tmp
	}
	if box.User == "" || !opt.Local || len(u.Exec) == 0 {
		return
	}
	box.closed = blockedBy(u.Exec[0], 0o001, func(fs.FileInfo) bool { return true })
	for _, pattern := range box.Opens {
		found, _ := filepath.Glob(pattern)
		paths = append(paths, found...)
	}
	box.hostUsers = box.hostUsers || slices.ContainsFunc(paths, func(path string) bool {
		if under(box.ReadWrite...)(path) {
			return blockedBy(path, 0o006, partlyOwnedByRoot)
		}
		return blockedBy(path, 0o004, partlyOwnedByRoot)
	})
}

// partlyOwnedByRoot reports whether root is a file's owner or its group, but not both. Root can then use the file, and a
// capability in a user namespace cannot.
func partlyOwnedByRoot(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && (stat.Uid == 0) != (stat.Gid == 0)
}

// blockedBy reports whether other users, who need these permissions for path, are stopped on their way by a file
// for which is returns true.
func blockedBy(path string, need fs.FileMode, is func(fs.FileInfo) bool) bool {
	target, _ := filepath.EvalSymlinks(path) // empty if there is no such file
	for _, end := range []string{path, target} {
		for at, need := filepath.Clean(end), need; filepath.IsAbs(at) && at != "/"; at, need = filepath.Dir(at), 0o001 {
			info, err := os.Stat(at)
			if err != nil {
				continue
			}
			if info.Mode()&fs.ModeSocket != 0 {
				need = 0o002
			}
			if info.Mode()&need != need && is(info) {
				return true
			}
		}
	}
	return false
}

// command returns the words of an Exec line. A program that only its owner may run is started by a shell, because
// ambient capabilities do not count yet when systemd starts the first program.
func (box *Sandbox) command(words ...string) []string {
	if box.closed {
		return append([]string{"/bin/sh", "-c", `exec "$0" "$@"`}, words...)
	}
	return words
}

// user writes as whom the unit runs, and with which capabilities.
func (r *renderer) user(u units.Unit, box Sandbox) {
	all, ambient := strings.Fields(box.Capabilities), ""
	if box.User != "" {
		r.on("DynamicUser")
		r.set("User", box.User)
		if box.Chown {
			all = append(all, "CAP_CHOWN")
		}
		if !slices.Contains(all, overrideModes) {
			all = append(all, overrideModes)
		}
		ambient = strings.Join(all, " ")
	}
	if box.closed {
		r.text("SyslogIdentifier", filepath.Base(u.Exec[0]))
	}
	r.set("CapabilityBoundingSet", strings.Join(all, " "))
	r.set("AmbientCapabilities", ambient)
}

// directories writes the directories that systemd creates. It gives each to the unit's user with all that is in
// it, so these must not be the ones that units share.
func (r *renderer) directories(box Sandbox) {
	if box.State != "" {
		r.text("StateDirectory", box.State)
		r.set("StateDirectoryMode", "0700")
	}
	switch {
	case !slices.Contains(box.ReadWrite, sharedRun):
	case box.User != "":
		r.comment("This creates " + sharedRun + ", which stays root's.")
		r.set("RuntimeDirectory", "hactl/"+box.User)
		r.set("Environment", "RUNTIME_DIRECTORY="+sharedRun)
	default:
		r.set("RuntimeDirectory", "hactl")
		r.set("RuntimeDirectoryMode", "0755")
		r.comment("Shared: its end must not take the others' sockets away.")
		r.on("RuntimeDirectoryPreserve")
	}
}

const sharedRun = "/run/hactl"
