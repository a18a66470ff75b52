package worker

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// lostProtections lists what the settings turn off of the protections in hactl's ConfigMap kubelet-config.
func lostProtections(settings object) (lost []string) {
	for _, p := range []struct {
		field  string
		ours   any
		effect string
	}{
		{"authentication.anonymous.enabled", false, "the kubelet takes requests without credentials"},
		{"authentication.webhook.enabled", true, "the kubelet refuses tokens, such as those of the add-ons metrics and monitoring"},
		{"authentication.x509.clientCAFile", "/etc/kubernetes/pki/ca.crt", "kubectl logs and exec fail, unless that file has the cluster's CA"},
		{"authorization.mode", "Webhook", "whoever the kubelet knows may run commands in every pod of this node"},
		{"rotateCertificates", true, "the node is locked out when its certificate expires"},
		{"serverTLSBootstrap", true, "kubectl logs and exec fail if the API servers verify the kubelets' certificates, as they do by default"},
	} {
		if value, _, _ := unstructured.NestedFieldNoCopy(settings, strings.Split(p.field, ".")...); value != nil && value != p.ours {
			lost = append(lost, fmt.Sprintf("with %s: %v, %s", p.field, value, p.effect))
		}
	}
	return lost
}
