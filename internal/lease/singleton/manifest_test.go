package singleton

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// manifestTest is a candidacy with a Manifest. Its pod "runs" while the file exists, and while
// slow is set.
type manifestTest struct {
	candidacy
	src, dst string
	slow     atomic.Bool
}

func newManifestTest(t *testing.T, edit func(*ManifestConfig)) *manifestTest {
	t.Helper()
	dir := t.TempDir()
	s := &manifestTest{candidacy: candidacy{t: t}, src: filepath.Join(dir, "src.yaml"), dst: filepath.Join(dir, "dst.yaml")}
	s.write("one")
	cfg := ManifestConfig{
		Source: s.src, Dest: s.dst, Every: 10 * time.Millisecond,
		Stopped: func(context.Context) error {
			if s.slow.Load() {
				return errors.New("the pod still runs")
			}
			return nil
		},
	}
	if edit != nil {
		edit(&cfg)
	}
	m := must.Get(NewManifest(cfg))(t)
	s.e = must.Get(lease.New(lease.Config{Lock: &s.mem, Holder: "m1", TTL: shortTTL, RenewEvery: time.Second, LockDelay: time.Minute}))(t)
	s.campaign(m)
	return s
}

func (s *manifestTest) write(text string) {
	s.t.Helper()
	must.Do(s.t, os.WriteFile(s.src, []byte(text), 0o600))
}

// want waits until the destination contains text; empty: until it does not exist.
func (s *manifestTest) want(text string) {
	s.t.Helper()
	testwait.For(s.t, fmt.Sprintf("the destination to hold %q", text), 20*time.Second, func() error {
		got, err := os.ReadFile(s.dst)
		if string(got) != text || (text == "" && err == nil) {
			return fmt.Errorf("%q: %w", got, err)
		}
		return nil
	})
}

func TestManifestComesAndGoes(t *testing.T) {
	s := newManifestTest(t, nil)
	s.want("one")
	if fi, err := os.Stat(s.dst); err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", fi.Mode(), err)
	}
	s.write("two")
	s.want("two")
	must.Do(t, os.Remove(s.dst))
	s.want("two")
	must.Do(t, os.Remove(s.src)) // the pod continues
	s.stop()
	s.want("")
	if !s.released() {
		t.Error("stopped and confirmed, but not released")
	}
}

// If the destination cannot be read, that is an error: it is not overwritten, and the lease
// continues.
func TestUnreadableManifestIsAnError(t *testing.T) {
	var said testwait.Log
	s := newManifestTest(t, func(c *ManifestConfig) { c.Logger = slog.New(slog.NewTextHandler(&said, nil)) })
	s.want("one")
	loop := s.dst + ".loop"
	must.Do(t, os.Symlink(filepath.Base(s.dst), loop)) // a link to itself
	must.Do(t, os.Rename(loop, s.dst))
	testwait.For(t, "three attempts to read it", 20*time.Second, func() error {
		if n := strings.Count(said.String(), "read installed manifest"); n < 3 {
			return fmt.Errorf("%d", n)
		}
		return nil
	})
	if fi, err := os.Lstat(s.dst); err != nil || fi.Mode().Type() != fs.ModeSymlink {
		t.Errorf("written over: %v, %v", fi, err)
	}
	if s.released() {
		t.Error("the term ended")
	}
	s.stop()
	if _, err := os.Lstat(s.dst); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("left behind: %v", err)
	}
}

// The lock is kept until the pod has stopped, which takes longer than deleting its manifest.
func TestManifestWaitsForThePod(t *testing.T) {
	s := newManifestTest(t, nil)
	s.want("one")
	s.slow.Store(true)
	s.cancel()
	s.want("")
	if s.released() {
		t.Error("released while the pod still runs")
	}
	s.slow.Store(false)
	<-s.res
	if !s.released() {
		t.Error("not released after the pod stopped")
	}
}

func TestUnconfirmedManifestIsNotReleased(t *testing.T) {
	s := newManifestTest(t, func(c *ManifestConfig) { c.Stopped = nil })
	s.want("one")
	s.cancel()
	<-s.res
	s.want("")
	rec, _ := s.mem.Read(t.Context())
	if rec.Ended || rec.LockDelay != time.Minute {
		t.Errorf("record %+v: the others must wait for the lock delay", rec)
	}
}

func TestManifestGoesWithALostTerm(t *testing.T) {
	s := newManifestTest(t, nil)
	s.want("one")
	s.mem.Pause() // ends the lease, and prevents the next one
	s.want("")
}

// The manifest is removed even if podmaster hangs or dies.
func TestGuardRemovesTheManifest(t *testing.T) {
	dst := filepath.Join(t.TempDir(), "dst.yaml")
	for name, end := range map[string]func(*supervised){
		"podmaster died": func(g *supervised) { g.close() },
		"deadline":       func(*supervised) {},
		"guard asked to stop by signal": func(g *supervised) {
			_ = g.supervisor.Signal(syscall.SIGTERM) // must have no effect
			g.close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			must.Do(t, os.WriteFile(dst, []byte("x"), 0o600))
			wait := time.Hour
			if name == "deadline" {
				wait = 200 * time.Millisecond
			}
			deadline := lease.Boottime{}.Now() + wait
			g := must.Get(supervise(t, supervisorJob{File: supervisedFile(dst), Deadline: deadline}))(t)
			// The clock is read after the file was: on a busy machine the deadline may have
			// passed in between.
			if _, err := os.Stat(dst); err != nil && (lease.Boottime{}).Now() < deadline {
				t.Fatalf("removed too early: %v", err)
			}
			end(g)
			g.supervisor.Wait()
			g.close()
			if _, err := os.Stat(dst); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("still there: %v", err)
			}
		})
	}
}

// A process that was frozen beyond the lease's end must not write the file again.
func TestManifestIsNotInstalledLate(t *testing.T) {
	dir := t.TempDir()
	src, dst := filepath.Join(dir, "src"), filepath.Join(dir, "dst")
	must.Do(t, os.WriteFile(src, []byte("x"), 0o600))
	m := must.Get(NewManifest(ManifestConfig{Source: src, Dest: dst}))(t)
	now := lease.Boottime{}.Now()
	if err := m.install(now); err == nil {
		t.Error("installed after the end")
	}
	if _, err := os.Stat(dst); !errors.Is(err, os.ErrNotExist) {
		t.Error("written after the end")
	}
	if err := m.install(now + time.Hour); err != nil {
		t.Error(err)
	}
}

// After a power cut, kubelet does not start the old pod again only if the directory is empty at boot.
func TestVolatile(t *testing.T) {
	for dir, want := range map[string]bool{"/dev/shm": true, "/proc": false, "/none": false} {
		if got := volatile(dir); got != want {
			t.Errorf("%s: %v", dir, got)
		}
	}
}

func TestCleanAtTheStart(t *testing.T) {
	dir := t.TempDir()
	src, dst := filepath.Join(dir, "src"), filepath.Join(dir, "dst")
	for _, f := range []string{src, dst} {
		must.Do(t, os.WriteFile(f, []byte("x"), 0o600))
	}
	m := must.Get(NewManifest(ManifestConfig{Source: src, Dest: dst}))(t)
	if err := m.Clean(t.Context()); !errors.Is(err, lease.ErrUnconfirmed) {
		t.Errorf("clean: %v", err)
	}
	if _, err := os.Stat(dst); !errors.Is(err, os.ErrNotExist) {
		t.Error("left behind")
	}
}

func TestNewManifestRefuses(t *testing.T) {
	dir := t.TempDir()
	src, empty := filepath.Join(dir, "src"), filepath.Join(dir, "empty")
	must.Do(t, errors.Join(os.WriteFile(src, []byte("x"), 0o600), os.WriteFile(empty, []byte(" \n"), 0o600)))
	for name, tc := range map[string]struct{ src, dst, want string }{
		"no source":          {"", dir + "/d", "both"},
		"no destination":     {src, "", "both"},
		"missing source":     {dir + "/none", dir + "/d", "no such file"},
		"empty source":       {empty, dir + "/d", "empty"},
		"same file":          {src, dir + "/./src", "same file"},
		"no folder":          {src, dir + "/none/d", "no such file"},
		"source is a folder": {dir, dir + "/d", "directory"},
		"unwritable":         {src, "/proc/d", "destination"},
	} {
		if _, err := NewManifest(ManifestConfig{Source: tc.src, Dest: tc.dst}); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", name, err, tc.want)
		}
	}
}

// Kubelet never reads an incomplete manifest.
func TestManifestIsNeverIncomplete(t *testing.T) {
	s := newManifestTest(t, func(c *ManifestConfig) { c.Every = time.Millisecond })
	s.want("one")
	whole := map[string]bool{"one": true}
	for i := range 20 {
		text := strings.Repeat(fmt.Sprintf("%08d\n", i), 100_000)
		whole[text] = true
		next := s.src + ".next" // replace the source atomically, too
		must.Do(t, errors.Join(os.WriteFile(next, []byte(text), 0o600), os.Rename(next, s.src)))
		for seen := ""; seen != text; {
			got := must.Get(os.ReadFile(s.dst))(t)
			if seen = string(got); !whole[seen] {
				t.Fatalf("%d bytes that nobody wrote", len(seen))
			}
		}
	}
	left, err := filepath.Glob(filepath.Join(filepath.Dir(s.dst), ".*"))
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %q, %v", left, err)
	}
}
