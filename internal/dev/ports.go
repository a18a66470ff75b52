package dev

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/prometheus/procfs"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/additions/backstop"
)

// checkFree returns an error with every address on which another process listens, and the name of
// that process. Those in shared are also free if other programs of hactl listen there.
func checkFree(addrs, shared []string) error {
	var errs []error
	for i, a := range slices.Concat(addrs, shared) {
		try := canListen
		if i >= len(addrs) {
			try = backstop.Free
		}
		switch err := try(a); {
		case errors.Is(err, syscall.EADDRINUSE):
			errs = append(errs, fmt.Errorf("%s is taken by %s", a, listener(a)))
		case err != nil:
			errs = append(errs, fmt.Errorf("cannot listen on %s: %w", a, err))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return exitcode.Errorf(exitcode.Failed, "%w", errors.Join(errs...)).
		WithHint("stop that process, or use other addresses: hactl dev up --dir OTHER --network 127.0.7.0 --front-door 127.0.7.100:6443")
}

func canListen(addr string) error {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	return ln.Close()
}

// listener returns the process that listens on addr, if /proc reveals it.
func listener(addr string) string {
	const unknown = "another process"
	want, err := netip.ParseAddrPort(addr)
	if err != nil {
		return unknown
	}
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return unknown
	}
	inode := listenInode(fs, want)
	if inode == 0 {
		return unknown
	}
	procs, err := fs.AllProcs()
	if err != nil {
		return unknown
	}
	target := "socket:[" + strconv.FormatUint(inode, 10) + "]"
	for _, p := range procs {
		fds, err := p.FileDescriptorTargets()
		if err != nil {
			continue // it has ended, or we may not look at it
		}
		if slices.Contains(fds, target) {
			exe, _ := p.Executable()
			return fmt.Sprintf("process %d (%s)", p.PID, filepath.Base(exe))
		}
	}
	return unknown
}

// listenInode finds the listening socket that prevents binding want: on the same address, or on
// all addresses.
func listenInode(fs procfs.FS, want netip.AddrPort) uint64 {
	const listen = 10 // TCP_LISTEN in the kernel's tcp_states.h
	//nolint:staticcheck // netlink is quicker and a dependency more; this is for one error message
	tables := []func() (procfs.NetTCP, error){fs.NetTCP, fs.NetTCP6}
	for _, table := range tables {
		lines, err := table()
		if err != nil {
			continue
		}
		for _, l := range lines {
			ip, ok := netip.AddrFromSlice(l.LocalAddr)
			if !ok || l.St != listen || l.LocalPort != uint64(want.Port()) {
				continue
			}
			ip = ip.Unmap()
			if ip == want.Addr() || ip.IsUnspecified() {
				return l.Inode
			}
		}
	}
	return 0
}
