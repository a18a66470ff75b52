{{template "home" "hactl-monitoring"}}
---
# Neither Prometheus nor Grafana asks for a password. People come through kubectl port-forward.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: monitoring, namespace: hactl-monitoring}
spec:
  podSelector: {matchExpressions: [{key: k8s-app, operator: In, values: [prometheus, grafana]}]}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {k8s-app: grafana}}}]
      ports: [{port: 9090, protocol: TCP}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: prometheus, namespace: hactl-monitoring}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "hactl:prometheus"}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
  - {apiGroups: [""], resources: [nodes/metrics], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "hactl:prometheus"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "hactl:prometheus"}
subjects: [{kind: ServiceAccount, name: prometheus, namespace: hactl-monitoring}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: prometheus, namespace: hactl-monitoring}
data:
  prometheus.yml: {{json .Config}}
  hactl-alerts.yml: {{json .Alerts}}
---
apiVersion: v1
kind: Service
metadata: {name: prometheus, namespace: hactl-monitoring}
spec:
  selector: {k8s-app: prometheus}
  ports:
    - {name: http, port: 9090, protocol: TCP, targetPort: http}
---
{{template "claim" .Store}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: prometheus
  namespace: hactl-monitoring
  labels: {k8s-app: prometheus}
spec:
  replicas: 1
  revisionHistoryLimit: 2
  strategy: {type: Recreate}
  selector: {matchLabels: {k8s-app: prometheus}}
  template:
    metadata:
      labels: {k8s-app: prometheus}
    spec:
      {{template "place" .Store}}
      serviceAccountName: prometheus
      containers:
        - name: prometheus
          image: quay.io/prometheus/prometheus:v3.13.2
          args:
            - --config.file=/etc/prometheus/prometheus.yml
            - --storage.tsdb.path=/prometheus
            - --storage.tsdb.retention.time={{.Store.Hours}}
            - --storage.tsdb.retention.size={{.Store.Bytes}}B
          ports:
            - {name: http, containerPort: 9090, protocol: TCP}
          readinessProbe:
            httpGet: {path: /-/ready, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 512Mi}
          {{template "confined"}}
          volumeMounts:
            - {name: config, mountPath: /etc/prometheus, readOnly: true}
            - {name: certificate, mountPath: /etc/certificate, readOnly: true}
            - {name: data, mountPath: /prometheus}
      volumes:
        - {name: config, configMap: {name: prometheus}}
        - name: certificate
          secret:
            secretName: certificate
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
        - {{template "data" .Store}}
{{- if .Grafana}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: grafana, namespace: hactl-monitoring}
data:
  datasource.yaml: |
    apiVersion: 1
    datasources:
      - {name: Prometheus, uid: prometheus, type: prometheus, access: proxy, url: "http://prometheus:9090", isDefault: true}
  provider.yaml: |
    apiVersion: 1
    providers:
      - {name: hactl, type: file, options: {path: /etc/grafana/dashboards}}
  hactl-board.json: {{json .Board}}
---
apiVersion: v1
kind: Service
metadata: {name: grafana, namespace: hactl-monitoring}
spec:
  selector: {k8s-app: grafana}
  ports:
    - {name: http, port: 3000, protocol: TCP, targetPort: http}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: grafana
  namespace: hactl-monitoring
  labels: {k8s-app: grafana}
spec:
  replicas: 1
  revisionHistoryLimit: 2
  selector: {matchLabels: {k8s-app: grafana}}
  template:
    metadata:
      labels: {k8s-app: grafana}
    spec:
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}]
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 472, fsGroup: 472}
      containers:
        - name: grafana
          image: docker.io/grafana/grafana:13.1.3
          env: # no accounts: whoever reaches it may look
            - {name: GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION, value: "true"}
            - {name: GF_AUTH_BASIC_ENABLED, value: "false"}
            - {name: GF_AUTH_DISABLE_LOGIN_FORM, value: "true"}
            - {name: GF_AUTH_ANONYMOUS_ENABLED, value: "true"}
            - {name: GF_AUTH_ANONYMOUS_ORG_ROLE, value: Viewer}
            - {name: GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH, value: /etc/grafana/dashboards/hactl-board.json}
            - {name: GF_ANALYTICS_REPORTING_ENABLED, value: "false"}
            - {name: GF_ANALYTICS_CHECK_FOR_UPDATES, value: "false"}
            - {name: GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES, value: "false"}
            - {name: GF_PLUGINS_PREINSTALL_DISABLED, value: "true"}
          ports:
            - {name: http, containerPort: 3000, protocol: TCP}
          readinessProbe:
            httpGet: {path: /api/health, port: http}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 256Mi}
          {{template "confined"}}
          volumeMounts:
            - {name: datasources, mountPath: /etc/grafana/provisioning/datasources, readOnly: true}
            - {name: providers, mountPath: /etc/grafana/provisioning/dashboards, readOnly: true}
            - {name: dashboards, mountPath: /etc/grafana/dashboards, readOnly: true}
            - {name: data, mountPath: /var/lib/grafana}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: datasources, configMap: {name: grafana, items: [{key: datasource.yaml, path: hactl.yaml}]}}
        - {name: providers, configMap: {name: grafana, items: [{key: provider.yaml, path: hactl.yaml}]}}
        - {name: dashboards, configMap: {name: grafana, items: [{key: hactl-board.json, path: hactl-board.json}]}}
        - {name: data, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
{{- end}}
