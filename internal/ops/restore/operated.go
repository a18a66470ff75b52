package restore

import (
	"errors"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube/stored"
)

// A restore does not take volumes back, so it should not take back what an operator knows about them, such as which
// one is the primary. A custom resource that controls claims gets the backup's spec, but keeps its present status.

const (
	claims = "persistentvolumeclaims"
	pods   = "pods"
	leases = "leases"
)

// object is one of Kubernetes' objects in etcd.
type object struct {
	*metav1.PartialObjectMetadata
	key      stored.Key
	value    []byte
	revision int64
}

// objects are by their keys in etcd.
type objects map[string]object

// decodeObjects leaves out what is encrypted.
func decodeObjects(keys etcdrestore.KeyValues, prefix string) objects {
	all := objects{}
	for key, kv := range keys {
		if meta, err := stored.Metadata(kv.Value); err == nil {
			k, _ := stored.ParseKey(strings.TrimPrefix(key, prefix))
			all[key] = object{meta, k, kv.Value, kv.ModRevision}
		}
	}
	return all
}

// claimsByController returns the claims that each custom resource controls, in order.
func (all objects) claimsByController() map[types.UID][]types.UID {
	by := map[types.UID][]types.UID{}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		o := all[key]
		if c := stored.CustomController(o); c != nil && o.key.Type() == claims {
			by[c.UID] = append(by[c.UID], o.UID)
		}
	}
	return by
}

// follows reports whether o may replace old. The data of an earlier restore can have older objects than this backup.
func (o object) follows(old object) bool {
	return o.PartialObjectMetadata != nil && o.revision >= old.revision && o.APIVersion == old.APIVersion
}

// carryOver returns new values for some restored objects, and the resources that keep their state with them: those that
// still have the backup's claims. It adds and deletes no object.
func carryOver(restored, present objects) (values map[string][]byte, names []string, err error) {
	had, has := restored.claimsByController(), present.claimsByController()
	kept := map[types.UID]bool{}
	for _, key := range slices.Sorted(maps.Keys(restored)) {
		old, now := restored[key], present[key]
		if had[old.UID] != nil && now.follows(old) && now.UID == old.UID && now.DeletionTimestamp == nil && slices.Equal(had[old.UID], has[old.UID]) {
			kept[old.UID], names = true, append(names, old.Kind+" "+old.Namespace+"/"+old.Name)
		}
	}
	belongs := func(o object) bool {
		c := stored.CustomController(o)
		ofKept := c != nil && kept[c.UID] && had[o.UID] == nil
		return kept[o.UID] || ofKept
	}
	values = map[string][]byte{}
	for key, old := range restored {
		switch now := present[key]; {
		case !now.follows(old) || !belongs(old) || !belongs(now):
		case old.key.Group != "" && now.UID == old.UID:
			if values[key], err = withStatusOf(old, now); err != nil {
				return nil, nil, err
			}
		case old.key.Type() == leases:
			values[key] = now.value
		case old.key.Type() == pods && nodeOf(now) == nodeOf(old): // or its kubelet would start the former pod beside it
			values[key] = now.value
		}
	}
	return values, names, nil
}

// withStatusOf returns the custom resource old with the status of now. To its operator, the spec has changed once more.
func withStatusOf(old, now object) ([]byte, error) {
	merged, _, errOld := stored.Decode(old.value)
	present, _, errNow := stored.Decode(now.value)
	if err := errors.Join(errOld, errNow); err != nil {
		return nil, err
	}
	delete(merged.Object, "status")
	if status, ok := present.Object["status"]; ok {
		merged.Object["status"] = status
	}
	if now.Generation != old.Generation {
		merged.SetGeneration(now.Generation + 1)
	}
	return merged.MarshalJSON()
}

func nodeOf(pod object) (name string) {
	if o, _, err := stored.Decode(pod.value); err == nil {
		name, _, _ = unstructured.NestedString(o.Object, "spec", "nodeName")
	}
	return name
}
