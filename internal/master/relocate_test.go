package master

import "testing"

func TestABackupsConfigurationHasTheVersionThatRan(t *testing.T) {
	for _, c := range []struct{ format, dropIn, writtenBy, want string }{
		{"v1alpha1", "{}", "v1.37.3", "v1.37.3"},
		{"v1", "{}", "v1.36.3", "v1.36.3"},
		{"v1alpha1", "{}", "", "v1.36.3"},
		{"v1alpha1", "kubernetes: {version: v1.36.3}", "v1.37.3", "v1.36.3"}, // which a restore would refuse
	} {
		got, err := ConfigIn(Archived{
			"etc/hactl/cluster.yaml":          []byte("{apiVersion: hactl/" + c.format + ", kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}]}"),
			"etc/hactl/cluster.yaml.d/a.yaml": []byte(c.dropIn),
		}, c.writtenBy)
		if err != nil {
			t.Fatal(err)
		}
		if got.Kubernetes.Version != c.want {
			t.Errorf("%+v: got %s", c, got.Kubernetes.Version)
		}
	}
}
