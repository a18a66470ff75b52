package preflight

import (
	"encoding/hex"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// readProcess describes a process. If it has ended in the meantime, only its number is known.
func readProcess(pid int) Process {
	p := Process{PID: pid}
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	if exe, err := os.Readlink(filepath.Join(dir, "exe")); err == nil {
		p.Name = filepath.Base(strings.TrimSuffix(exe, " (deleted)"))
	} else if comm, err := os.ReadFile(filepath.Join(dir, "comm")); err == nil {
		p.Name = strings.TrimSpace(string(comm))
	}
	if text, err := os.ReadFile(filepath.Join(dir, "cgroup")); err == nil {
		p.Unit = unitOf(string(text))
	}
	if inPod, _ := staticpod.Process(layout.Layout{}, p.Name); inPod == pid { // its control group is the runtime's
		p.Unit = p.Name + ".service"
		if !ownUnit(p.Unit) {
			p.Unit = ownPodmasters + p.Unit
		}
	}
	return p
}

// parentOf returns the process that started pid; 0 if unknown.
func parentOf(pid int) int {
	status, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "status"))
	parent, _ := strconv.Atoi(procValue(status, "PPid:"))
	return parent
}

// procValue returns the rest of the line that begins with label in a file of /proc; empty: there is none.
func procValue(text []byte, label string) string {
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, label); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// unitOf finds a systemd unit in /proc/PID/cgroup: the innermost part of the path that is a unit,
// in systemd's own hierarchy or the unified one.
func unitOf(cgroups string) string {
	for line := range strings.Lines(cgroups) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) != 3 || !slices.Contains([]string{"", "name=systemd"}, parts[1]) {
			continue
		}
		elements := strings.Split(parts[2], "/")
		for _, e := range slices.Backward(elements) {
			if strings.HasSuffix(e, ".service") || strings.HasSuffix(e, ".scope") {
				return e
			}
		}
	}
	return ""
}

// pids returns all visible processes.
func pids() []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var out []int
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			out = append(out, pid)
		}
	}
	return out
}

// sockets maps the inode of each open socket to a process that has it. PID 1 holds sockets for
// others, so it only counts if no other process has the socket.
func sockets() map[string]int {
	out := map[string]int{}
	for _, pid := range pids() {
		fds, _ := filepath.Glob(filepath.Join("/proc", strconv.Itoa(pid), "fd", "*")) // the pattern is valid
		for _, fd := range fds {
			target, _ := os.Readlink(fd) // empty if it was closed meanwhile
			if inode, ok := strings.CutPrefix(target, "socket:["); ok {
				inode = strings.TrimSuffix(inode, "]")
				if old, there := out[inode]; !there || old == 1 {
					out[inode] = pid
				}
			}
		}
	}
	return out
}

// bound is a socket that /proc/net shows as listening (TCP) or bound (UDP).
type bound struct {
	net   string
	local netip.AddrPort
	inode string
}

// boundSockets returns the sockets in this network namespace.
func boundSockets() []bound {
	var out []bound
	for _, network := range []string{"tcp", "udp"} {
		for _, family := range []string{"", "6"} {
			if text, err := os.ReadFile("/proc/self/net/" + network + family); err == nil {
				out = append(out, parseSockets(network, text)...)
			}
		}
	}
	return out
}

// parseSockets parses a table such as /proc/net/tcp: sl local_address rem_address st tx:rx tr:tm
// retrnsmt uid timeout inode. For TCP, only listening sockets (state 0A) count.
func parseSockets(network string, text []byte) []bound {
	var out []bound
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		switch {
		case len(f) < 10, network == "tcp" && f[3] != "0A":
			continue
		}
		if local, ok := parseHexAddrPort(f[1]); ok { // the header has no address
			out = append(out, bound{network, local, f[9]})
		}
	}
	return out
}

// parseHexAddrPort parses 0100007F:1F90: the address as 32-bit words in the machine's
// (little-endian) byte order, and the port in hexadecimal.
func parseHexAddrPort(s string) (_ netip.AddrPort, ok bool) {
	host, port, _ := strings.Cut(s, ":")
	raw, errHost := hex.DecodeString(host)
	n, errPort := strconv.ParseUint(port, 16, 16)
	for word := range slices.Chunk(raw, 4) {
		slices.Reverse(word)
	}
	addr, ok := netip.AddrFromSlice(raw)
	return netip.AddrPortFrom(addr.Unmap(), uint16(n)), ok && errHost == nil && errPort == nil
}
