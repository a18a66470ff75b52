package mirror

import (
	"errors"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func sh(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Stderr = dir, t.Output()
	return string(must.Get(cmd.Output())(t))
}

func newMirror(t *testing.T) Mirror {
	return Mirror{Source: t.TempDir(), Dir: t.TempDir(), Room: func() int64 { return math.MaxInt64 }}
}

// matches updates the mirror until it reads nothing more, and compares it with the source each time.
func matches(t *testing.T, m Mirror) {
	t.Helper()
	const list = `(find . -type l -printf '%p %l\n' -o ! -type p -printf '%p %y %m %U %T@\n'; find . -type f -exec cksum {} +) | sort`
	testwait.For(t, "a mirror that trusts its index", time.Minute, func() error {
		r := must.Get(m.Open())(t)
		must.Do(t, errors.Join(r.CatchUp(t.Context()), r.Finish(t.Context()), r.Close()))
		if got, want := sh(t, filepath.Join(m.Dir, Data), list), sh(t, m.Source, list); got != want {
			t.Fatalf("the mirror has\n%s\nwant\n%s", got, want)
		}
		if r.Read > 0 || !r.Still() {
			return errors.New("it still copies")
		}
		return nil
	})
}

func TestAMirrorFollowsEveryChange(t *testing.T) { followsEveryChange(t, newMirror(t)) }

func followsEveryChange(t *testing.T, m Mirror) {
	outside := t.TempDir()
	for _, change := range []string{
		"mkdir a b; echo 1 >a/x; echo 2 >b/x; touch -d @5 a/x b/x; mkfifo pipe; truncate -s 1M holes; ln -s " + outside + " out",
		"mv a c; mv b a; mv c b; touch -d 2400-01-01 future",
		"echo 3 >a/x; touch -d @5 a/x",
		"rm out; mkdir out; echo 4 >out/x; chmod 2750 . a",
		"rm -r b; echo 5 >b; truncate -s 9 holes",
		"for at in 0 5000000 9000001; do echo 6 | dd status=none of=holes bs=1 seek=$at; done; truncate -s 20M holes",
		"truncate -s 0 holes; echo 7 | dd status=none of=holes bs=1 seek=13000000",
		"rm a/x; rm " + m.Dir + "/data/b",
		"rm b " + m.Dir + "/index",
	} {
		sh(t, m.Source, change)
		matches(t, m)
	}
	if got := sh(t, outside, "ls"); got != "" {
		t.Errorf("it has written through a link: %s", got)
	}
}

func TestAWriteThroughAMemoryMapIsSeen(t *testing.T) {
	t.Setenv("TMPDIR", "/var/tmp") // on a disk
	m := newMirror(t)
	sh(t, m.Source, "truncate -s 4096 db")
	f := must.Get(os.OpenFile(m.Source+"/db", os.O_RDWR, 0))(t)
	defer f.Close()
	page := must.Get(unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_WRITE, unix.MAP_SHARED))(t)
	defer func() { _ = unix.Munmap(page) }()
	c, top := newCopier(m), &entry{}
	c.credit = paceEvery // or a sync of the disk writes the page back
	for range 3 {
		page[0]++
		testwait.For(t, "a pass without changes", time.Minute, func() error {
			if err := c.pass(t.Context(), top); err != nil || c.changes == 0 {
				return err
			}
			return ErrModified
		})
		sh(t, m.Source, "cmp db "+m.Dir+"/data/db")
	}
}

func TestAWriterThatIsNotPausedIsNoticed(t *testing.T) {
	m := newMirror(t)
	sh(t, m.Source, "echo 1 >x")
	m.Room = func() int64 { // it is called while x is being copied
		sh(t, m.Source, "echo 2 >y; mv y x")
		return math.MaxInt64
	}
	m.Dir = must.Get(os.MkdirTemp("/dev/shm", ""))(t) // without reflinks
	defer os.RemoveAll(m.Dir)
	c := newCopier(m)
	c.paused = true
	if err := c.pass(t.Context(), &entry{}); !errors.Is(err, ErrModified) {
		t.Errorf("%v, want %v", err, ErrModified)
	}
}

func TestThePodsOfAVolumeAreFound(t *testing.T) {
	for _, file := range []string{"kubepods.slice/kubepods-burstable.slice/kubepods-burstable-poda_1.slice/cgroup.freeze", "freezer/kubepods/poda-1/freezer.state"} {
		root := t.TempDir()
		sh(t, root, "mkdir -p var/lib/kubelet/pods/a-1/volumes/kubernetes.io~local-volume/pvc-1; install -D /dev/null sys/fs/cgroup/"+file)
		if got := Groups(root, "pvc-1"); len(got) != 1 || got[0] != filepath.Dir(root+"/sys/fs/cgroup/"+file) || Groups(root, "pvc-2") != nil {
			t.Errorf("%s: %q", file, got)
		}
	}
}
