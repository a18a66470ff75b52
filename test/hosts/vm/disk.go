package vm

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os/exec"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/hosts/internal/wire"
)

// System is what a machine has installed. Both are Debian 13, with the user debian, who may use sudo.
type System string

const (
	// Cloud has systemd-networkd, systemd-resolved and AppArmor.
	Cloud System = "cloud"
	// Enterprise has what Red Hat's systems have: NetworkManager, firewalld, and SELinux, enforcing.
	Enterprise System = "enterprise"
)

//go:embed disk.sh
var diskScript string

// image returns the directory with the system's disk, kernel, initrd and SSH key. Making them takes
// some minutes, once.
func (s System) image(ctx context.Context) (string, error) {
	sum := sha256.Sum256([]byte(diskScript))
	return hosts.Cached(fmt.Sprintf("vm-%s-%x", s, sum[:6]), func(dir string) error {
		// In namespaces of its own, it leaves no mount and no process behind.
		out, err := exec.CommandContext(ctx, "unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "--mount-proc",
			"bash", "-c", diskScript, "disk.sh", dir, string(s), fmt.Sprintf("%s/%d", Address(), wire.Network().Bits()), wire.Address(0).String()).CombinedOutput()
		if err != nil {
			return fmt.Errorf("make the disk %s: %w:\n%s", s, err, out[max(0, len(out)-2000):])
		}
		return nil
	})
}

func (s System) kernelArgs() string {
	// Without tsc=reliable, a busy host makes the kernel fall back to a clock that is very slow to read.
	args := "root=/dev/vda console=ttyS0 quiet systemd.show_status=false tsc=reliable mitigations=off init_on_alloc=0"
	args += " systemd.mask=systemd-timesyncd.service" // it would look for a server all the time, and the lab has none
	args += " norandmaps"                             // at random addresses, QEMU translates each new process again, until its buffer overflows
	if s == Enterprise {
		args += " security=selinux"
	}
	return args
}
