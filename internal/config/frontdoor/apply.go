package frontdoor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// Compare tells the files that only move addresses what the others know: which address is the API's, and which
// further ones move.
func Compare(doors []*Door) {
	var bound string
	var virtual []string
	for _, d := range doors {
		if !d.anyVirtual && isAddress(d.Host) && !slices.ContainsFunc(d.Servers, func(s Server) bool { return s.Host == d.Host }) {
			bound = cmp.Or(bound, d.Host)
		}
		for _, a := range d.Virtual {
			if !slices.Contains(virtual, a) {
				virtual = append(virtual, a)
			}
		}
	}
	for _, d := range doors {
		if d.anyVirtual {
			d.Host, d.Virtual, d.bound = virtual[0], virtual, bound
		}
	}
}

func isAddress(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// ApplyTo changes c according to d. The servers become c's masters; c keeps its other masters if they
// have an address. It returns what it had to assume. A file with addresses that move should come last, since the
// others may tell which of these is the API's.
func (d *Door) ApplyTo(c *config.Cluster) (doubts []string) {
	if len(d.Servers) > 0 {
		known := c.Masters
		c.Masters = nil
		for _, s := range d.Servers {
			address := s.Host
			if !isAddress(address) {
				address = "" // it is a name, but a master needs an IP address
			}
			c.AddMaster(cmp.Or(s.Name, masterAt(known, address)), address)
		}
		for _, m := range known {
			if m.Address != "" && masterAt(c.Masters, m.Address) == "" {
				c.AddMaster(m.Name, m.Address)
			}
		}
	}
	if d.Port != 0 {
		c.FrontDoor.Port = d.Port
	}
	if port := d.serverPort(); port != 0 && port != c.FrontDoor.Port {
		c.APIServer.Port = port
	}
	return slices.Concat(d.Doubts, d.setHost(c))
}

// serverPort returns the port of the API servers; 0: it is unknown, or they have different ones.
func (d *Door) serverPort() (port int) {
	for i, s := range d.Servers {
		if i > 0 && s.Port != port {
			return 0
		}
		port = s.Port
	}
	return port
}

// setHost sets the address that clients use. The previous address, and all other addresses that move
// between machines, become names in the API servers' certificates.
func (d *Door) setHost(c *config.Cluster) (doubts []string) {
	f, moves := &c.FrontDoor, len(d.Virtual) > 0
	if keepsOwn := f.Host != "" && !moves; keepsOwn || d.Host == "" || masterAt(c.Masters, d.Host) != "" {
		return nil
	}
	before, api := f.Host, d.bound
	if ofNoMaster := isAddress(before) && masterAt(c.Masters, before) == ""; ofNoMaster || slices.Contains(d.Virtual, before) {
		api = before
	}
	switch {
	case slices.Contains(d.Virtual, api):
		f.Host = api
	case api != "" && d.anyVirtual:
		return []string{fmt.Sprintf("it does not move the API's address %s, so %s is left out", api, strings.Join(d.Virtual, ", "))}
	default:
		f.Host = d.Host
		if d.anyVirtual && slices.ContainsFunc(d.Virtual[1:], func(a string) bool { return isIPv6(a) == isIPv6(d.Host) }) {
			doubts = []string{fmt.Sprintf("it moves %s, and does not say which is the API's; correct frontDoor.host if that is not the first",
				strings.Join(d.Virtual, ", "))}
		}
	}
	f.Virtual = f.Virtual || moves
	f.SANs = slices.DeleteFunc(f.SANs, func(name string) bool { return name == f.Host })
	for _, name := range append([]string{before}, d.Virtual...) {
		if name != "" && name != f.Host && !slices.Contains(f.SANs, name) {
			f.SANs = append(f.SANs, name)
		}
	}
	return doubts
}

// masterAt returns the name of the master with the address; empty: there is none.
func masterAt(masters []config.Master, address string) string {
	for _, m := range masters {
		if m.Address == address {
			return m.Name
		}
	}
	return ""
}
