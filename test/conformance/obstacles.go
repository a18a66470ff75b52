package main

import "strings"

// obstacles lists the specs that cannot run here, by a part of their names, with the reason.
var obstacles = []struct {
	name, reason  string
	withPowerCuts bool // only then
}{
	{name: "[sig-node] ImageVolume ", reason: "image volumes need containerd 2.1; Debian 12 has 1.6"},
	{
		name: "if the original version has been compacted away", withPowerCuts: true,
		reason: "it waits for a compaction, which an API server begins after 5 minutes; in this round none lives that long",
	},
}

// obstacle returns why a spec cannot run in this round, or "".
func (r round) obstacle(s spec) string {
	for _, o := range obstacles {
		if strings.Contains(s.Name, o.name) && (r.powerCuts || !o.withPowerCuts) {
			return o.reason
		}
	}
	return ""
}
