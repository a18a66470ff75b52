package main

import "strings"

// obstacles lists the specs that cannot run in the lab, by a part of their names, with the reason.
var obstacles = []struct{ name, reason string }{
	{"[sig-node] ImageVolume ", "image volumes need containerd 2.1; Debian 12 has 1.6"},
}

// obstacle returns why a spec cannot run in the lab, or "".
func obstacle(s spec) string {
	for _, o := range obstacles {
		if strings.Contains(s.Name, o.name) {
			return o.reason
		}
	}
	return ""
}
