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
		text := "apiVersion: " + tc.format + "\n" + oneMaster + tc.fields
		if tc.fault != "" {
			refused(t, text, tc.fault)
			continue
		}
		c := parsed(t, text)
		if out := written(t, Marshal, c); c.Failover() != tc.level || strings.Contains(out, "nodeFailover") != (tc.fields != "") {
			t.Errorf("%s with %q has level %v, and is written as\n%s", tc.format, tc.fields, c.Failover(), out)
		}
	}
}
