//go:build faults

package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/barrier"
	"github.com/hactl/hactl/internal/volumes/mirror"
	"github.com/hactl/hactl/internal/volumes/restic"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const recoveryKey = "AGE-SECRET-KEY-1TEST"

// site is a volume and a share, with the real restic.
type site struct {
	t *testing.T
	job
	record string
}

func newSite(t *testing.T, parent string) *site {
	s := &site{t: t, record: t.TempDir() + "/paused"}
	s.job = job{
		Entry:  volumes.Entry{Name: "pvc-1", Claim: "shop/db", Path: parent + "/pvc-1_shop_db", Passwords: []string{restic.Password(recoveryKey, "pvc-1")}},
		Backup: volumes.Backup{Store: restic.Store{URL: t.TempDir()}, Every: time.Hour, MaxPause: time.Minute, Daily: 7},
		state:  volumes.State{Tested: time.Now()}, dropped: newLatch(), groups: func() []string { return nil },
		owner:  func() *volumes.OwnerStatus { return nil },
		diskOf: func(dir string) disk { return disk{map[bool]uint64{false: 1, true: 2}[dir == s.URL], 1 << 40, 0} },
	}
	must.Do(s.t, os.Mkdir(s.Path, 0o755))
	return s
}

func (s *site) command(dir, script string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Stderr = dir, s.t.Output()
	cmd.Env = append(os.Environ(), "RESTIC_REPOSITORY="+s.repository(s.Passwords[0]).String(), "RESTIC_PASSWORD="+s.Passwords[0], "RESTIC_CACHE_DIR="+s.t.TempDir(), "GOMAXPROCS=2")
	return cmd
}

func (s *site) sh(dir, script string) string {
	s.t.Helper()
	return strings.TrimSpace(string(must.Get(s.command(dir, script).Output())(s.t)))
}

// task returns the task of a node that has this volume and the others.
func (s *site) task(others ...*job) *task {
	return &task{jobs: append([]*job{&s.job}, others...), whole: true, join: alone(true), record: s.record, lanes: newLanes(), tell: func(job) {}}
}

func (s *site) run(ctx context.Context) error { return s.task().run(ctx) }

// capture only brings the mirror to one instant.
func (s *site) capture(ctx context.Context) (*copying, error) {
	c := &copying{job: &s.job}
	c.failure = c.openMirror(ctx)
	s.task().capture(ctx, barrier.Alone(true), []*copying{c})
	if c.update == nil {
		return c, c.failure
	}
	return c, errors.Join(c.failure, c.update.Close())
}

// saveAfter changes the volume, and copies it.
func (s *site) saveAfter(script string) error {
	s.sh(s.Path, script)
	return s.run(s.t.Context())
}

// elsewhere restores the volume as another node would.
func (s *site) elsewhere() (string, error) {
	j := *s
	j.Path, j.Restore = openDir(s.t)+"/volume", "1"
	return j.Path, j.run(s.t.Context())
}

func (s *site) restores(want string) {
	s.t.Helper()
	if got := s.sh(must.Get(s.elsewhere())(s.t), "cat x"); got != want {
		s.t.Errorf("the restored volume has %q, want %q", got, want)
	}
}

// openDir returns a directory on a disk, which a database's user can reach.
func openDir(t *testing.T) string {
	dir := must.Get(os.MkdirTemp("/var/tmp", "volumes"))(t)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	must.Do(t, os.Chmod(dir, 0o755))
	return dir
}

// The copy is damaged in a way that only reading it shows.
func TestADamagedCopyIsFoundAndNeverMounted(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	if dir, err := s.elsewhere(); !errors.Is(err, errNoCopy) || ondisk.Exists(dir) {
		t.Errorf("without a copy: %v", err)
	}
	must.Do(s.t, s.saveAfter("head -c 100000 /dev/urandom >x"))
	s.sh(s.URL, `echo damage | dd status=none conv=notrunc bs=1 seek=5000 of=$(find . -type f -size +90k)`)
	if dir, err := s.elsewhere(); err == nil || ondisk.Exists(dir) {
		t.Errorf("a pod could mount what was restored: %v", err)
	}
	_, _ = fmt.Sscanf(s.sh(s.URL, "find . -type f -size +90k -printf %f"), "%2x", &s.state.Upkeep.Checks) // the day that reads this pack
	if err := s.maintain(t.Context()); err == nil {
		t.Error("it has passed the check")
	}
}

func TestAnEmptyOrFailedCopyDisplacesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	must.Do(s.t, s.saveAfter("true")) // a new volume may be empty
	must.Do(s.t, s.saveAfter("echo good >x"))
	good := s.state.Copied
	if err := s.saveAfter("rm x; mkdir lost+found"); !errors.Is(err, errEmpty) || s.state.Error == "" || !s.state.Copied.Equal(good) {
		t.Errorf("an emptied volume: %v, %+v", err, s.state)
	}
	s.sh(workDir(s.Entry), "echo partial >data/x; restic backup -q data --time '2999-01-01 00:00:00'") // as after unreadable files
	s.restores("good")
	s.state.Error = "" // or nothing is pruned
	must.Do(s.t, s.maintain(t.Context()))
	if all := s.sh("/", "restic snapshots"); strings.Contains(all, "2999-") || strings.Count(all, "complete") != 2 {
		t.Errorf("after pruning:\n%s", all)
	}
}

func TestAnOutdatedDirectoryDisplacesNothing(t *testing.T) {
	old := newSite(t, t.TempDir())
	must.Do(old.t, old.saveAfter("echo old >x"))
	moved := *old
	moved.Path = must.Get(old.elsewhere())(t)
	must.Do(moved.t, moved.saveAfter("echo new >x"))
	saving, restoring := old.run(t.Context()), old.restore(t.Context())
	if !errors.Is(saving, errStale) || !errors.Is(restoring, errStale) {
		t.Fatalf("a copy: %v; a restore: %v", saving, restoring)
	}
	_, keep, _ := strings.Cut(saving.Error(), "To keep the directory: ")
	must.Do(old.t, old.saveAfter(keep))
}

func TestAnEmptiedVolumeIsRestored(t *testing.T) {
	s := newSite(t, t.TempDir())
	s.Copy = true
	missing := func() bool {
		return survey(volumes.Spec{Volumes: []volumes.Entry{s.Entry}}, volumes.Report{Volumes: map[string]volumes.State{s.Name: s.state}}, s.diskOf, time.Now()).Volumes[s.Name].Missing
	}
	must.Do(s.t, s.saveAfter("echo good >x"))
	if err := s.saveAfter("rm x; mkdir d"); !missing() {
		t.Errorf("it is not missing: %v", err)
	}
	s.Restore = "1"
	must.Do(s.t, s.run(t.Context()))
	if s.sh(s.Path, "cat x") != "good" || missing() || s.state.Restored.At.IsZero() {
		t.Errorf("after the restore: %+v", s.state)
	}
}

func TestRoomForARestore(t *testing.T) {
	s := newSite(t, t.TempDir())
	must.Do(s.t, s.saveAfter("truncate -s 20M x"))
	roomy, other := s.diskOf, filepath.Join(workDir(s.Entry), "../other")
	must.Do(s.t, os.Mkdir(other, 0o700))
	s.diskOf = func(dir string) disk {
		d := roomy(dir)
		if ondisk.Exists(other) {
			d.spare = 1 << 20
		}
		return d
	}
	if err := s.maintain(t.Context()); !errors.Is(err, errSparse) {
		t.Errorf("the daily test: %v", err)
	}
	must.Do(s.t, errors.Join(os.RemoveAll(s.Path), s.restore(t.Context())))
}

func TestADeadWritersLockStopsNothing(t *testing.T) {
	s := newSite(t, t.TempDir())
	must.Do(s.t, s.saveAfter("echo 1 >x"))
	writer := s.command("/", "exec restic backup -q --stdin")
	must.Get(writer.StdinPipe())(t)
	must.Do(s.t, writer.Start())
	testwait.For(t, "its lock", 5*time.Minute, func() error {
		return s.command(s.URL, "ls */*/locks | grep -qx '[0-9a-f]*'").Run()
	})
	must.Do(s.t, writer.Process.Kill())
	_ = writer.Wait()
	must.Do(s.t, s.saveAfter("echo 2 >x"))
	s.restores("2")
}

func TestCopiesFollowTheRecoveryKey(t *testing.T) {
	s := newSite(t, t.TempDir())
	must.Do(s.t, s.saveAfter("echo old >x"))
	_, manual, _ := strings.Cut(string(must.Get(os.ReadFile("../../../docs/volumes.md"))(t)), "\nvolume=")
	manual, _, _ = strings.Cut(manual[strings.Index(manual, "\n"):], "```")
	script := "unset RESTIC_REPOSITORY RESTIC_PASSWORD; echo " + recoveryKey + " >recovery.key; volume=pvc-1 store=" + s.URL + manual + "cat copy/data/x"
	if got := s.sh(t.TempDir(), script); !strings.HasSuffix(got, "\nold") {
		t.Errorf("with restic alone: %s", got)
	}
	s.Passwords = []string{restic.Password("next", s.Name), s.Passwords[0]}
	s.restores("old")
	must.Do(s.t, s.saveAfter("echo new >x"))
	s.restores("new")

	s.Passwords, s.Expired, s.Gone = s.Passwords[1:], true, time.Now()
	must.Do(s.t, s.run(t.Context())) // the directory is still there
	s.restores("old")                // and the former key does not open the new copy
	must.Do(s.t, errors.Join(os.RemoveAll(s.Path), s.run(t.Context())))
	if _, err := s.elsewhere(); !errors.Is(err, errNoCopy) {
		t.Errorf("after the copies have expired: %v", err)
	}
}

func TestAnUnreadableCopyIsNotPassedOver(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	must.Do(s.t, s.saveAfter("echo old >x"))
	must.Do(s.t, s.saveAfter("echo new >x"))
	repo := s.repository(s.Passwords[0])
	file := repo.String() + "/snapshots/" + must.Get(repo.Latest(t.Context()))(t).ID
	s.sh(repo.Dir, "rm -r cache; chmod u+w "+file+"; echo damage | dd status=none conv=notrunc bs=1 seek=50 of="+file)
	if dir, err := s.elsewhere(); err == nil || ondisk.Exists(dir) {
		t.Errorf("an older copy was restored: %v", err)
	}
	if err := s.run(t.Context()); err == nil || !strings.Contains(err.Error(), filepath.Dir(file)) {
		t.Errorf("the next copy: %v", err)
	}
	must.Do(s.t, os.Remove(file))
	s.restores("old")
}

// A former key's repository has the newest copy if a master that did not have the new key yet has led in between.
func TestAnOutdatedDirectoryIsFoundUnderAnyKey(t *testing.T) {
	old := newSite(t, t.TempDir())
	must.Do(old.t, old.saveAfter("echo old >x"))
	moved := *old
	moved.Path, moved.Passwords = must.Get(old.elsewhere())(t), []string{restic.Password("former", old.Name)}
	must.Do(moved.t, moved.saveAfter("echo new >x"))
	old.Passwords = append(old.Passwords, moved.Passwords...)
	if err := old.run(t.Context()); !errors.Is(err, errStale) {
		t.Errorf("a copy: %v", err)
	}
}

func TestTheLastCopyIsTestedWhileNewOnesFail(t *testing.T) {
	s := newSite(t, t.TempDir())
	must.Do(s.t, s.saveAfter("echo good >x"))
	s.Passwords, s.Daily = []string{restic.Password("next", s.Name), s.Passwords[0]}, 0 // by its age, the only copy would go
	s.state.Tested = time.Time{}
	if err := s.saveAfter("rm x"); !errors.Is(err, errEmpty) || s.state.Tested.IsZero() || s.state.TestError != "" {
		t.Errorf("%v: %+v", err, s.state)
	}
	s.restores("good")
}

// The application has started on the emptied directory, so that the node had no reason to refuse the copy.
func TestAWipedVolumeGoesBack(t *testing.T) {
	s := newSite(t, t.TempDir())
	must.Do(s.t, s.saveAfter("echo good >x"))
	good := s.state.Copied
	must.Do(s.t, s.saveAfter("rm x; echo fresh >x"))
	s.Restore, s.RestoreAt = "1", good.Add(-time.Hour)
	if err := s.run(t.Context()); !errors.Is(err, errNoCopy) || s.sh(s.Path, "cat x") != "fresh" {
		t.Errorf("before the first copy: %v", err)
	}
	s.RestoreAt = good
	for _, want := range []string{"good\nfresh", "good\nlater\nfresh"} { // the node restarts before it has answered
		must.Do(s.t, s.run(t.Context()))
		if got := s.sh(s.Path, "cat x $PWD.replaced-*/x; echo later >>x"); got != want || s.state.Restored.At.IsZero() {
			t.Errorf("the volume and its former directory have %q, want %q: %+v", got, want, s.state)
		}
	}
	s.Restore, s.RestoreAt = "", time.Time{}
	must.Do(s.t, s.run(t.Context()))
	s.restores("good\nlater\nlater")
}

func TestRetention(t *testing.T) {
	s := newSite(t, t.TempDir())
	repo := s.repository(s.Passwords[0])
	must.Do(s.t, errors.Join(s.prepare(), repo.Init(t.Context())))
	s.sh(s.Path, "touch x")
	kept := []string{"05 12:00", "09 23:00"} // with the 10th, three days that have a copy
	for hour := range 23 {
		kept = append(kept, fmt.Sprintf("10 %02d:00", hour))
	}
	for minute := range 8 {
		kept = append(kept, fmt.Sprintf("10 23:1%d", minute))
	}
	for i, at := range append([]string{"04 12:00", "09 22:00", "10 23:09"}, kept...) {
		s.sh(s.Path, fmt.Sprintf("TZ=UTC restic backup -q . --force --tag complete --host claim-%d --time '2020-01-%s:00'", i, at))
	}
	must.Do(s.t, repo.ApplyRetention(t.Context(), 3))
	var left []restic.Snapshot
	must.Do(s.t, json.Unmarshal([]byte(s.sh("/", "restic snapshots --json")), &left))
	var got []string
	for _, c := range left {
		got = append(got, c.Time.UTC().Format("02 15:04"))
	}
	if slices.Sort(got); !slices.Equal(got, kept) {
		t.Errorf("these are left:\n%q\nwant\n%q", got, kept)
	}
}

func TestWhatIsRefused(t *testing.T) {
	s := newSite(t, mounted(t, "ext4", 2000))
	s.sh(s.Path, "echo live >x")
	must.Do(s.t, s.restore(t.Context()))
	s.diskOf = func(string) disk { return disk{1, 0, 0} }
	if err := s.run(t.Context()); err == nil || s.sh(s.URL, "ls") != "" {
		t.Errorf("a share that is not mounted: %v", err)
	}
	for _, spare := range []int64{0, 1 << 20} {
		s.diskOf = func(string) disk { return disk{1, spare, 0} }
		if _, err := s.capture(t.Context()); !errors.Is(err, mirror.ErrNoSpace) || s.sh(workDir(s.Entry), "ls") != "" {
			t.Errorf("a disk with %d bytes to spare: %v", spare, err)
		}
	}
}

// mounted returns a new filesystem.
func mounted(t *testing.T, kind string, mib int) string {
	dir := openDir(t)
	run := func(script string) {
		if out, err := exec.CommandContext(context.WithoutCancel(t.Context()), "sh", "-ec", "cd "+dir+"; "+script).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	run(fmt.Sprintf("truncate -s %dM disk; mkfs.%s -q disk; mkdir fs; mount -o loop disk fs", mib, kind))
	t.Cleanup(func() { run("umount -l fs") })
	return filepath.Join(dir, "fs")
}
