package status

import (
	"strings"
	"testing"
)

func TestTheTableShowsTheVersions(t *testing.T) {
	r := &Report{
		APIServers: []APIServer{{Master: "m1", Version: "v1.36.3"}, {Master: "m2", Version: "v1.35.4"}, {Master: "m3", Version: "v1.36.3"}, {Master: "m4"}},
		Etcd:       Etcd{Members: []Member{{Name: "m1", Version: "3.7.3"}, {Name: "m2", Version: "3.7.3"}}},
	}
	var b strings.Builder
	const want = "\nversions: Kubernetes v1.35.4 (m2), v1.36.3 (m1, m3); etcd 3.7.3; hactl unknown\n"
	if err := Render(&b, r, FormatTable); err != nil || !strings.Contains(b.String(), want) {
		t.Errorf("%s%v", &b, err)
	}
}
