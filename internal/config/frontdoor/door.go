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
	Doubts   []string // what the file leaves open, and what was assumed

	anyVirtual bool   // nothing in the file says that Host is the API's among Virtual
	bound      string // the address at which another file's balancer serves the API; see Compare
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

// Read reads a file of either program, and follows the API's frontend in it.
func Read(data []byte) (*Door, error) {
	d, frontends, err := parse(data)
	if err != nil {
		return nil, err
	}
	api, err := findAPI(frontends)
	onlyMoves := len(d.Virtual) > 0 && errors.Is(err, errNoAPI) // keepalived may only move the address of another balancer
	if err != nil && !onlyMoves {
		return nil, err
	}
	d.HostPort, d.Servers, d.Ignored = api.at, api.servers, append(d.Ignored, api.ignored...)
	if err == nil && api.at.Port != apiPort && !api.leadsTo(apiPort) {
		d.Doubts = append(d.Doubts, fmt.Sprintf("line %d: %s does not use port %d; check that its servers are the masters", api.line, api.name, apiPort))
	}
	for _, other := range frontends {
		if !other.equivalent(api) {
			d.Ignored = append(d.Ignored, fmt.Sprintf("line %d: %s, which is not the API's", other.line, other.name))
		}
	}
	d.keepOneFamily()
	if a, _ := netip.ParseAddr(d.Host); d.Host == "localhost" || a.IsLoopback() {
		d.Ignored, d.Host = append(d.Ignored, fmt.Sprintf("line %d: the address %s, which no other machine reaches", api.line, d.Host)), ""
	}
	if len(d.Virtual) > 0 && !slices.Contains(d.Virtual, d.Host) {
		d.Host, d.anyVirtual = d.Virtual[0], true
	}
	return d, nil
}

// ReadAll returns the addresses that move, and the servers of all frontends. It is for a caller that knows
// the masters, and so need not guess.
func ReadAll(data []byte) (*Door, error) {
	d, frontends, err := parse(data)
	for _, f := range frontends {
		d.Servers = append(d.Servers, f.servers...)
	}
	return d, err
}

func parse(data []byte) (d *Door, frontends []frontend, err error) {
	d, lines := &Door{}, strings.Split(strings.TrimPrefix(string(data), "\ufeff"), "\n")
	switch {
	case anyBeginsWith(lines, "frontend", "listen"):
		frontends = readHAProxy(lines)
	case anyBeginsWith(lines, "vrrp_instance", "virtual_server"):
		frontends, d.Virtual, d.Ignored = readKeepalived(lines)
	default:
		return nil, nil, ErrUnknown
	}
	return d, frontends, nil
}

// keepOneFamily leaves out the second address of masters that are listed by IPv4 and by IPv6.
func (d *Door) keepOneFamily() {
	var first, second []Server
	for _, s := range d.Servers {
		if isIPv6(s.Host) == isIPv6(d.Servers[0].Host) {
			first = append(first, s)
		} else {
			second = append(second, s)
		}
	}
	switch {
	case len(second) > 1 && len(second) == len(first):
		d.Servers = first
		for _, s := range second {
			d.Ignored = append(d.Ignored, fmt.Sprintf("the server %s, which is taken for a master's address in the other family", s.Host))
		}
	case len(second) > 0:
		d.Doubts = append(d.Doubts, "the servers have both IPv4 and IPv6 addresses; remove a master that is listed twice")
	}
}

func isIPv6(host string) bool { return strings.Contains(host, ":") }

// anyBeginsWith reports whether a line begins with one of the words.
func anyBeginsWith(lines []string, words ...string) bool {
	return slices.ContainsFunc(lines, func(line string) bool {
		fields := strings.Fields(line)
		return len(fields) > 0 && slices.Contains(words, fields[0])
	})
}

// frontend is an address for clients, with the servers behind it. A file may have several, and so does
// an address that chooses among backends.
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

// errNoAPI is returned by findAPI if no frontend can be the API's.
var errNoAPI = errors.New("none of its addresses has a server behind it that could be an API server")

func (f frontend) leadsTo(port int) bool {
	return slices.ContainsFunc(f.servers, func(s Server) bool { return s.Port == port })
}

// web reports whether f is for plain HTTP or leads to node ports, as the way to an ingress controller does.
func (f frontend) web() bool {
	isNodePort := func(s Server) bool { return s.Port >= 30000 && s.Port <= 32767 }
	return f.at.Port == 80 || f.leadsTo(80) || slices.ContainsFunc(f.servers, isNodePort)
}

// findAPI returns the API's frontend: the only one that uses apiPort, itself or for its servers. If none does,
// it is the only one that leads to no web servers.
func findAPI(frontends []frontend) (frontend, error) {
	where := func(is func(frontend) bool) (found []frontend) {
		for _, f := range frontends {
			if is(f) && !slices.ContainsFunc(found, f.equivalent) {
				found = append(found, f)
			}
		}
		return found
	}
	candidates := where(func(f frontend) bool {
		sibling := func(other frontend) bool { return other.line == f.line && other.leadsTo(apiPort) }
		onlyListens := f.at.Port == apiPort && !slices.ContainsFunc(frontends, sibling)
		return f.leadsTo(apiPort) || onlyListens
	})
	if len(candidates) == 0 {
		web := where(frontend.web)
		candidates = where(func(f frontend) bool {
			return !f.web() && !slices.ContainsFunc(web, func(w frontend) bool { return f.at.Port == 443 && w.servers[0].Host == f.servers[0].Host })
		})
	}
	switch len(candidates) {
	case 0:
		return frontend{}, errNoAPI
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
