package vm

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/hosts/internal/link"
	"github.com/hactl/hactl/test/hosts/internal/wire"
)

// User can log in with Key.
const User = "debian"

// Address returns the machine's address in the lab.
func Address() netip.Addr { return wire.Address(90) }

// Machine is a lab's virtual machine. It ends with the lab. Its methods must not be called concurrently.
type Machine struct {
	lab    *hosts.Lab
	system System
	image  string
	login  *ssh.Client // kept, because a login takes seconds
}

// Open returns the lab's machine. If the lab has none yet, it gets a new one, which is off.
func Open(ctx context.Context, lab *hosts.Lab, system System) (*Machine, error) {
	image, err := system.image(ctx)
	if err != nil {
		return nil, err
	}
	m := &Machine{lab: lab, system: system, image: image}
	if _, err := os.Stat(m.file("disk")); !errors.Is(err, fs.ErrNotExist) {
		return m, err
	}
	if err := os.WriteFile(m.file("plug"), fmt.Appendf(nil, "#!/bin/sh\nexec ip link set \"$1\" master %s up\n", wire.Bridge), 0o700); err != nil {
		return nil, err
	}
	create := exec.CommandContext(ctx, "qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", filepath.Join(image, "disk"), m.file("disk"))
	if out, err := create.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("qemu-img: %w: %s", err, out)
	}
	return m, nil
}

func (m *Machine) file(name string) string { return filepath.Join(m.lab.Dir(), "vm."+name) }

// Key returns the private SSH key of User.
func (m *Machine) Key() ([]byte, error) { return os.ReadFile(filepath.Join(m.image, "key")) }

// Console returns what the machine has written to its serial port.
func (m *Machine) Console() (string, error) {
	text, err := os.ReadFile(m.file("console"))
	return string(text), err
}

// PowerOn starts the machine, and returns when one can log in.
func (m *Machine) PowerOn(ctx context.Context) error {
	ended, err := m.lab.Serve("qemu-system-x86_64", "-nodefaults", "-display", "none",
		// KVM does not work on every virtual host. Vector instructions are slower to emulate than to do without.
		"-machine", "pc", "-accel", "tcg,tb-size=2047", "-cpu", "qemu64,+aes,+pclmulqdq,+popcnt,+sse4.1,+sse4.2,+ssse3,+rdtscp", "-smp", "2", "-m", "4G",
		"-kernel", filepath.Join(m.image, "kernel"), "-initrd", filepath.Join(m.image, "initrd"), "-append", m.system.kernelArgs(),
		"-drive", "if=virtio,cache=unsafe,file="+m.file("disk"), // only the machine loses power, never its host
		"-netdev", fmt.Sprintf("tap,id=lab,ifname=%s,script=%s,downscript=no", link.Port("vm"), m.file("plug")),
		"-device", "virtio-net-pci,romfile=,netdev=lab,mac="+wire.MAC(Address()).String(),
		"-device", "virtio-rng-pci", "-device", "i6300esb", "-watchdog-action", "reset",
		"-chardev", "file,id=console,append=on,path="+m.file("console"), "-serial", "chardev:console",
		"-monitor", "unix:"+m.file("monitor")+",server,nowait")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { cancel(<-ended) }()
	return m.AwaitBoot(ctx, "")
}

// PowerOff kills QEMU. What the machine's kernel has not written to the disk is lost.
func (m *Machine) PowerOff(ctx context.Context) error {
	pid, err := m.pid()
	if err == nil {
		err = unix.Kill(pid, unix.SIGKILL)
	}
	for m.logOut(); err == nil && unix.Kill(pid, 0) == nil; {
		if !sleep.For(ctx, 50*time.Millisecond) {
			err = context.Cause(ctx)
		}
	}
	return err
}

// pid returns the process that listens on the monitor's socket.
func (m *Machine) pid() (int, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: m.file("monitor")})
	if err != nil {
		return 0, fmt.Errorf("the virtual machine is off: %w", err)
	}
	defer conn.Close()
	socket, err := conn.File()
	if err != nil {
		return 0, err
	}
	defer socket.Close()
	peer, err := unix.GetsockoptUcred(int(socket.Fd()), unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0, err
	}
	return int(peer.Pid), nil
}

// BootID returns what tells this boot from every other.
func (m *Machine) BootID(ctx context.Context) (string, error) {
	return m.Run(ctx, "cat /proc/sys/kernel/random/boot_id")
}

// AwaitBoot waits until one can log in to a boot other than the given one.
func (m *Machine) AwaitBoot(ctx context.Context, old string) error {
	for {
		m.logOut()
		try, cancel := context.WithTimeout(ctx, 2*time.Minute)
		id, err := m.BootID(try)
		cancel()
		if err == nil && id != old {
			return nil
		}
		if !sleep.For(ctx, 5*time.Second) {
			return fmt.Errorf("wait for the virtual machine to boot: %w", errors.Join(context.Cause(ctx), err))
		}
	}
}
