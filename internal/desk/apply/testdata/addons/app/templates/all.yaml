{{- $old := lookup "v1" "Secret" .Release.Namespace "app" }}
apiVersion: v1
kind: Secret
metadata: {name: app}
data:
  password: {{ dig "data" "password" (randAlphaNum 16 | b64enc) $old }}
  raw: {{ .Values.raw | default "" | quote }}
stringData:
  token: {{ randAlphaNum 16 | quote }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: app}
data: {color: {{ .Values.color }}}
---
apiVersion: app.example.com/v1
kind: Route
metadata: {name: app}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: app}
spec:
  replicas: {{ .Values.replicas }}
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec: {containers: [{name: app, image: app}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: seed, annotations: {helm.sh/hook: post-install}}
data: {color: {{ .Values.color }}}
{{- if not .Values.once }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: app, annotations: {helm.sh/hook: pre-install, helm.sh/hook-delete-policy: hook-succeeded}}
{{- end }}
{{- if .Capabilities.APIVersions.Has "policy/v1beta1" }}
---
apiVersion: policy/v1beta1
kind: PodSecurityPolicy
metadata: {name: app}
{{- end }}
