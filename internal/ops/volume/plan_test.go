package volume

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/volumes"
)

func TestWhereVolumesGo(t *testing.T) {
	var alive volumes.Node
	alive.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	tainted := alive
	tainted.Spec.Taints = []corev1.Taint{{Effect: corev1.TaintEffectNoSchedule}}
	c := cluster{
		nodes: map[string]volumes.Node{"m1": tainted, "n1": alive, "n2": alive}, optedOut: map[string]bool{"shop/3": true},
		reports: map[string]volumes.Report{"m1": {Volumes: map[string]volumes.State{"4": {Missing: true}}}},
	}
	for i, node := range []string{"w1", "w1", "w2", "w2", "m1"} {
		v := &volumes.Volume{}
		v.Name, v.Annotations = fmt.Sprint(i), map[string]string{volumes.SelectedNode: node}
		v.Spec.Local, v.Spec.ClaimRef = &corev1.LocalVolumeSource{Path: "/old"}, &corev1.ObjectReference{Namespace: "shop", Name: v.Name}
		c.volumes = append(c.volumes, v)
	}
	var o Options
	expect := func(want string, lost ...string) {
		t.Helper()
		got := ""
		o.Lost = lost
		for _, s := range c.plan(o) {
			got += fmt.Sprintf("%s %s %s;", s.name, s.To, s.State)
		}
		if got != want {
			t.Errorf("--lost %s: %s, want %s", lost, got, want)
		}
	}
	expect("4 m1 planned;")
	expect("4 n1 failed;", "m1")
	expect("0 n1 planned;1 n1 planned;2 n2 planned;3 n2 skipped;", "w1", "w2")
	c.volumes[0].Annotations = map[string]string{volumes.SelectedNode: "n2", volumes.MovedFrom: "w1"}
	expect("1 n2 planned;", "w1")

	o = Options{Claim: "shop/0", At: time.Unix(60, 0)}
	c.volumes[0].Annotations[volumes.RestoreRequest] = `{"id": "1", "node": "n2"}`
	expect("0 n2 planned;")
	if s := c.plan(o)[0]; s.asked || !s.request.At.Equal(o.At) || !strings.Contains(s.String(), "/old.replaced-") {
		t.Errorf("an earlier copy: %+v: %s", s.request, s)
	}
}

func TestOnlyOneNamedVolumeGoesBack(t *testing.T) {
	at := time.Unix(60, 0)
	for _, o := range []Options{{At: at}, {Claim: "shop/db"}, {Claim: "shop/db", At: at, All: true}, {Claim: "shop/db", At: at, Lost: []string{"w1"}}} {
		if _, err := Restore(t.Context(), nil, o); err == nil {
			t.Errorf("%+v is accepted", o)
		}
	}
}

func TestAVolumeWithoutItsClaimIsNamed(t *testing.T) {
	released := func(deleter string, policy corev1.PersistentVolumeReclaimPolicy) *volumes.Volume {
		v := &volumes.Volume{}
		v.Annotations = map[string]string{volumes.SelectedNode: "w1", volumes.ProvisionedBy: deleter}
		v.Spec.ClaimRef, v.Spec.PersistentVolumeReclaimPolicy = &corev1.ObjectReference{Namespace: "shop", Name: "db", UID: "1"}, policy
		v.Status.Phase, v.Status.LastPhaseTransitionTime = corev1.VolumeReleased, &metav1.Time{Time: time.Now()}
		return v
	}
	c := cluster{volumes: []*volumes.Volume{released(volumes.Keeper, "Delete"), released(volumes.Provisioner, "Retain"), released(volumes.Provisioner, "Delete")}}
	for flag, o := range map[string]Options{"--all": {All: true}, "--lost w1": {All: true, Lost: []string{"w1"}}} {
		plan := c.plan(o)
		if len(plan) != 2 || count(plan, skipped) != 2 || !strings.HasSuffix(plan[0].String(), "hactl undelete -n shop pvc/db, and then: hactl volume restore "+flag) {
			t.Errorf("%s: %v", flag, plan)
		}
	}
}
