package joining

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

const firstFormat = "apiVersion: hactl/v1alpha1\nkind: Cluster\nname: prod\n"

func published(t *testing.T, text string) *Settings {
	s := SettingsOf(must.Get(config.Parse("cluster.yaml", []byte(firstFormat+text)))(t))
	return must.Get(ReadSettings(map[string]string{KeySettings: string(must.Get(json.Marshal(s))(t))}))(t)
}

func TestEachSettingForNodesArrives(t *testing.T) {
	const masters = "masters: [{name: m1, address: 10.0.0.11}]\n"
	for setting, arrives := range map[string]bool{
		"":                                         false,
		"addons: {storage: {path: /srv}}":          false,
		"kubelet: {maxPods: 50}":                   true,
		"sysctls: {vm.swappiness: 0}":              true,
		"images: {mirror: registry.example.com}":   true,
		"proxy: {url: 'http://proxy:3128'}":        true,
		"kubernetes: {shutdownGracePeriod: 30s}":   true,
		"workers: [{name: w1, address: 10.0.0.2}]": true,
	} {
		if s := published(t, masters+setting); (s != nil) != arrives {
			t.Errorf("%s: %+v", setting, s)
		}
	}
}

func TestAMasterHasItsLabelsTaintsAndSettings(t *testing.T) {
	s := published(t, "mastersAsNodes: tainted\nkubelet: {maxPods: 9}\n"+
		"masters: [{name: m1, address: 10.0.0.11, labels: {zone: a}, taints: [db:NoSchedule], sysctls: {vm.swappiness: 0}}]")
	m, _ := s.Machine("m1")
	if len(m.Labels) != 3 || m.Labels["zone"] != "a" || !slices.Equal(m.Taints, []string{ControlPlane + ":NoSchedule", "db:NoSchedule"}) {
		t.Errorf("%+v", m)
	}
	if got := s.TuningOf("m1"); got.Kubelet["maxPods"] != 9.0 || got.Sysctls["vm.swappiness"] != "0" {
		t.Errorf("%+v", got)
	}
}
