{{/* home: the given namespace, whose pods may mount directories of their nodes, and the Secret that the agents fill. */}}
{{define "home" -}}
apiVersion: v1
kind: Namespace
metadata:
  name: {{.}}
  labels: {pod-security.kubernetes.io/enforce: privileged, pod-security.kubernetes.io/warn: privileged}
---
apiVersion: v1
kind: Secret
metadata: {name: certificate, namespace: {{.}}}
type: Opaque
{{- end}}

{{/* confined: a field of a container. */}}
{{define "confined" -}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
{{- end}}

{{/* claim: the given store's PersistentVolumeClaim, if it has one. */}}
{{define "claim" -}}
{{if .Class -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: {{.Name}}, namespace: {{.Namespace}}}
spec:
  storageClassName: {{json .Class}}
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: "{{.Size}}"}}
{{- end}}
{{- end}}

{{/* place: fields of the store's pod. It runs as root without capabilities, because the kubelet creates directories for root. */}}
{{define "place" -}}
      securityContext: {runAsUser: 0}
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}]
      {{- if .Node}}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [{{json .Node}}]}]}]
      {{- else if .Home}}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, preference: {matchFields: [{key: metadata.name, operator: In, values: [{{json .Home}}]}]}}
      {{- end}}
{{- end}}

{{/* data: the store's volume. Its files can be read by all, but systemd lets only root into /var/lib/private. */}}
{{define "data" -}}
{{if .Class -}}
{name: data, persistentVolumeClaim: {claimName: {{.Name}}}}
{{- else -}}
{name: data, hostPath: {path: /var/lib/private/{{.Namespace}}/{{.Name}}, type: DirectoryOrCreate}}
{{- end}}
{{- end}}
