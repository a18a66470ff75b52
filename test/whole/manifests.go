package whole

import (
	"encoding/base64"
	"fmt"

	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/node"
)

// Webhook returns the manifest of an admission webhook that is asked about every new ConfigMap in an
// existing namespace. It answers "podwork refuses it" if the name begins with "refused". Its two
// pods are the Deployment webhook there; the configuration has the namespace's name, and is deleted
// separately.
func Webhook(namespace string) (string, error) {
	cert, key, err := node.Pair("webhook." + namespace + ".svc")
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf(webhook, namespace, images.PodworkName, encode(cert), encode(key)), err
}

const webhook = `apiVersion: v1
kind: Secret
metadata: {name: webhook, namespace: %[1]s}
type: kubernetes.io/tls
data: {tls.crt: %[3]s, tls.key: %[4]s}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: webhook, namespace: %[1]s}
spec:
  replicas: 2
  selector: {matchLabels: {app: webhook}}
  template:
    metadata: {labels: {app: webhook}}
    spec:
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor, labelSelector: {matchLabels: {app: webhook}}}
      containers:
      - name: webhook
        image: %[2]s
        args: [webhook, ":8443", /tls]
        readinessProbe: {tcpSocket: {port: 8443}, periodSeconds: 1}
        volumeMounts: [{name: tls, mountPath: /tls}]
      volumes: [{name: tls, secret: {secretName: webhook}}]
---
apiVersion: v1
kind: Service
metadata: {name: webhook, namespace: %[1]s}
spec:
  selector: {app: webhook}
  ports: [{port: 443, targetPort: 8443}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: %[1]s}
webhooks:
- name: podwork.hactl.test
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}
  matchConditions: [{name: not-the-ca, expression: "request.name != 'kube-root-ca.crt'"}] # the webhook's pods need it
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]
  clientConfig: {caBundle: %[3]s, service: {name: webhook, namespace: %[1]s}}
`
