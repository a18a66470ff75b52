package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/sleep"
)

// stat is a part of /proc/PID/stat.
type stat struct {
	PID, PPID, PGID int
	State           byte
	Start           uint64 // clock ticks since the boot; together with PID it identifies a process uniquely
}

// live reports whether the process can still execute code.
func (s stat) live() bool { return s.State != 'Z' && s.State != 'X' && s.State != 0 }

// parseStat parses /proc/PID/stat. The command's name is in parentheses, and may itself contain
// parentheses and spaces.
func parseStat(line []byte) (stat, error) {
	open, end := bytes.IndexByte(line, '('), bytes.LastIndexByte(line, ')')
	if open < 1 || end < open {
		return stat{}, fmt.Errorf("stat %q: no command name", line)
	}
	pid, err := strconv.Atoi(string(bytes.TrimSpace(line[:open])))
	if err != nil {
		return stat{}, fmt.Errorf("stat: pid: %w", err)
	}
	f := bytes.Fields(line[end+1:])
	if len(f) < 20 || len(f[0]) != 1 {
		return stat{}, fmt.Errorf("stat of %d: %d fields", pid, len(f))
	}
	s := stat{PID: pid, State: f[0][0]}
	var errs [3]error
	s.PPID, errs[0] = strconv.Atoi(string(f[1]))
	s.PGID, errs[1] = strconv.Atoi(string(f[2]))
	s.Start, errs[2] = strconv.ParseUint(string(f[19]), 10, 64)
	return s, errors.Join(errs[:]...)
}

func readStat(pid int) (stat, error) {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return stat{}, err
	}
	return parseStat(b)
}

// readProcess is readStat with the state of the whole process, not of its first thread.
func readProcess(pid int) (stat, error) {
	s, err := readStat(pid)
	if s.State == 'Z' && hasLiveThread(pid) {
		s.State = 'R'
	}
	return s, err
}

// scan lists every visible process. It ignores those that end meanwhile.
func scan() ([]stat, error) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	all := make([]stat, 0, len(names))
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		if s, err := readProcess(pid); err == nil {
			all = append(all, s)
		}
	}
	return all, nil
}

// hasLiveThread reports whether a thread of the process still executes code. If only the first
// one has ended, the kernel shows the process as a zombie.
func hasLiveThread(pid int) bool {
	dir := "/proc/" + strconv.Itoa(pid) + "/task/"
	threads, err := os.ReadDir(dir)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(threads, func(thread os.DirEntry) bool {
		line, err := os.ReadFile(dir + thread.Name() + "/stat")
		if err != nil {
			return false
		}
		t, err := parseStat(line)
		return err == nil && t.live()
	})
}

// descendants returns the live processes in all that are roots, or have a root among their
// ancestors.
func descendants(all []stat, root func(stat) bool) []stat {
	byPID := make(map[int]stat, len(all))
	for _, s := range all {
		byPID[s.PID] = s
	}
	known := make(map[int]bool, len(all)) // PID → result of belongs
	var belongs func(s stat, depth int) bool
	belongs = func(s stat, depth int) bool {
		if b, ok := known[s.PID]; ok {
			return b
		}
		b := root(s)
		if parent, ok := byPID[s.PPID]; !b && ok && depth < len(all) {
			b = belongs(parent, depth+1)
		}
		known[s.PID] = b
		return b
	}
	var out []stat
	for _, s := range all {
		if s.live() && belongs(s, 0) {
			out = append(out, s)
		}
	}
	return out
}

// hasMark reports whether pid was started with the mark in its environment.
func hasMark(pid int, mark string) bool {
	env, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	if err != nil {
		return false
	}
	return slices.Contains(strings.Split(string(env), "\x00"), MarkEnv+"="+mark)
}

// signal sends sig to the process that s describes, or to none if that has ended.
func (s stat) signal(sig syscall.Signal) error {
	fd, err := linux.PidfdOpen(s.PID, 0)
	if err != nil {
		return gone(err)
	}
	defer unix.Close(fd)
	now, err := readStat(s.PID) // the pidfd refers to the process that has the PID now, which may be another one
	if err != nil || now.Start != s.Start {
		return nil
	}
	if err := linux.PidfdSendSignal(fd, sig, nil, 0); gone(err) != nil {
		return fmt.Errorf("signal pid %d: %w", s.PID, err)
	}
	return nil
}

func gone(err error) error {
	if errors.Is(err, unix.ESRCH) || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// killUntilNone kills the processes that list returns until there are none.
func killUntilNone(ctx context.Context, list func() ([]stat, error)) error {
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		rest, err := list()
		if err == nil && len(rest) == 0 {
			return nil
		}
		for _, s := range rest {
			err = errors.Join(err, s.signal(unix.SIGKILL))
		}
		if !sleep.For(ctx, pause) {
			return fmt.Errorf("pids %v still live: %w", pidsOf(rest), errors.Join(ctx.Err(), err))
		}
	}
}

func pidsOf(all []stat) (pids []int) {
	for _, s := range all {
		pids = append(pids, s.PID)
	}
	return pids
}
