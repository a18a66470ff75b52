package nodefailover

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/failover"
)

func TestALastEndpointOnlyYieldsToAStandbyOnRequest(t *testing.T) {
	const yields, stays = "traffic only:unready", "traffic only"
	for name, tc := range map[string]struct {
		change func(primary, standby *corev1.Pod)
		want   string
	}{
		"it is annotated":                {func(_, _ *corev1.Pod) {}, yields},
		"it is not":                      {func(p, _ *corev1.Pod) { p.Annotations = nil }, stays},
		"the standby is silent, too":     {func(_, s *corev1.Pod) { s.Spec.NodeName = "n1" }, stays},
		"the standby is not ready":       {func(_, s *corev1.Pod) { s.Status.Conditions = nil }, stays},
		"the standby is being deleted":   {func(_, s *corev1.Pod) { s.DeletionTimestamp = new(metav1.Now()) }, stays},
		"it belongs to another database": {func(_, s *corev1.Pod) { s.OwnerReferences[0].UID = "other" }, stays},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "evict")
			primary, standby := podOf("only", "Cluster"), podOf("standby", "Cluster")
			primary.Annotations, standby.Spec.NodeName = map[string]string{failover.FailOverAnnotation: "true"}, "n2"
			tc.change(&primary, &standby)
			c.pods, c.others = []corev1.Pod{primary}, []corev1.Pod{standby}
			c.after(0, silent(2), tc.want)
		})
	}
}
