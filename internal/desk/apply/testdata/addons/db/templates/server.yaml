apiVersion: apps/v1
kind: Deployment
metadata:
  name: db
  annotations:
    kubernetes: {{ .Capabilities.KubeVersion.Version | quote }}
    shelves: {{ .Capabilities.APIVersions.Has "shop.example.com/v1/Shelf" | quote }}
    tables: {{ .Capabilities.APIVersions.Has "db.example.com/v1" | quote }}
    at: {{ now | date "2006-01-02T15:04:05Z" | quote }}
    pods: {{ .Capabilities.APIVersions.Has "v1/Pod" | quote }}
spec:
  replicas: 0
  selector: {matchLabels: {app: db}}
  template:
    metadata:
      labels: {app: db}
      annotations:
        checksum: {{ include (print .Template.BasePath "/secret.yaml") . | sha256sum | quote }}
    spec:
      containers: [{name: db, image: db}]
---
apiVersion: shop.example.com/v1
kind: Shelf
metadata: {name: db}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: install, annotations: {helm.sh/hook: pre-install}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: uninstall, annotations: {helm.sh/hook: pre-delete}}
