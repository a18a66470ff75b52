package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestSupervisor(t *testing.T) {
	const cluster = "\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}, {name: m2, address: 10.0.0.2}, {name: m3, address: 10.0.0.3}]\n"
	for _, tc := range []struct {
		format, text, refusal string
		pods                  bool
	}{
		{V1, "", "", false},
		{V1, "supervisor: systemd", "", false},
		{V1, "supervisor: kubelet", "", true},
		{V1, "supervisor: docker", "must be systemd or kubelet", false},
		{V1, "supervisor: kubelet\nmastersAsNodes: none", "set mastersAsNodes", false},
		{V1Alpha1, "supervisor: kubelet", "set mastersAsNodes", false},
		{V1, "supervisor: kubelet\nkubernetes: {schedulerStandby: warm}", "cannot stand by", false},
	} {
		c, err := Parse("f", []byte("apiVersion: "+tc.format+cluster+tc.text))
		if err != nil || tc.refusal != "" {
			if tc.refusal == "" || !strings.Contains(fmt.Sprint(err), tc.refusal) {
				t.Errorf("%q: %v, want %q", tc.text, err, tc.refusal)
			}
			continue
		}
		// Older releases must be able to read what does not use the field.
		out, _ := Marshal(c)
		if c.StaticPods() != tc.pods || c.WarmScheduler() == tc.pods || strings.Contains(string(out), "supervisor") != tc.pods {
			t.Errorf("%q: pods %v, warm %v, written as\n%s", tc.text, c.StaticPods(), c.WarmScheduler(), out)
		}
	}
}
