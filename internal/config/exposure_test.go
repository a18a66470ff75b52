package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyPublicAddressesAreExposed(t *testing.T) {
	for address, public := range map[string]bool{
		"10.0.0.1": false, "172.31.0.1": false, "192.168.0.1": false, "100.64.0.1": false, "100.127.255.1": false, "127.0.0.1": false,
		"169.254.0.1": false, "fd00::1": false, "::1": false, "::ffff:100.64.0.1": false, "": false,
		"192.0.2.1": true, "198.51.100.1": true, "203.0.113.1": true, "2001:db8::1": true,
	} {
		c := DefaultV1()
		c.Masters = []Master{{Name: "m1", Address: address}}
		if got := c.Exposure(); (len(got) == 1) != public {
			t.Errorf("%q: %v", address, got)
		}
	}
}

func TestTheExposureIsSaidOnce(t *testing.T) {
	c := DefaultV1()
	says := func(words, not string) {
		t.Helper()
		if got := c.Exposure(); len(got) != 1 || !strings.Contains(fmt.Sprint(got), words) || strings.Contains(fmt.Sprint(got), not) {
			t.Errorf("want %q without %q: %v", words, not, got)
		}
	}
	c.Masters = []Master{{Name: "m1", Address: "10.0.0.1"}}
	c.Workers = []Worker{{Name: "w1", Address: "10.0.0.2", SecondAddress: "2001:db8::2"}}
	says(`workers[0].secondAddress: "2001:db8::2": is public: `, "etcd")
	c.Masters[0].Address = "192.0.2.1"
	says("like 1 more: without a firewall, anyone reaches NodePorts, and the API, etcd", "openVXLAN")
	c.Addons.Network.OpenVXLAN = true
	says("not encrypted. With openVXLAN", "workers")
	c.Addons.Network.Enabled = false // another plugin may encrypt
	says("docs/rented-servers.md", "encrypted")
}
