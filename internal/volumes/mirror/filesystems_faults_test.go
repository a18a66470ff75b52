//go:build faults

package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// onEach runs a test with a mirror on a new filesystem of each kind.
func onEach(t *testing.T, kinds string, mib int, test func(*testing.T, Mirror)) {
	t.Setenv("TMPDIR", "/var/tmp") // on a disk
	for kind := range strings.FieldsSeq(kinds) {
		t.Run(kind, func(t *testing.T) {
			dir, m := t.TempDir(), newMirror(t)
			sh(t, dir, fmt.Sprintf("truncate -s %dM disk; mkfs.%s -q disk >/dev/null; mkdir fs; mount -o loop disk fs; mkdir fs/volume fs/mirror", mib, kind))
			t.Cleanup(func() { must.Do(t, syscall.Unmount(dir+"/fs", syscall.MNT_DETACH)) })
			m.Source, m.Dir = dir+"/fs/volume", dir+"/fs/mirror"
			test(t, m)
		})
	}
}

func TestEachFilesystemIsMirrored(t *testing.T) {
	onEach(t, "ext4 xfs btrfs", 400, func(t *testing.T, m Mirror) {
		skipsHoles(t, m)
		followsEveryChange(t, m)
		for _, size := range []int{2*cloneStep + 1, 2 * cloneStep, cloneStep - 1, 0, 3 * cloneStep} {
			sh(t, m.Source, fmt.Sprintf("head -c %d /dev/urandom >steps", size))
			matches(t, m)
		}
		if strings.HasSuffix(t.Name(), "btrfs") {
			sh(t, m.Source, "touch nocow; chattr +C nocow; head -c 5M /dev/urandom >>nocow")
			matches(t, m)
		}
	})
}

// The writer looks at the mirror before and after each write. If one call cloned the file, no write could lie within it.
func TestAWriterGetsItsTurnWhileAFileIsCloned(t *testing.T) {
	const size = 16 * cloneStep
	onEach(t, "xfs btrfs", 400, func(t *testing.T, m Mirror) {
		db, data := must.Get(os.Create(m.Source+"/db"))(t), bytes.Repeat([]byte{1}, page)
		defer db.Close()
		for at := int64(0); at < size; at += 2 * page {
			must.Get(db.WriteAt(data, at))(t)
		}
		must.Do(t, db.Sync())
		halfway := func() bool {
			var st syscall.Stat_t
			return syscall.Stat(m.Dir+"/data/db", &st) == nil && st.Blocks*512 > size/16 && st.Blocks*512 < size*7/16
		}
		for _, pass := range []func(*Update, context.Context) error{(*Update).CatchUp, (*Update).Finish} {
			u, done, turns := must.Get(m.Open())(t), make(chan error, 1), 0
			go func() { done <- pass(u, t.Context()) }()
			for len(done) == 0 {
				before := halfway()
				if must.Get(db.WriteAt(data, 0))(t); before && halfway() {
					turns++
				}
			}
			if err := <-done; err != nil && !errors.Is(err, ErrModified) {
				t.Error(err)
			}
			if turns == 0 || u.copier.Read > 0 {
				t.Errorf("the writer has had %d turns, and %d bytes were read", turns, u.copier.Read)
			}
			must.Do(t, errors.Join(u.Close(), os.RemoveAll(m.Dir+"/data")))
		}
	})
}

// fs.protected_regular holds for the whole machine, so the test looks for the call that it refuses: O_CREAT on a file that exists.
func TestAFileInAStickyDirectoryIsOpenedWithoutCreatingIt(t *testing.T) {
	if os.Getenv("TRACED") != "" {
		m := newMirror(t)
		for range 2 {
			sh(t, m.Source, "mkdir -pm 1777 tmp; rm -f tmp/session; date +%N >tmp/session; chown 1000 tmp/session")
			matches(t, m)
		}
		return
	}
	calls := sh(t, t.TempDir(), "TRACED=1 strace -fqo calls -e openat "+must.Get(os.Executable())(t)+" -test.run=^"+t.Name()+"$; grep /data/tmp/session calls")
	if strings.Count(calls, "O_CREAT") != 1 {
		t.Errorf("the file must be created once:\n%s", calls)
	}
}

// A writer commits 8 KiB at a random place, 500 times a second at most. Before the first of five copies, it has changed many pages.
// HACTL_BUSY=1000x10 makes it a file of 1000 MiB, and 10 such changes for each 100 pages.
func TestABusyFile(t *testing.T) {
	mib, percent := 32, 10
	_, _ = fmt.Sscanf(os.Getenv("HACTL_BUSY"), "%dx%d", &mib, &percent)
	onEach(t, "ext4 xfs btrfs", 1000+3*mib, func(t *testing.T, m Mirror) {
		sh(t, m.Source, fmt.Sprintf("yes | head -c %dM >db", mib))
		u := must.Get(m.Open())(t)
		must.Do(t, errors.Join(u.CatchUp(t.Context()), u.Close()))
		db, data := must.Get(os.OpenFile(m.Source+"/db", os.O_WRONLY, 0))(t), make([]byte, 8<<10)
		defer db.Close()
		write := func() error {
			_, err := db.WriteAt(fmt.Append(data[:0], rand.Int())[:len(data)], rand.Int64N(int64(mib)<<7)<<13)
			return err
		}
		for range mib << 7 * percent / 100 {
			must.Do(t, write())
		}
		must.Do(t, db.Sync())

		var pause sync.Mutex
		var longest time.Duration
		ctx, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		writer.Go(func() {
			for ticks := time.Tick(2 * time.Millisecond); ctx.Err() == nil; <-ticks {
				pause.Lock()
				began := time.Now()
				if err := errors.Join(write(), db.Sync()); err != nil {
					t.Error(err)
				}
				longest = max(longest, time.Since(began))
				pause.Unlock()
			}
		})
		for range 5 {
			u := must.Get(m.Open())(t)
			must.Do(t, errors.Join(u.CatchUp(ctx), u.CatchUp(ctx)))
			func() {
				pause.Lock()
				defer pause.Unlock()
				estimate, began, cpu := u.Estimate(), time.Now(), cpuTime(t)
				must.Do(t, u.Finish(ctx))
				t.Logf("measure: %d MiB: estimated %.3fs, paused %.3fs, with %.3fs of CPU; the longest commit before it took %.3fs",
					mib, estimate.Seconds(), time.Since(began).Seconds(), (cpuTime(t) - cpu).Seconds(), longest.Seconds())
				sh(t, m.Source, "cmp db "+m.Dir+"/data/db")
				longest = 0
			}()
			must.Do(t, u.Close())
		}
	})
}

func cpuTime(t *testing.T) time.Duration {
	var used syscall.Rusage
	must.Do(t, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
