package status

import (
	"slices"
	"strings"
	"testing"
)

func vipOn(holder string, waiting ...string) *VIP {
	return &VIP{Addresses: []string{"10.0.0.10"}, Singleton: Singleton{Name: "vip", Known: Linearizable, Holder: holder, Waiting: append([]string{}, waiting...)}}
}

func TestWhyNobodyHoldsTheVIP(t *testing.T) {
	for want, change := range map[string]func(*Report){
		"while etcd has no quorum": func(r *Report) { r.Etcd.Quorum, r.VIP.Known = No, Stale },
		"m2: 02:00:00:00:00:07 has it": func(r *Report) {
			r.Masters[1].Processes = append(r.Masters[1].Processes, Process{Name: "hactl-vip", Active: "active", Status: "02:00:00:00:00:07 has it"})
		},
	} {
		r := healthy(3)
		r.VIP = vipOn("")
		change(r)
		Judge(r)
		if !slices.ContainsFunc(r.Reasons, func(x Reason) bool { return x.Code == CodeVIPNoHolder && strings.Contains(x.Text, want) }) {
			t.Errorf("no reason says %q: %+v", want, r.Reasons)
		}
		if line := vipLine(r); !strings.Contains(line, "on no master") {
			t.Errorf("%s: the table says %q", want, line)
		}
	}
}
