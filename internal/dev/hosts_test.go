package dev

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/child"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// API servers that ignore SIGTERM, like one that waits for an etcd without a quorum, get their
// time as long as another master runs. The last one is killed earlier.
func TestTheLastAPIServerDoesNotWait(t *testing.T) {
	f := &Directory{Dir: t.TempDir(), Info: Info{Masters: 2}, lastDrain: time.Second}
	ended := make(chan error, 2)
	for m, stopTimeout := range map[string]time.Duration{"m1": 3 * time.Second, "m2": 10 * time.Minute} {
		l := f.Layout(m)
		s, err := child.New(child.Config{
			Socket: l.SupervisorSocket(), NotifySocket: l.NotifySocket(), Logger: slog.New(slog.DiscardHandler),
			Units: []units.Unit{
				{Name: master.Agent, Exec: []string{"/bin/sleep", "600"}},
				{Name: master.APIServer, Exec: []string{"/bin/sh", "-c", "trap '' TERM; touch " + l.Root + "/trapped; while :; do sleep 0.1; done"}, StopTimeout: stopTimeout},
			},
		})
		must.Do(t, err)
		go func() { ended <- s.Run(context.WithoutCancel(t.Context())) }()
		testwait.For(t, m, 30*time.Second, func() error {
			_, err := os.Stat(filepath.Join(l.Root, "trapped"))
			return err
		})
	}
	for i, killed := range []string{"", "m2: killed kube-apiserver"} {
		m := f.MasterNames()[i]
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		var progress strings.Builder
		if err := f.stopHosts(ctx, []string{m}, &progress); err != nil {
			t.Fatalf("%s: %v", m, err)
		}
		if said := progress.String(); !strings.HasPrefix(said, killed) || killed == "" && said != "" {
			t.Errorf("%s: said %q, want %q", m, said, killed)
		}
	}
	for range f.MasterNames() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// supervise runs the units on a master until the test ends.
func supervise(t *testing.T, f *Directory, master string, all ...units.Unit) {
	t.Helper()
	l := f.Layout(master)
	s := must.Get(child.New(child.Config{Socket: l.SupervisorSocket(), NotifySocket: l.NotifySocket(), Logger: slog.New(slog.DiscardHandler), Units: all}))(t)
	ended := make(chan error, 1)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func TestAProcessThatRunsElsewhere(t *testing.T) {
	f := &Directory{Dir: t.TempDir(), Info: Info{Masters: 2}}
	supervise(t, f, "m1", units.Unit{Name: master.Etcd, Exec: []string{"/bin/sleep", "600"}})
	supervise(t, f, "m2", units.Unit{Name: "podmaster@x", Exec: []string{"/bin/sh", "-c", "tail -f /dev/null & wait"}})
	testwait.For(t, "the way to it", 30*time.Second, func() error {
		_, err := f.Signal(t.Context(), "m1", "tail", syscall.SIGSTOP)
		if !strings.HasPrefix(exitcode.HintOf(err), "hactl dev pause m2 tail") || !strings.Contains(err.Error(), "not run on m1 now, but on m2") {
			return fmt.Errorf("%w; want it to name m2", err)
		}
		return nil
	})
}

func TestPaused(t *testing.T) {
	f := &Directory{Dir: t.TempDir(), Info: Info{Masters: 1}}
	l := f.Layout("m1")
	supervise(t, f, "m1", units.Unit{Name: master.Etcd, Exec: []string{"/bin/sleep", "600"}},
		units.Unit{Name: "podmaster@x", Exec: []string{"/bin/sh", "-c", "tail -f /dev/null & wait"}})
	pausedAre := func(want string) {
		t.Helper()
		testwait.For(t, "what is paused", 30*time.Second, func() error {
			if got := strings.Join(Paused(t.Context(), l), " "); got != want {
				return fmt.Errorf("%q, want %q", got, want)
			}
			return nil
		})
	}
	signal := func(name string, sig syscall.Signal) {
		t.Helper()
		testwait.For(t, name, 30*time.Second, func() error {
			_, err := f.Signal(t.Context(), "m1", name, sig)
			return err
		})
	}
	signal("etcd", syscall.SIGSTOP)
	signal("tail", syscall.SIGSTOP)
	pausedAre("hactl-etcd tail")
	for _, name := range Paused(t.Context(), l) {
		signal(name, syscall.SIGCONT)
	}
	pausedAre("")
}

func TestStartAMasterWithoutFiles(t *testing.T) {
	f := &Directory{Dir: t.TempDir(), Info: Info{Masters: 3}}
	if err := f.Start(t.Context(), "m2", "hactl"); exitcode.HintOf(err) != Command(f.Dir, "up") {
		t.Errorf("%#v; want a hint to hactl dev up", err)
	}
	var said strings.Builder // a recovery from another master's data goes on without it
	if err := f.Wake(t.Context(), "hactl", &said); err != nil || !strings.Contains(said.String(), "m2: has lost its files") {
		t.Errorf("%v, said %q", err, said.String())
	}
}
