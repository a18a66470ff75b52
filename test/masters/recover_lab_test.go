//go:build lab

package masters

import (
	"testing"
)

// Two of three masters lose their disks. Until they have joined again, the third is etcd's only voter,
// and can be looked after like a single master. In the end they leave, while clients write.
func TestTheSurvivorWorksAlone(t *testing.T) {
	m := controlPlane.Copy(t)
	m.wipe(t, "m1")
	m.wipe(t, "m2")
	m.holds(t, "m3", "m1,m2")
	m.must(t, "m3", "recover", "--yes", "--lost", "m1,m2")
	m.frontDoors(t, "m3")

	m.must(t, "m3", "etcd", "defrag")
	before := m.mainPID(t, "m3", "kube-apiserver")
	m.configureAt(t, nil, "apiServer: {extraArgs: {v: \"1\"}}\n", three...)
	m.must(t, "m3", "bootstrap", "--timeout", "2m")
	if m.mainPID(t, "m3", "kube-apiserver") == before {
		t.Error("the API server was not restarted with its new flag")
	}

	m.must(t, "m1", "join", "--timeout", "5m")
	m.must(t, "m2", "join", "--timeout", "5m")
	m.healthy(t, three...)

	w := m.writer(t, "m3")
	m.shrink(t, w, three[:2], three[2:])
	w.lost(t)
}
