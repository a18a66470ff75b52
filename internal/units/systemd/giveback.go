package systemd

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
)

// A unit with a user of its own has a drop-in, which WriteUnit derives from the unit's section X-Hactl:
//
//   - Before each start, what the unit has written is given back to root. An older release leaves the drop-in in
//     place, so its units, which are root without capabilities, can use their files. So can a user with a new ID.
//   - The keys and data that are set aside at that time are hidden. Their mode does not stop CAP_DAC_OVERRIDE, and
//     their names must not be in the unit's own file, because every change to that restarts the unit.

// userFile sorts before an administrator's drop-ins, which can then change it.
const userFile = "10-hactl-user.conf"

// The IDs of the users and groups that systemd allocates; see UIDS-GIDS.md in its documentation.
const firstDynamic, lastDynamic = 61184, 65519

// giveBack writes the part of X-Hactl from which the drop-in is made.
func (r *renderer) giveBack(box Sandbox) {
	if len(box.Creates) > 0 {
		r.words("GiveBack", true, giveBackCommand(box)...)
	}
	for _, pattern := range box.Aside {
		r.set("Aside", strconv.Quote(pattern))
	}
}

// giveBackCommand changes only files of systemd's own users, and follows no link that a unit could have made. It leaves
// directories with mode 0 alone, which are set aside.
func giveBackCommand(box Sandbox) []string {
	var paths, operands []string
	for i, path := range box.Creates {
		prefix, _ := strings.CutSuffix(path, "*")
		paths, operands = append(paths, prefix), append(operands, fmt.Sprintf(`"${%d}"%s`, i+1, path[len(prefix):]))
	}
	dynamic := func(id string) string {
		return fmt.Sprintf("-%s +%d -%s -%d", id, firstDynamic-1, id, lastDynamic+1)
	}
	var script []string
	if box.State != "" { // systemd gives that directory to the user, and never takes it back
		script = append(script, `test "${USER:-root}" = root || exit 0`)
	}
	if box.Data != "" {
		// The unit's namespace has root's group, and no other. That opens its data, and closes the older data.
		paths = append(paths, box.Data)
		data := fmt.Sprintf(`"${%d}"`, len(paths))
		script = append(script,
			fmt.Sprintf(`test ! -e %[1]s || find %[1]s -uid 0 ! -gid 0 -execdir chgrp -h 0 {} +`, data),
			fmt.Sprintf(`for p in %[1]s%[2]s* %[1]s%[3]s*; do test ! -e "$p" || chgrp -h %[4]d "$p"; done`, data, replaced, beforeRestore, lastDynamic))
	}
	script = append(script,
		fmt.Sprintf(`n=$#; for p in %s; do test ! -e "$p" || set -- "$@" "$p"; done; shift $n`, strings.Join(operands, " ")),
		fmt.Sprintf(`test $# = 0 || exec find "$@" -type d -perm 0 -prune -o '(' %s -o %s ')' -execdir chown -h 0:0 {} +`, dynamic("uid"), dynamic("gid")))
	return append([]string{"/bin/sh", "-c", strings.Join(script, "; "), "give-back"}, paths...)
}

// GiveBack makes root the owner of what stopped units have written at paths, for units that do not start again.
// A final * stands for any ending.
func GiveBack(ctx context.Context, paths ...string) error {
	command := giveBackCommand(Sandbox{Creates: paths})
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = "/"
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// What is set aside has its former name, one of these, and the time.
const replaced, beforeRestore = ".replaced-", ".before-restore-"

var dropInLine = regexp.MustCompile(`(?m)^(GiveBack|Aside)=(.*)$`)

// writeUserDropIn writes the drop-in of the unit file at path, if its text asks for one.
func writeUserDropIn(path string, unit []byte) error {
	var r renderer
	for _, m := range dropInLine.FindAllSubmatch(unit, -1) {
		if string(m[1]) == "GiveBack" {
			r.set("ExecStartPre", "-+"+string(m[2]))
			continue
		}
		pattern, _ := strconv.Unquote(string(m[2])) // giveBack has quoted it
		found, _ := filepath.Glob(pattern)
		for _, dir := range found {
			if hidden, err := word("-"+dir, false); err == nil { // otherwise the name is not hactl's
				r.set("InaccessiblePaths", hidden)
			}
		}
	}
	if r.out.Len() == 0 {
		return removeUserDropIn(path)
	}
	file, text := filepath.Join(path+".d", userFile), "# "+rendered+"\n\n[Service]\n"+r.out.String()
	if have, err := os.ReadFile(file); err == nil && string(have) == text {
		return nil
	}
	return atomicfile.MkdirWrite(file, []byte(text), 0o644, 0o755)
}

// HideAside hides what has been set aside since Install from the units that start from now on.
func (m *Manager) HideAside(ctx context.Context) error {
	dropIns, _ := filepath.Glob(filepath.Join(UnitDir, "*.d", userFile)) // the pattern is valid
	changed := false
	for _, file := range dropIns {
		path := strings.TrimSuffix(filepath.Dir(file), ".d")
		unit, _ := os.ReadFile(path) // without a unit, the drop-in is removed
		before, _ := os.ReadFile(file)
		if err := writeUserDropIn(path, unit); err != nil {
			return err
		}
		after, _ := os.ReadFile(file)
		changed = changed || !bytes.Equal(before, after)
	}
	if !changed {
		return nil
	}
	return m.reload(ctx)
}

// removeUserDropIn removes the drop-in of the unit file at path.
func removeUserDropIn(path string) error {
	if !ondisk.Exists(filepath.Join(path+".d", userFile)) {
		return nil
	}
	err := ondisk.Remove(filepath.Join(path+".d", userFile))
	_ = os.Remove(path + ".d") // unless it has other drop-ins
	return err
}

const capDACOverride = 1 // its number in capabilities(7)

var effective = regexp.MustCompile(`(?m)^CapEff:\s*([0-9a-f]+)$`)

// KeptOut reports whether a unit runs, and cannot open the files and sockets of the units' users.
func (m *Manager) KeptOut(ctx context.Context, unit string) bool {
	s, _ := m.State(ctx, unit) // without a process there is no file
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.MainPID))
	found := effective.FindSubmatch(status)
	if found == nil {
		return false
	}
	has, err := strconv.ParseUint(string(found[1]), 16, 64)
	return err == nil && has&(1<<capDACOverride) == 0
}
