package config

import (
	"strings"
	"testing"
)

func TestNodeFailover(t *testing.T) {
	for _, tc := range []struct {
		format, fields, fault string
		level                 FailoverLevel
	}{
		{V1Alpha1, "", "", FailoverOff},
		{V1, "", "", FailoverTraffic},
		{V1, "nodeFailover: off", "", FailoverOff},
		{V1Alpha1, "nodeFailover: traffic", "", FailoverTraffic},
		{V1, "nodeFailover: evict", "", FailoverEvict},
		{V1, "nodeFailover: fence\nfenceHook: [/bin/off, -q]", "", FailoverFence},
		{V1, "nodeFailover: false", "must be off, traffic, evict or fence", 0},
		{V1, "nodeFailover: fence\nsupervisor: kubelet", "use evict", 0},
		{V1, "fenceHook: [/bin/off]", "only runs with nodeFailover: fence", 0},
		{V1, "nodeFailover: fence\nfenceHook: [off.sh]", "absolute path", 0},
	} {
		c, err := Parse("cluster.yaml", []byte("apiVersion: "+tc.format+"\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}]\n"+tc.fields))
		if tc.fault != "" || err != nil {
			if err == nil || tc.fault == "" || !strings.Contains(err.Error(), tc.fault) {
				t.Errorf("%q: %v, want %q", tc.fields, err, tc.fault)
			}
			continue
		}
		out, err := Marshal(c)
		if err != nil || c.Failover() != tc.level || strings.Contains(string(out), "nodeFailover") != (tc.fields != "") {
			t.Errorf("%s with %q has level %v, and is written as (%v)\n%s", tc.format, tc.fields, c.Failover(), err, out)
		}
	}
}
