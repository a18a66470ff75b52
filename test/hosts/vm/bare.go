package vm

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Bare is a machine with Debian's kernel and a few files, without a disk or a network. Its clocks count instructions
// and skip idle time, so what it measures does not depend on its host.
type Bare struct {
	Files    map[string][]byte // in the root directory; "init" is a static program
	Modules  []string          // of the kernel; they and those that they need are /module-*, in the order of loading
	Env      []string          // of init: NAME=value, without spaces
	Hardware []string          // further arguments of QEMU
}

// Run returns the machine's console when it is reset or turned off.
func (b Bare) Run(ctx context.Context) (string, error) {
	image, err := Cloud.image(ctx)
	if err != nil {
		return "", err
	}
	modules, err := readModules(ctx, filepath.Join(image, "disk"), b.Modules)
	if err != nil {
		return "", err
	}
	var archive []byte
	for name, content := range b.Files {
		archive = appendFile(archive, name, content)
	}
	for i, content := range modules {
		archive = appendFile(archive, fmt.Sprintf("module-%02d", i), content)
	}
	dir, err := os.MkdirTemp("", "bare")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	initrd := filepath.Join(dir, "initrd")
	if err := os.WriteFile(initrd, appendFile(archive, "TRAILER!!!", nil), 0o600); err != nil {
		return "", err
	}
	console, err := exec.CommandContext(ctx, "qemu-system-x86_64", append([]string{
		"-nodefaults", "-display", "none", "-no-reboot", "-serial", "stdio", "-m", "512M", "-accel", "tcg", "-icount", "shift=0,sleep=off",
		"-kernel", filepath.Join(image, "kernel"), "-initrd", initrd,
		"-append", "console=ttyS0 quiet panic=-1 mitigations=off init_on_alloc=0 cryptomgr.notests " + strings.Join(b.Env, " "),
	}, b.Hardware...)...).CombinedOutput()
	return string(console), err
}

// appendFile adds an executable file to an archive in cpio's format "newc".
func appendFile(archive []byte, name string, content []byte) []byte {
	align := func(b []byte) []byte { return append(b, make([]byte, -len(b)&3)...) }
	archive = append(archive, "070701"...)
	for _, field := range [13]int{1: 0o100755, 4: 1, 6: len(content), 11: len(name) + 1} { // mode, links, size, the name's size
		archive = fmt.Appendf(archive, "%08x", field)
	}
	return align(append(align(append(archive, name+"\x00"...)), content...))
}

// readModules returns kernel modules from a disk, each after those that it needs. They are compressed.
func readModules(ctx context.Context, disk string, names []string) (modules [][]byte, err error) {
	ask := func(request string) (answer []byte) {
		if err != nil {
			return nil
		}
		if answer, err = exec.CommandContext(ctx, "debugfs", "-R", request, disk).Output(); err != nil {
			err = fmt.Errorf("debugfs %s: %w", request, err)
		}
		return answer
	}
	dir := "/usr/lib/modules/" + string(regexp.MustCompile(`[^/]+-amd64`).Find(ask("ls -p /usr/lib/modules"))) + "/"
	needs := ask("cat " + dir + "modules.dep")
	for _, name := range names {
		line := regexp.MustCompile(`(?m)^\S*/` + regexp.QuoteMeta(name) + `\.ko.*`).Find(needs)
		if line == nil && err == nil {
			err = fmt.Errorf("%s on %s has no module %s", dir, disk, name)
		}
		for _, path := range slices.Backward(strings.Fields(string(line))) {
			modules = append(modules, ask("cat "+dir+strings.TrimSuffix(path, ":")))
		}
	}
	return modules, err
}
