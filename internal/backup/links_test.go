package backup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestTrail(t *testing.T) {
	root := must.Get(filepath.EvalSymlinks(t.TempDir()))(t)
	in := func(name string) string { return filepath.Join(root, name) }
	must.Do(t, errors.Join(
		os.MkdirAll(in("disk/folder"), 0o700), os.Mkdir(in("share"), 0o700),
		os.Symlink("/var/tmp/nowhere", in("far")), os.Symlink("disk/../far", in("near")), os.Symlink(in("loop"), in("loop")),
		os.Symlink("/root", in("share/far")), os.Symlink("share", in("to share")),
	))
	for path, want := range map[string][]string{
		"disk/folder/new": nil,
		"far/backups":     {"/var/tmp/nowhere/backups"},
		"near/backups":    {in("far/backups"), "/var/tmp/nowhere/backups"},
		"share/far":       nil, // this place is not read
		"to share/far":    {in("share/far")},
	} {
		if got := followLinks(in(path), []string{in("share")}); !slices.Equal(got, append([]string{in(path)}, want...)) {
			t.Errorf("%s: %q", path, got)
		}
	}
	if got := followLinks(in("loop/x"), nil); len(got) != maxLinks+1 {
		t.Errorf("a link to itself was followed %d times", len(got)-1)
	}
}

func TestShares(t *testing.T) {
	const mounts = `22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw
23 22 0:21 / /var rw - btrfs /dev/sdb rw
24 22 0:22 / /tmp rw shared:2 master:1 - tmpfs tmpfs rw
25 22 0:50 / /net rw - autofs systemd-1 rw,fd=1
26 22 0:51 / /mnt/back\040up rw shared:9 - nfs4 nas:/b rw,hard
27 22 0:52 / /mnt/new rw - nosuchfs x rw
28 22
`
	if got := shares(mounts); !slices.Equal(got, []string{"/net", "/mnt/back up", "/mnt/new"}) {
		t.Errorf("%q", got)
	}
}
