package frontdoor

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// ErrUnknown is returned for a file of another program.
var ErrUnknown = errors.New("it has no HAProxy frontend or listen section, and no keepalived vrrp_instance or virtual_server")

// Door is what a file says about the API's control-plane endpoint. Fields that the file does not set are empty.
type Door struct {
	HostPort          // where clients reach the API; an empty Host means every address of the machine
	Servers  []Server // the API servers behind it
	Virtual  []string // addresses that move between machines; if there are any, Host is one of them
	Ignored  []string // lines that hactl's configuration has no field for: "line 12: …"
}

// HostPort is a host and a port, each of which may be missing.
type HostPort struct {
	Host string
	Port int
}

// Server is an API server.
type Server struct {
	Name string
	HostPort
}

// Read reads a file of either program.
func Read(data []byte) (*Door, error) {
	lines := strings.Split(string(data), "\n")
	var (
		d         Door
		frontends []frontend
	)
	switch {
	case anyBeginsWith(lines, "frontend", "listen"):
		frontends = readHAProxy(lines)
	case anyBeginsWith(lines, "vrrp_instance", "virtual_server"):
		frontends, d.Virtual, d.Ignored = readKeepalived(lines)
	default:
		return nil, ErrUnknown
	}
	if len(frontends) > 0 || len(d.Virtual) == 0 { // keepalived may only move the address of another balancer
		api, err := findAPI(frontends)
		if err != nil {
			return nil, err
		}
		d.HostPort, d.Servers, d.Ignored = api.at, api.servers, append(d.Ignored, api.ignored...)
		for _, other := range frontends {
			if !other.equivalent(api) {
				d.Ignored = append(d.Ignored, fmt.Sprintf("line %d: %s, which is not the API's", other.line, other.name))
			}
		}
	}
	if len(d.Virtual) > 0 && !slices.Contains(d.Virtual, d.Host) {
		d.Host = d.Virtual[0]
	}
	return &d, nil
}

// anyBeginsWith reports whether a line begins with one of the words.
func anyBeginsWith(lines []string, words ...string) bool {
	return slices.ContainsFunc(lines, func(line string) bool {
		fields := strings.Fields(strings.TrimPrefix(line, "\ufeff"))
		return len(fields) > 0 && slices.Contains(words, fields[0])
	})
}

// frontend is an address for clients, with the servers behind it. A file may have several.
type frontend struct {
	name    string // such as "frontend kube"
	line    int
	at      HostPort
	servers []Server
	ignored []string // as in Door
}

// equivalent reports whether both lead to the same servers, such as one for IPv4 and one for IPv6.
func (f frontend) equivalent(other frontend) bool {
	return f.at.Port == other.at.Port && slices.Equal(f.servers, other.servers)
}

// apiPort is kube-apiserver's default port, which kubeadm and its guides use.
const apiPort = 6443

// findAPI returns the API's frontend: the only one or, of several, the only one that uses apiPort
// itself or for its servers.
func findAPI(frontends []frontend) (frontend, error) {
	var candidates []frontend
	for _, f := range frontends {
		if f.at.Port == apiPort || slices.ContainsFunc(f.servers, func(s Server) bool { return s.Port == apiPort }) {
			candidates = append(candidates, f)
		}
	}
	if len(candidates) == 0 {
		candidates = frontends
	}
	candidates = slices.CompactFunc(slices.Clone(candidates), frontend.equivalent)
	switch len(candidates) {
	case 0:
		return frontend{}, errors.New("none of its addresses has a server behind it")
	case 1:
		return candidates[0], nil
	}
	var names []string
	for _, f := range candidates {
		names = append(names, fmt.Sprintf("%s (line %d)", f.name, f.line))
	}
	return frontend{}, fmt.Errorf("which of these is the API's: %s? Give hactl a copy of the file with only that one", strings.Join(names, ", "))
}

// parseAddress reads an address in HAProxy's notation: 10.0.0.1:6443, :6443, *:6443, [::]:6443,
// ipv4@10.0.0.1:6443 or cp-1.example.com:6443. For ${VIP}:6443 it returns only the port, and false.
func parseAddress(text string) (p HostPort, ok bool) {
	if _, after, hasFamily := strings.Cut(text, "@"); hasFamily {
		text = after
	}
	host := text
	if i := strings.LastIndexByte(text, ':'); i >= 0 && !strings.HasSuffix(text, "]") {
		n, err := strconv.ParseUint(text[i+1:], 10, 16)
		if err != nil || n == 0 {
			return HostPort{}, false
		}
		host, p.Port = text[:i], int(n)
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	a, err := netip.ParseAddr(host)
	switch {
	case host == "", host == "*", err == nil && a.IsUnspecified():
		return p, true
	case err == nil:
		p.Host = a.String()
	case strings.ContainsAny(host, "/$:"): // the path of a socket, or a variable
		return p, false
	default:
		p.Host = host
	}
	return p, true
}
