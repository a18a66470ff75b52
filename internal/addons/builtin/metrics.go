package builtin

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/config"
)

// keepOwnCertificate keeps the API servers from expecting hactl's certificate if a patch gives metrics-server another one.
func keepOwnCertificate(objects []*unstructured.Unstructured) {
	server := objects[indexOf(objects, config.PatchTarget{Kind: "Deployment", Name: "metrics-server"})]
	pod, _ := podOf(server) // patched has checked it
	for _, c := range pod.Containers {
		if slices.ContainsFunc(slices.Concat(c.Command, c.Args), func(arg string) bool {
			return strings.HasPrefix(arg, "--tls-cert-file") || strings.HasPrefix(arg, "--cert-dir=") && arg != "--cert-dir=/tmp"
		}) {
			service := objects[indexOf(objects, config.PatchTarget{Kind: "APIService", Name: "v1beta1.metrics.k8s.io"})]
			unstructured.RemoveNestedField(service.Object, "metadata", "annotations", "hactl.dev/ca-from")
		}
	}
}
