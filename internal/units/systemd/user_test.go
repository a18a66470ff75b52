package systemd

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

func TestEachUnitHasAUserOfItsOwn(t *testing.T) {
	long := podmasters + strings.Repeat("x", 40)
	users := map[string]string{}
	for _, unit := range []string{
		unitEtcd, unitAPIServer, unitBalancer, unitEgress, unitTunnel, unitPods, unitVIP,
		podmasters + "kube-scheduler", podmasters + "kube-controller-manager", podmasters + "scheduler", podmasters + "a.b", long + "1", long + "2",
	} {
		exec := []string{"/x"}
		if unit == podmasters+"a.b" { // no argument makes a user's singleton root
			exec = append(exec, "--", "/tmp/report", "--dir=/var/tmp")
		}
		text := string(render(t, units.Unit{Name: unit, Exec: exec}))
		user := regexp.MustCompile(`\nDynamicUser=yes\nUser=([a-z][a-z0-9_-]{0,30})\n`).FindStringSubmatch(text)
		if user == nil || users[user[1]] != "" {
			t.Fatalf("%s has no user, or one of %v:\n%s", unit, users, text)
		}
		users[user[1]] = unit
		// systemd would give these to the user, with the files of all other units.
		if strings.Contains(text, "\nRuntimeDirectory=hactl\n") || strings.Contains(text, "\nStateDirectory=hactl") {
			t.Errorf("%s takes a shared directory:\n%s", unit, text)
		}
		if onHost := unit == unitPods || unit == unitVIP; strings.Contains(text, "\nPrivateUsers=yes\n") == onHost {
			t.Errorf("%s is in a user namespace: %v", unit, onHost)
		}
	}
	box := SandboxOf(layout.Layout{}, unitAPIServer)
	box.Opens = []string{"/tmp/kms.sock"}
	if box.fit(units.Unit{}, Options{}); box.User != "" {
		t.Error("a drop-in could not show /tmp to the API server")
	}
	for _, u := range []units.Unit{
		{Name: unitAgent, Exec: []string{"/x"}}, {Name: "podmaster@trusted", Exec: []string{"/x"}}, {Name: unitAPIServer, Exec: []string{"/x", "--file=/tmp/x"}},
	} {
		if text := string(render(t, u)); strings.Contains(text, "\nUser=") {
			t.Errorf("%v cannot work with a user of its own:\n%s", u, text)
		}
	}
}

// owned is a file with other owners than this test could give it.
type owned struct {
	fs.FileInfo
	uid, gid uint32
}

func (o owned) Sys() any { return &syscall.Stat_t{Uid: o.uid, Gid: o.gid} }

func TestWhatKeepsAUserFromRootsFiles(t *testing.T) {
	for o, want := range map[owned]bool{{}: false, {gid: 4}: true, {uid: 1000}: true, {uid: firstDynamic, gid: firstDynamic}: false} {
		if partlyOwnedByRoot(o) != want {
			t.Errorf("%+v: want %v", o, want)
		}
	}
	dir := t.TempDir()
	file, link := filepath.Join(dir, "in", "file"), filepath.Join(dir, "link")
	must.Do(t, errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600), os.Symlink(file, link)))
	for _, c := range []struct {
		in, file, need fs.FileMode
		stops          string
	}{
		{0o711, 0o644, 0o004, ""}, {0o711, 0o640, 0o004, "file"}, {0o711, 0o644, 0o006, "file"}, {0o750, 0o755, 0o001, "in"},
	} {
		must.Do(t, errors.Join(os.Chmod(filepath.Dir(file), c.in), os.Chmod(file, c.file)))
		for _, name := range []string{"in", "file"} {
			for _, path := range []string{file, link} {
				if got := blockedBy(path, c.need, func(i fs.FileInfo) bool { return i.Name() == name }); got != (name == c.stops) {
					t.Errorf("%+v: %s is stopped by %s: %v", c, path, name, got)
				}
			}
		}
	}
	if got := (&Sandbox{closed: true}).command("/bin/echo", "a  b", "$0"); output(t, got, nil) != "a  b $0\n" {
		t.Errorf("%q changes its arguments", got)
	}
}

func output(t *testing.T, command, env []string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v: %s", command, err, out)
	}
	return string(out)
}

// Only root could make files for other users. So the range of IDs is moved to this test's own, and chown only says what it would do.
func TestOnlyAUnitsOwnFilesAreGivenBack(t *testing.T) {
	l, bin := layout.Layout{Root: filepath.Join(t.TempDir(), "a b*")}, t.TempDir()
	for _, file := range []string{"etcd/member/db", "etcd.lock", ".http/db", "etcd.replaced-1/db", "etcd.before-restore-1/db", "lb/backends.json", "other/file"} {
		path := filepath.Join(l.State(), file)
		must.Do(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)))
	}
	err := errors.Join(os.Symlink("other", l.State()+"/etcd-link"), os.Symlink("../other", l.EtcdData()+"/link"))
	aside := l.EtcdData() + ".before-restore-1"
	t.Cleanup(func() { _ = os.Chmod(aside, 0o700) }) // or only root could remove it
	err = errors.Join(err, os.Chmod(aside, 0))
	for _, name := range []string{"chown", "chgrp"} {
		err = errors.Join(err, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\ntest $1 = -h && shift 2 && for f; do echo "+name+":${f##*/}; done"), 0o700))
	}
	must.Do(t, err)
	command, env := giveBackCommand(SandboxOf(l, unitEtcd)), []string{"PATH=" + bin + ":/usr/bin:/bin"}
	if got := output(t, command, env); got != "chgrp:etcd.replaced-1\nchgrp:etcd.before-restore-1\n" {
		t.Errorf("files of other users than systemd's are changed: %s", got)
	}
	command[2] = strings.Replace(command[2], "-uid +61183 -uid -65520", "-uid -4294967294", 1)
	got := strings.Fields(strings.ReplaceAll(output(t, command, env), "chown:", ""))
	slices.Sort(got)
	if want := ".http chgrp:etcd.before-restore-1 chgrp:etcd.replaced-1 db db db etcd etcd-link etcd.lock etcd.replaced-1 link member"; strings.Join(got, " ") != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheDropInFollowsTheUnit(t *testing.T) {
	l, path := layout.Layout{Root: t.TempDir()}, filepath.Join(t.TempDir(), "hactl-lb.service")
	aside, dropIn := l.PKI()+".before-restore-1", filepath.Join(path+".d", userFile)
	text, err := Render(units.Unit{Name: unitBalancer, Exec: []string{"/x"}}, SandboxOf(l, unitBalancer), Options{})
	must.Do(t, errors.Join(err, os.MkdirAll(aside, 0o700), WriteUnit(path, text)))
	have, _ := os.ReadFile(dropIn)
	checkParts(t, "the drop-in", string(have), []string{"\n[Service]\nExecStartPre=-+/bin/sh -c ", " " + l.LBAdminSocket() + "\n", "\nInaccessiblePaths=-" + aside + "\n"}, nil)
	theirs := filepath.Join(path+".d", "override.conf")
	must.Do(t, errors.Join(os.WriteFile(theirs, nil, 0o600), removeUserDropIn(path)))
	if left, _ := filepath.Glob(path + ".d/*"); !slices.Equal(left, []string{theirs}) {
		t.Errorf("left: %v", left)
	}
}
