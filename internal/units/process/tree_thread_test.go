package process

import (
	"errors"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func init() {
	if os.Getenv(roleEnv) == "leaderless" {
		runtime.LockOSThread() // main will run on the first thread
	}
}

// endFirstThread ends only the calling thread. The process lives on.
func endFirstThread() {
	go func() {
		for {
			time.Sleep(time.Millisecond)
		}
	}()
	_, _, _ = unix.RawSyscall(unix.SYS_EXIT, 0, 0, 0)
}

// The kernel shows a process as a zombie when its first thread has ended, although others work.
func TestAProcessWithoutItsFirstThreadIsLive(t *testing.T) {
	p, _ := start(t, Config{Path: os.Args[0], Env: role("leaderless")})
	testwait.For(t, "the end of the first thread", time.Minute, func() error {
		if s, err := readStat(p.PID()); err != nil || s.State != 'Z' {
			return errors.Join(err, errors.New("it lives"))
		}
		return nil
	})
	all := must.Get(scan())(t)
	if got := descendants(all, func(s stat) bool { return s.PID == p.PID() }); len(got) != 1 {
		t.Errorf("live: %+v, want only %d", got, p.PID())
	}
}
