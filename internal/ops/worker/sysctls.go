package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// At boot, the later file wins. So every other file overrides the limit that hactl raises. The sysctls of cluster.yaml
// override most of the distribution's files, and yield to the administrator's usual ones, such as 99-sysctl.conf.
const (
	limitsFile      = "/etc/sysctl.d/00-hactl.conf"
	tunedFile       = "/etc/sysctl.d/90-hactl.conf"
	tunedModuleFile = "/etc/modules-load.d/90-hactl.conf"
)

// With the kernel's 128 instances of inotify, pods that watch files crash on a node that has many.
const inotifyKey, inotifyInstances = "fs/inotify/max_user_instances", 8192

const conntrackModule, conntrackKeys = "nf_conntrack", "net/netfilter/"

// tunedSysctl is a setting that cluster.yaml has changed.
type tunedSysctl struct {
	Before string `json:"before"`
	Set    string `json:"set"`
}

// tuneKernel applies the sysctls of cluster.yaml, and takes back those that it no longer has.
func (r *run) tuneKernel(ctx context.Context) error {
	l, wanted := r.cfg.Layout, map[string]string{}
	for key, value := range r.tuning().Sysctls {
		path := config.SysctlPath(key)
		if file := overridingFile(l, path); file != "" && !hasSysctl(l, path, value) {
			r.Say("warning: %s also sets %s, and overrides cluster.yaml", file, key)
		}
		wanted[path] = value
	}
	if err := r.setSysctls(ctx, wanted); err != nil || wanted[inotifyKey] != "" {
		return err
	}
	return raiseInotify(l)
}

func (r *run) setSysctls(ctx context.Context, wanted map[string]string) error {
	l, text, modules := r.cfg.Layout, "", ""
	next := map[string]tunedSysctl{}
	for _, path := range slices.Sorted(maps.Keys(wanted)) {
		if strings.HasPrefix(path, conntrackKeys) && modules == "" {
			modules = conntrackModule + "\n"
			if !ondisk.Exists(procFile(l, path)) && l.Root == "" {
				_ = exec.CommandContext(ctx, "modprobe", conntrackModule).Run() // or else the setting is missing
			}
		}
		text += path + " = " + wanted[path] + "\n" // also if it is overridden, because the other file may be deleted
		if overridingFile(l, path) != "" {
			continue
		}
		now, err := readSysctl(l, path)
		if err != nil {
			return exitcode.Errorf(exitcode.Usage, "sysctls: this kernel has no such setting: %w", err).WithHint("sysctl -a; correct cluster.yaml")
		}
		if last, known := r.record.Tuned[path]; known {
			now = last.Before
		}
		next[path] = tunedSysctl{now, wanted[path]}
	}
	for path, last := range r.record.Tuned {
		if _, stays := next[path]; !stays && hasSysctl(l, path, last.Set) && overridingFile(l, path) == "" {
			if err := writeSysctl(l, path, last.Before); err != nil {
				return err
			}
		}
	}
	r.record.Tuned = next
	if err := r.record.write(l); err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(next)) {
		if err := writeSysctl(l, path, next[path].Set); err != nil {
			return exitcode.Errorf(exitcode.Usage, "sysctls: the kernel refuses %q: %w", next[path].Set, err).WithHint("correct cluster.yaml")
		}
	}
	if err := keepFile(l.Under(tunedModuleFile), modules); err != nil {
		return err
	}
	return keepFile(l.Under(tunedFile), text)
}

func hasSysctl(l layout.Layout, path, value string) bool {
	now, _ := readSysctl(l, path)
	return slices.Equal(strings.Fields(now), strings.Fields(value))
}

func writeSysctl(l layout.Layout, path, value string) error {
	if hasSysctl(l, path, value) { // a container may not be allowed to write it
		return nil
	}
	return os.WriteFile(procFile(l, path), []byte(value+"\n"), 0o644)
}

// keepFile writes one of our files, or removes it if it has no text.
func keepFile(path, text string) error {
	if text == "" {
		return ondisk.Remove(path)
	}
	return atomicfile.MkdirWrite(path, []byte(sysctlMark+text), 0o644, 0o755)
}

// raiseInotify never lowers the limit. A limit that is exactly ours may be left from before a leave, and so needs the file, too.
func raiseInotify(l layout.Layout) error {
	text, _ := readSysctl(l, inotifyKey)
	if now, err := strconv.Atoi(text); err != nil || now > inotifyInstances || overridingFile(l, inotifyKey) != "" {
		return nil //nolint:nilerr // the kernel has no inotify
	}
	_ = writeSysctl(l, inotifyKey, strconv.Itoa(inotifyInstances)) // in a container, the limit is the host's
	return keepFile(l.Under(limitsFile), fmt.Sprintf("-%s = %d\n", inotifyKey, inotifyInstances))
}

// overridingFile returns somebody else's file that sets a sysctl after tunedFile; empty: there is none.
func overridingFile(l layout.Layout, path string) string {
	byName := map[string]string{} // as in sysctl.d(5), a file hides those of its name in the directories before
	for _, dir := range []string{"/usr/lib", "/usr/local/lib", "/run", "/etc"} {
		files, _ := filepath.Glob(filepath.Join(l.Under(dir), "sysctl.d", "*.conf")) // the pattern is valid
		for _, file := range files {
			byName[filepath.Base(file)] = file
		}
	}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(byName))) {
		file := byName[name]
		if name <= filepath.Base(tunedFile) || file == l.Under(sysctlFile) {
			continue
		}
		text, _ := os.ReadFile(file) // systemd skips a dangling link, too
		for line := range strings.Lines(string(text)) {
			if key, _, sets := strings.Cut(line, "="); sets && config.SysctlPath(strings.Trim(key, "- \t")) == path {
				return file
			}
		}
	}
	return ""
}

// untuneKernel undoes tuneKernel. The limit of inotify stays until the next boot.
func (r *run) untuneKernel(ctx context.Context) error {
	r.record.Tuning = config.Tuning{}
	if err := errors.Join(r.setSysctls(ctx, nil), r.showThresholds()); err != nil {
		return err
	}
	return keepFile(r.cfg.Layout.Under(limitsFile), "")
}
