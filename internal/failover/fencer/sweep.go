package fencer

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

// podCgroup matches the control group that a kubelet makes for a pod, with either driver. A static pod's UID has
// no dashes, so it does not match.
var podCgroup = regexp.MustCompile(`kubepods.*?[/-]pod([0-9a-f]{8}(?:[-_][0-9a-f]{4}){3}[-_][0-9a-f]{12})`)

// exiting is the flag PF_EXITING of a thread, which never runs its program again.
const exiting = 4

// processes are those of this machine.
type processes struct {
	proc string // where procfs is mounted
	kill func(pid int)
}

// process is one of a pod, or else the kubelet.
type process struct {
	pid int
	pod string // its UID
}

func (ps processes) scan() (all []process, err error) {
	entries, err := os.ReadDir(ps.proc)
	for _, e := range entries {
		pid, other := strconv.Atoi(e.Name())
		if other != nil {
			continue
		}
		read := func(name string) string {
			text, failed := os.ReadFile(filepath.Join(ps.proc, e.Name(), name))
			if failed != nil && !ended(failed) {
				err = failed
			}
			return string(text)
		}
		if m := podCgroup.FindStringSubmatch(read("cgroup")); m != nil {
			all = append(all, process{pid, strings.ReplaceAll(m[1], "_", "-")})
		} else if isKubelet(read) {
			all = append(all, process{pid: pid})
		}
	}
	return all, err
}

// isKubelet reports whether the process with these files is a kubelet that could start pods. With kubeletCgroups, that
// leaves its unit's group. The commands that bring a fenced node back run kubelet --version, which must not be killed.
func isKubelet(read func(name string) string) bool {
	if read("comm") != "kubelet\n" {
		return false
	}
	// A read of cmdline can wait for the process's disk, so the kubelet that systemd has started is known without it.
	if strings.Contains(read("cgroup"), "/kubelet.service") || strings.Contains(read("status"), "\nPPid:\t1\n") {
		return true
	}
	command := read("cmdline") // empty while the program is loaded, and once it has ended
	_, args, _ := strings.Cut(command, "\x00")
	return command != "" && args != "--version\x00"
}

// sweep kills the kubelet, which would start pods again, and all pods that are not spared. It reports whether
// none of them was left.
func (ps processes) sweep(spared map[string]bool) (stopped bool) {
	all, err := ps.scan()
	stopped = err == nil
	for _, p := range all {
		if !spared[p.pod] && ps.runs(p.pid) {
			ps.kill(p.pid)
			stopped = false
		}
	}
	return stopped
}

// runs is false for a process that only waits to be collected, which a frozen runtime never does.
func (ps processes) runs(pid int) bool {
	fs, err := procfs.NewFS(ps.proc)
	if err != nil {
		return true
	}
	threads, err := fs.AllThreads(pid)
	for _, t := range threads {
		if s, err := t.Stat(); err != nil || s.Flags&exiting == 0 {
			return true
		}
	}
	return err != nil && !ended(err)
}

func ended(err error) bool { return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) }
