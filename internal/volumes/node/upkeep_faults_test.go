//go:build faults

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/restic"
	"github.com/hactl/hactl/test/must"
)

// after lets time pass, during which the node restarts: it only has what it has reported.
func (s *site) after(d time.Duration) {
	report := must.Get(json.Marshal(s.state))(s.t)
	s.state = volumes.State{}
	must.Do(s.t, json.Unmarshal(report, &s.state))
	u := &s.state.Upkeep
	for _, at := range []*time.Time{&s.state.Tested, &u.Checked, &u.Pruned, &u.Emptied} {
		if !at.IsZero() {
			*at = at.Add(-d)
		}
	}
}

// watchRestic returns a directory. restic notes its checks and prunings in the file calls there, and fails a command that has a file of its name.
func (s *site) watchRestic() string {
	dir := s.t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\ncase $2 in check|prune|dump) echo $2 $3 >>%s/calls; esac\n[ ! -f %[1]s/$2 ] && exec %s \"$@\"\n",
		dir, must.Get(exec.LookPath("restic"))(s.t))
	must.Do(s.t, os.WriteFile(dir+"/restic", []byte(script), 0o755))
	s.t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return dir
}

func TestTheCheckReadsEachPartInTurnAndRepeatsOnlyWhatFailed(t *testing.T) {
	s := newSite(t, t.TempDir())
	must.Do(t, s.saveAfter("echo 1 >x"))
	s.state.Upkeep.Checks = restic.Parts - 1
	dir := s.watchRestic()
	const day = 25 * time.Hour
	for _, step := range []struct {
		after       time.Duration
		fails, want string
	}{
		{day, "prune", "check --read-data-subset=32/32 prune"},
		{90 * time.Minute, "prune", "prune"},
		{90 * time.Minute, "", ""},
		{5 * day, "check", "check --read-data-subset=1/32"},
		{day, "stats", "check --read-data-subset=1/32 prune"},
		{17 * time.Hour, "", ""},
		{day, "", "check --read-data-subset=2/32 prune"},
	} {
		s.sh(dir, "rm -f check prune stats; : >calls; touch calls "+step.fails)
		if s.after(step.after); !s.maintenanceDue() {
			if step.want != "" {
				t.Fatalf("%+v is not due", step)
			}
			continue
		}
		err := s.maintain(t.Context())
		if got := s.sh(dir, "echo $(cat calls)"); got != step.want || (s.state.TestError == "") != (step.fails == "") {
			t.Fatalf("%+v: %q, %v", step, got, err)
		}
	}
}

func TestVanishedCopiesAreReportedWhileNewOnesGoOn(t *testing.T) {
	s := newSite(t, t.TempDir())
	reported := func(when string, want bool) {
		t.Helper()
		if got := strings.Contains(s.state.TestError, errEmptied.Error()); got != want {
			t.Errorf("%s: %+v", when, s.state)
		}
	}
	must.Do(t, s.saveAfter("echo 1 >x"))
	s.Passwords = []string{restic.Password("next", s.Name), s.Passwords[0]}
	for range 2 { // the first copy into the new repository fails
		_, _, err := s.openRepository(t.Context())
		must.Do(t, err)
		reported("with a new recovery key", false)
	}
	s.Passwords = s.Passwords[:1]
	must.Do(t, s.run(t.Context()))

	s.sh(s.URL, "mv pvc-1 damaged")
	lost := s.state
	_, _, err := s.openRepository(t.Context())
	must.Do(t, err)
	reported("before the next copy", true)
	s.state = lost // the node has restarted before it could report that
	if err := s.saveAfter("echo 2 >x"); !errors.Is(err, errEmptied) || s.state.Error != "" {
		t.Errorf("the next copy: %v, %+v", err, s.state)
	}
	s.restores("2")
	for _, want := range []bool{true, false} {
		s.after(emptiedFor * 2 / 3)
		_ = s.maintain(t.Context())
		reported("days later", want)
	}
}

func TestAShareThatIsNotMountedIsRefusedOnAnyPartition(t *testing.T) {
	for _, kind := range []string{"ext4", "btrfs"} {
		t.Run(kind, func(t *testing.T) {
			s, partition := newSite(t, t.TempDir()), mounted(t, kind, 200)
			s.diskOf = diskOf
			s.sh(partition, "mkdir -p backups/volumes host/volumes; ln -s backups link")
			for _, c := range []struct {
				mount, dir string
				accepted   bool
			}{
				{"true", "backups", false},
				{"true", "link", false},
				{"true", "backups/volumes", false},
				{"mount -t tmpfs share backups", "backups", true},
				{"mount -t tmpfs share backups", "link", true},
				{"mount --bind host backups", "backups/volumes", true},
				{"mount --bind backups backups", "backups", true},
				{"mkdir -p used/pvc-2/key; touch used/pvc-2/key/config", "used", true},
			} {
				s.URL = partition + "/" + c.dir
				s.sh(partition, c.mount)
				if err := s.prepare(); (err == nil) != c.accepted {
					t.Errorf("%+v: %v", c, err)
				}
				s.sh(partition, "! mountpoint -q backups || umount backups")
			}
		})
	}
}

// Each of these has broken another system's backups. restic runs without CAP_SYS_ADMIN, as in the unit.
func TestOddFilesAndLeftoversSurviveARestore(t *testing.T) {
	s, dir := newSite(t, openDir(t)), t.TempDir()
	script := "#!/bin/sh\nexec setpriv --bounding-set -sys_admin " + must.Get(exec.LookPath("restic"))(t) + ` "$@"`
	must.Do(t, os.WriteFile(dir+"/restic", []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	s.sh(s.Path, `echo 1 >x; ln x hard; mkdir -m 0 closed; echo 2 >setuid; chown 7:7 . setuid; chmod 4755 setuid; chmod 2770 .; echo 3 >"$(printf 'a\377\nb')"`)
	must.Do(t, unix.Setxattr(s.Path+"/setuid", "user.a/b", []byte("1"), 0))
	must.Do(t, s.run(t.Context()))

	must.Do(t, unix.Setxattr(workDir(s.Entry)+"/data/x", "security.label", []byte("of the mirror"), 0))
	s.sh(s.repository(s.Passwords[0]).String(), "touch locks/$(printf %064d 0); echo torn >locks/$(printf %064d 1)") // as after a power cut
	must.Do(t, s.saveAfter("touch -r x time; echo 4 >x; touch -r time x"))
	must.Do(t, s.maintain(t.Context()))

	const list = `(find . -printf '%p %y %m %U %G %T@\n'; find . -type f -exec cksum {} +) | sort`
	restored := must.Get(s.elsewhere())(t)
	if got, want := s.sh(restored, list), s.sh(s.Path, list); got != want {
		t.Errorf("the restored volume has\n%s\nwant\n%s", got, want)
	}
	must.Get(unix.Getxattr(restored+"/setuid", "user.a/b", nil))(t)
}
