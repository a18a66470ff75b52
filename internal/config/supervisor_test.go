package config

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

const threeMasters = "kind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}, {name: m2, address: 10.0.0.2}, {name: m3, address: 10.0.0.3}]\n"

func TestSupervisor(t *testing.T) {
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
		text := "apiVersion: " + tc.format + "\n" + threeMasters + tc.text
		if tc.refusal != "" {
			refused(t, text, tc.refusal)
			continue
		}
		c := parsed(t, text)
		// Older releases must be able to read what does not use the field.
		out := written(t, Marshal, c)
		if c.StaticPods() != tc.pods || c.WarmScheduler() == tc.pods || strings.Contains(out, "supervisor") != tc.pods {
			t.Errorf("%q: pods %v, warm %v, written as\n%s", tc.text, c.StaticPods(), c.WarmScheduler(), out)
		}
	}
}

func TestWarmScheduler(t *testing.T) {
	for text, want := range map[string]bool{
		V1 + "\n" + threeMasters: true, V1 + "\n" + oneMaster: false, V1Alpha1 + "\n" + threeMasters: false,
		V1 + "\n" + threeMasters + "kubernetes: {schedulerStandby: cold}":       false,
		V1Alpha1 + "\n" + threeMasters + "kubernetes: {schedulerStandby: warm}": true,
	} {
		m := must.Get(Migrate(layout.Layout{}, onDisk(t, "apiVersion: "+text)...))(t)
		for _, data := range []string{"apiVersion: " + text, string(m.Text)} {
			c := parsed(t, data)
			if out := written(t, Marshal, c); c.WarmScheduler() != want || strings.Contains(out, "schedulerStandby") != strings.Contains(data, "schedulerStandby") {
				t.Errorf("%s\nwant warm: %v; it becomes\n%s", data, want, out)
			}
		}
	}
	refused(t, newFormat+"kubernetes: {schedulerStandby: hot}", "auto, warm or cold")
}
