package restore

import (
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/stored"
)

// change is the objects of the backup, and those of the data that it replaces.
type change struct {
	restored, present objects
	prefix            string // of their keys
}

// recreatedPods returns the present values of the StatefulSets' pods that were only recreated since the backup, so that
// they keep running. Any other pod is replaced by the backup's, for which that is held (package podhold).
func (c change) recreatedPods() map[string][]byte {
	values := map[string][]byte{}
	for key, old := range c.restored {
		now := c.present[key]
		if old.key.Type() != pods || !now.follows(old) || now.UID == old.UID {
			continue
		}
		was, is := metav1.GetControllerOfNoCopy(old), metav1.GetControllerOfNoCopy(now)
		sameSet := was != nil && is != nil && was.Kind == "StatefulSet" && was.UID == is.UID
		sameTemplate := old.Labels[appsv1.StatefulSetRevisionLabel] == now.Labels[appsv1.StatefulSetRevisionLabel]
		if p, ok := stored.Pod(now.value); ok && sameSet && sameTemplate && c.fits(p) {
			values[key] = now.value
		}
	}
	return values
}

// fits reports whether the backup has the node and the claims of a present pod. It lacks the claims that were made for
// that very pod, of devices and of ephemeral volumes.
func (c change) fits(p *corev1.Pod) bool {
	_, hasNode := c.restored[c.prefix+"minions/"+p.Spec.NodeName]
	hasEphemeral := slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool { return v.Ephemeral != nil })
	return hasNode && !hasEphemeral && len(p.Spec.ResourceClaims) == 0 && c.sameClaims(p)
}

// sameClaims reports whether the claims of p are the backup's.
func (c change) sameClaims(p *corev1.Pod) bool {
	return !slices.ContainsFunc(stored.Claims(p), func(name string) bool {
		key := c.prefix + claims + "/" + p.Namespace + "/" + name
		old, had := c.restored[key]
		now, has := c.present[key]
		return !had || !has || old.UID != now.UID
	})
}

// leaderRecords returns the present values and the names of the leader records whose leader is a pod of the backup,
// with the same claims. The records beside them stay, too, such as that of the synchronous standbys.
func (c change) leaderRecords() (values map[string][]byte, names []string) {
	values = map[string][]byte{}
	for _, key := range slices.Sorted(maps.Keys(c.restored)) {
		old, now := c.restored[key], c.present[key]
		if _, is := stored.Leader(old.PartialObjectMetadata); !is || !now.follows(old) || !c.hasLeaderOf(now) {
			continue
		}
		values[key], names = now.value, append(names, old.Kind+" "+old.Namespace+"/"+old.Name)
		for other, was := range c.restored {
			word, beside := strings.CutPrefix(other, strings.TrimSuffix(key, "-leader")+"-")
			if is := c.present[other]; beside && !strings.Contains(word, "-") && is.follows(was) && isNote(was) && isNote(is) {
				values[other] = is.value
			}
		}
	}
	return values, names
}

// hasLeaderOf reports whether the backup has the pod that a record names, if it names one, and that pod's present claims.
func (c change) hasLeaderOf(record object) bool {
	leader, _ := stored.Leader(record.PartialObjectMetadata)
	p, found := stored.Pod(c.restored[c.prefix+pods+"/"+record.Namespace+"/"+leader].value)
	sameLeader := found && c.sameClaims(p)
	return leader == "" || sameLeader
}

// isNote reports whether o has nothing but metadata, and is no leader record itself.
func isNote(o object) bool {
	content, _, err := stored.Decode(o.value)
	_, isRecord := stored.Leader(o.PartialObjectMetadata)
	return err == nil && !isRecord && content.Object["data"] == nil && content.Object["binaryData"] == nil && content.Object["subsets"] == nil
}
