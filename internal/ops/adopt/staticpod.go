package adopt

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
)

// staticPod is a pod of kubeadm's control plane.
type staticPod struct {
	File string   `json:"file"`
	Argv []string `json:"argv"`
	Data string   `json:"data,omitempty"` // etcd's directory
}

// withdraw removes the manifest, so that the kubelet stops the pod.
func (p staticPod) withdraw() error {
	if err := ondisk.Remove(p.File); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(p.File))
}

// pid returns the process with exactly the pod's command line; 0: there is none.
func (p staticPod) pid() int {
	want := strings.Join(p.Argv, "\x00") + "\x00"
	all, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range all {
		if text, _ := os.ReadFile(path); string(text) == want {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			return pid
		}
	}
	return 0
}

// gone returns nil once the pod's process has ended.
func (p staticPod) gone() error {
	if p.pid() != 0 {
		return fmt.Errorf("the kubelet has yet to stop %s", p.Argv[0])
	}
	return nil
}

const barrier = "hactl has this member's data. This file keeps an etcd from starting here with none: hactl adopt undo removes it.\n"

// moveMember moves a stopped member's data from one of etcd's directories to another, by one rename. It
// fails unless exactly one of them has data: without any, kubeadm's first member would found a new cluster.
func moveMember(from, to string) error {
	switch {
	case hasMember(from) && hasMember(to):
		return fmt.Errorf("both %s and %s have etcd's data", from, to)
	case hasMember(to):
		return nil
	case !hasMember(from):
		return fmt.Errorf("neither %s nor %s has etcd's data", from, to)
	}
	if err := errors.Join(os.MkdirAll(to, 0o700), removeBarrier(to)); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(from, "member"), filepath.Join(to, "member")); err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDir(to), atomicfile.SyncDir(from))
}

func hasMember(dir string) bool { return exists(filepath.Join(dir, "member", "wal")) }

// putBarrier keeps an etcd from using dir, whose data has moved.
func putBarrier(dir string) error {
	return atomicfile.Write(filepath.Join(dir, "member"), []byte(barrier), 0o600)
}

func removeBarrier(dir string) error {
	path := filepath.Join(dir, "member")
	if text, _ := os.ReadFile(path); string(text) != barrier {
		return nil
	}
	return os.Remove(path)
}
