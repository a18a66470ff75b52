package builtin

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
)

// checksumAnnotation is on pod templates. It changes with the files that the pods mount, so that
// a faulty file stops a rollout instead of breaking every pod at its next start.
const checksumAnnotation = "hactl.dev/config-checksum"

// podOf returns the pod that a workload runs, and an empty one for other objects.
func podOf(o *unstructured.Unstructured) (pod corev1.PodSpec, err error) {
	spec, found, err := unstructured.NestedMap(o.Object, "spec", "template", "spec")
	if err != nil || !found {
		return pod, err
	}
	err = runtime.DefaultUnstructuredConverter.FromUnstructured(spec, &pod)
	return pod, err
}

// addChecksums annotates the workloads that mount other objects of the list.
func addChecksums(objects []*unstructured.Unstructured) error {
	for _, o := range objects {
		pod, err := podOf(o)
		if err != nil {
			return err
		}
		var files []any
		for _, source := range objects {
			if source.GetNamespace() == o.GetNamespace() && mounts(pod, source) {
				files = append(files, source.Object["data"], source.Object["binaryData"], source.Object["stringData"])
			}
		}
		if files == nil {
			continue
		}
		text, err := json.Marshal(files)
		if err != nil {
			return err
		}
		sum := sha256.Sum256(text)
		if err := unstructured.SetNestedField(o.Object, hex.EncodeToString(sum[:8]), "spec", "template", "metadata", "annotations", checksumAnnotation); err != nil {
			return err
		}
	}
	return nil
}

func mounts(pod corev1.PodSpec, o *unstructured.Unstructured) bool {
	return slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool {
		asConfigMap := o.GetKind() == "ConfigMap" && v.ConfigMap != nil && v.ConfigMap.Name == o.GetName()
		asSecret := o.GetKind() == "Secret" && v.Secret != nil && v.Secret.SecretName == o.GetName()
		return asConfigMap || asSecret
	})
}
