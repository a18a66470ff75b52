package nodefailover

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestALastEndpointOnlyYieldsToAnOperatorsStandby(t *testing.T) {
	database := []metav1.OwnerReference{{APIVersion: "db.example.com/v1", Kind: "Cluster", UID: "db", Controller: new(true)}}
	set := []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "db", UID: "set", Controller: new(true)}}
	const yields, stays = "traffic only:unready", "traffic only"
	for name, tc := range map[string]struct {
		level             string
		owners, setOwners []metav1.OwnerReference
		standby           func(*corev1.Pod)
		want              string
	}{
		"an operator's pod":              {"evict", database, nil, nil, yields},
		"an operator's StatefulSet":      {"fence", set, database, nil, yields},
		"a plain StatefulSet":            {"evict", set, nil, nil, stays},
		"the level traffic":              {"traffic", database, nil, nil, stays},
		"the standby is silent, too":     {"evict", database, nil, func(p *corev1.Pod) { p.Spec.NodeName = "n1" }, stays},
		"the standby is not ready":       {"evict", database, nil, func(p *corev1.Pod) { p.Status.Conditions = nil }, stays},
		"the standby is being deleted":   {"evict", database, nil, func(p *corev1.Pod) { p.DeletionTimestamp = new(metav1.Now()) }, stays},
		"it belongs to another database": {"evict", database, nil, func(p *corev1.Pod) { p.OwnerReferences[0].UID = "other" }, stays},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, tc.level)
			primary := podOf("only", "")
			primary.OwnerReferences = tc.owners
			standby := primary.DeepCopy()
			standby.Name, standby.UID, standby.Spec.NodeName = "standby", "standby", "n2"
			if tc.standby != nil {
				tc.standby(standby)
			}
			c.pods, c.others, c.setOwners = []corev1.Pod{primary}, []corev1.Pod{*standby}, tc.setOwners
			c.after(0, silent(2), tc.want)
		})
	}
}
