package whole

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/test/programs"
)

// Listeners is a command that prints a host's sockets for ComparePorts.
const Listeners = "ss -Hlntup"

// Kubernetes gives Services the ports between these two, and Linux gives those above to programs that take any.
const firstNodePort, firstFreePort = 30000, 32768

var (
	portRow    = regexp.MustCompile(`(?m)^\| (\d[^|]*)\|([^|]*)\|`)
	portNumber = regexp.MustCompile(`\d+`)
	socketLine = regexp.MustCompile(`(?m)^(tcp|udp) +\S+ +\d+ +\d+ +(\S+):(\d+) +\S+ *(?:users:\(\("([^"]+))?`)
	loopback   = regexp.MustCompile(`^127\.|^\[::1\]|%lo$`)
)

// ComparePorts compares the manual's tables of ports with the sockets of a master and a node. Each socket must be listed,
// and among the open ports unless it is on loopback. Each open port whose row names no condition must have a socket.
func ComparePorts(sockets string) error {
	root, err := programs.FindRoot(".")
	if err != nil {
		return err
	}
	page, err := os.ReadFile(filepath.Join(root, "docs/reference/files-and-ports.md"))
	if err != nil {
		return err
	}
	open, local, _ := strings.Cut(string(page), "### Loopback")
	openPorts, always := portsIn(open)
	localPorts, _ := portsIn(local)
	var faults []error
	for _, m := range socketLine.FindAllStringSubmatch(sockets, -1) {
		port, program, isLocal := m[1]+" "+m[3], m[4], loopback.MatchString(m[2])
		always = slices.DeleteFunc(always, func(p string) bool { return p == port })
		number, _ := strconv.Atoi(m[3]) // it has only digits
		listedLocal := slices.Contains(localPorts, port) || number >= firstFreePort
		isNodePort := program == "kube-proxy" && firstNodePort <= number && number < firstFreePort
		switch {
		case program == "sshd", isNodePort, slices.Contains(openPorts, port), isLocal && listedLocal:
		default:
			faults = append(faults, fmt.Errorf("the manual lacks %s", m[0]))
		}
	}
	for _, port := range always {
		faults = append(faults, fmt.Errorf("nothing listens on %s", port))
	}
	return errors.Join(faults...)
}

// portsIn returns a table's ports, such as "tcp 6443", and those of them that every cluster has.
func portsIn(table string) (all, always []string) {
	for _, row := range portRow.FindAllStringSubmatch(table, -1) {
		for _, number := range portNumber.FindAllString(row[1], -1) {
			var ports []string
			if strings.Contains(row[1], "UDP") {
				ports = append(ports, "udp "+number)
			}
			if strings.Contains(row[1], "TCP") || len(ports) == 0 {
				ports = append(ports, "tcp "+number)
			}
			all = append(all, ports...)
			if !strings.Contains(row[2], ", with ") && !strings.Contains(row[2], ", while ") {
				always = append(always, ports...)
			}
		}
	}
	return all, always
}
