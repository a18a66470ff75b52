package networks

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// configure writes and reads the master's cluster.yaml.
func configure(t *testing.T, l layout.Layout, format, kubernetes string) *config.Cluster {
	t.Helper()
	must.WriteFile(t, l.ConfigFile(), "apiVersion: hactl/"+format+"\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}]\nmastersAsNodes: none\nkubernetes: {"+kubernetes+"}\n")
	return must.Get(config.Load(l))(t)
}

func running(t *testing.T, format, kubernetes string) layout.Layout {
	t.Helper()
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, l.MkdirAll())
	must.WriteFile(t, filepath.Join(l.PKI(), "ca.crt"), "a CA")
	must.Do(t, Record(l, configure(t, l, format, kubernetes)))
	return l
}

func paths(faults []*config.FieldError) string {
	var all []string
	for _, f := range faults {
		all = append(all, strings.TrimPrefix(f.Path, "kubernetes."))
	}
	return strings.Join(all, " ")
}

func TestWhatARunningClusterBears(t *testing.T) {
	const dual = "serviceCIDR: '10.96.0.0/16,fd00:96::/112', clusterCIDR: '10.244.0.0/16,fd00:244::/56'"
	for _, tc := range []struct{ format, was, now, faults, warnings string }{
		{"v1", dual, dual, "", ""},
		{"v1", "", "serviceCIDR: 10.96.0.0/12, clusterCIDR: 10.240.0.0/12", "", ""},
		{"v1", "", "serviceCIDR: 10.64.0.0/10", "serviceCIDR", ""}, // the API's own address would move
		{"v1", "", "serviceCIDR: 10.96.0.0/17, clusterCIDR: 10.245.0.0/16", "serviceCIDR clusterCIDR", ""},
		{"v1", "", dual, "clusterCIDR", ""},
		{"v1alpha1", "", dual, "", ""},
		{"v1alpha1", dual, "", "serviceCIDR clusterCIDR", ""},
		{"v1alpha1", "", "clusterDomain: example.org", "clusterDomain", ""},
		{"v1alpha1", "", "clusterCIDR: 10.245.0.0/16", "", "clusterCIDR"},
	} {
		l := running(t, tc.format, tc.was)
		was := must.Get(Load(l))(t)
		want := configure(t, l, tc.format, tc.now)
		faults, warnings := Check(l, want)
		if paths(faults) != tc.faults || paths(warnings) != tc.warnings {
			t.Errorf("%+v: faults %v, warnings %v", tc, faults, warnings)
		}
		if tc.faults != "" {
			want = was
		}
		if got, err := Load(l); err != nil || got.Kubernetes != want.Kubernetes {
			t.Errorf("%+v: Load returns %+v, %v", tc, got, err)
		}
	}
}

func TestTheRecordOfAnotherClusterDoesNotCount(t *testing.T) {
	l := running(t, "v1", "")
	c := configure(t, l, "v1", "clusterDomain: example.org")
	must.WriteFile(t, filepath.Join(l.PKI(), "ca.crt"), "the CA from a backup")
	if faults, _ := Check(l, c); len(faults) > 0 {
		t.Error(faults)
	}
}
