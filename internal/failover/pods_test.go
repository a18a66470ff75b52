package failover

import (
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/test/must"
)

func parse[T any](t *testing.T, text string) (object *T) {
	t.Helper()
	must.Do(t, yaml.UnmarshalStrict([]byte(text), &object))
	return object
}

func podOf(t *testing.T, controller, spec string) *corev1.Pod {
	version, kind, controlled := strings.Cut(controller, " ")
	return parse[corev1.Pod](t, fmt.Sprintf("{metadata: {ownerReferences: [{apiVersion: %q, kind: %q, controller: %v}]}, spec: {nodeName: n1, %s}}", version, kind, controlled, spec))
}

func mount(source string, readOnly bool) string {
	return fmt.Sprintf("volumes: [{name: v, %s}], containers: [{volumeMounts: [{name: v, readOnly: %v}]}]", source, readOnly)
}

func claim(name string) string { return mount("persistentVolumeClaim: {claimName: "+name+"}", false) }

var volumes = map[string]*corev1.PersistentVolume{
	"once":      {},
	"many":      {Spec: corev1.PersistentVolumeSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany}}},
	"directory": {Spec: corev1.PersistentVolumeSpec{PersistentVolumeSource: corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{}}}},
	"local":     volumeAt(corev1.LabelHostname, "host1"),
	"lvm":       volumeAt("example.com/node", "n1"),
	"zonal":     volumeAt(corev1.LabelTopologyZone, "a"),
}

func volumeAt(key, value string) *corev1.PersistentVolume {
	terms := []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{{Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{value}}}}}
	return &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: terms}}}}
}

func TestKindsOfPods(t *testing.T) {
	const stays = "tolerations: [{key: node.kubernetes.io/unreachable, effect: NoExecute, tolerationSeconds: %d}]"
	for _, tc := range []struct {
		controller, spec string
		kind             Kind
		obstacle         Obstacle // on a node that has fenced itself without a reset
	}{
		{replicaSet, mount("emptyDir: {}", false), Replaceable, ""},
		{job, "", Resident, WouldFailJob},
		{job, claim("once"), Resident, WouldFailJob},
		{replicaSet, claim("many"), Exclusive, MayStillWrite},
		{replicaSet, claim("once"), Exclusive, MayStillWrite},
		{replicaSet, claim("zonal"), Exclusive, MayStillWrite},
		{replicaSet, claim("unknown"), Exclusive, MayStillWrite},
		{replicaSet, claim("local"), Exclusive, DataOnNode},
		{replicaSet, claim("lvm"), Exclusive, DataOnNode},
		{replicaSet, claim("directory"), Exclusive, DataOnNode},
		{replicaSet, mount("persistentVolumeClaim: {claimName: many}", true), Replaceable, ""},
		{replicaSet, mount("persistentVolumeClaim: {claimName: once}", true), Exclusive, MayStillWrite},
		{replicaSet, "volumes: [{name: v, persistentVolumeClaim: {claimName: many}}], containers: [{volumeDevices: [{name: v}]}]", Exclusive, MayStillWrite},
		{replicaSet, mount("nfs: {}", false), Exclusive, MayStillWrite},
		{replicaSet, mount("nfs: {}", true), Replaceable, ""},
		{replicaSet, mount("csi: {}", false), Exclusive, MayStillWrite},
		{replicaSet, mount("csi: {readOnly: true}", false), Replaceable, ""},
		{replicaSet, mount("iscsi: {}", true), Exclusive, MayStillWrite},
		{statefulSet, "", Exclusive, ""},
		{"example.com/v1 ReplicaSet", "", Exclusive, ""},
		{"apps/v1 DaemonSet", claim("many"), Resident, Unmanaged},
		{"", "", Resident, Unmanaged},
		{"", claim("once"), Exclusive, Unmanaged},
		{statefulSet, mount("hostPath: {}", false), Exclusive, DataOnNode},
		{replicaSet, mount("hostPath: {}", false), Replaceable, DataOnNode},
		{replicaSet, mount("hostPath: {path: /srv/site}", true), Replaceable, DataOnNode},
		{replicaSet, mount("hostPath: {path: /etc/localtime}", true), Replaceable, ""},
		{replicaSet, mount("hostPath: {path: /etc/ssl/certs/ca-certificates.crt}", true), Replaceable, ""},
		{replicaSet, mount("hostPath: {path: /etc/shop}", true), Replaceable, DataOnNode},
		{replicaSet, mount("hostPath: {path: /usr/share/nginx/html}", true), Replaceable, DataOnNode},
		{replicaSet, mount("hostPath: {path: /run/media/films}", true), Replaceable, DataOnNode},
		{replicaSet, fmt.Sprintf(stays, 30), Replaceable, ""},
		{replicaSet, fmt.Sprintf(stays, 5), Replaceable, ""},
		{replicaSet, fmt.Sprintf(stays, 300), Replaceable, Tolerating},
		{statefulSet, fmt.Sprintf(stays, 3600), Exclusive, Tolerating},
		{statefulSet, claim("once") + ", tolerations: [{operator: Exists}]", Exclusive, Tolerating},
	} {
		p := Classify(podOf(t, tc.controller, tc.spec), volumes)
		got := Absence{Fenced: true, DefaultToleration: 30}.Obstacle(p)
		if p.Kind != tc.kind || got != tc.obstacle || p.NeedsReset() != (got == MayStillWrite) {
			t.Errorf("%+v: kind %d, obstacle %q, needs a reset: %v", tc, p.Kind, got, p.NeedsReset())
		}
	}
	orphan := podOf(t, "", "")
	orphan.Labels = map[string]string{appsv1.StatefulSetPodNameLabel: "db-0"}
	if Classify(orphan, nil).Kind != Exclusive {
		t.Error("a StatefulSet's orphan may run twice")
	}
	foreign := podOf(t, "example.com/v1 StatefulSet", mount("hostPath: {}", false))
	foreign.Labels = orphan.Labels
	if !Classify(foreign, nil).BlocksOutOfService() {
		t.Error("the pod of another project's StatefulSet may lose its directory")
	}
}
