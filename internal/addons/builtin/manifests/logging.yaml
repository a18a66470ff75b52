{{template "home" "hactl-logging"}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: collector, namespace: hactl-logging}
data:
  config.yaml: {{json .Config}}
---
apiVersion: v1
kind: Service
metadata: {name: collector, namespace: hactl-logging}
spec:
  selector: {k8s-app: collector}
  ports:
    - {name: masters, port: 4318, protocol: TCP, targetPort: masters}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: collector
  namespace: hactl-logging
  labels: {k8s-app: collector}
spec:
  selector: {matchLabels: {k8s-app: collector}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 25%}}
  template:
    metadata:
      labels: {k8s-app: collector}
    spec:
      priorityClassName: system-node-critical
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      automountServiceAccountToken: false
      securityContext: {runAsUser: 0} # who owns the containers' logs
      containers:
        - name: collector
          image: docker.io/otel/opentelemetry-collector-contrib:0.146.1
          args: [--config=/etc/otelcol-contrib/config.yaml]
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: GOMEMLIMIT, value: 300MiB}
            {{- with .Elasticsearch.CredentialsSecret}}
            - {name: ELASTICSEARCH_USERNAME, valueFrom: {secretKeyRef: {name: {{json .}}, key: username}}}
            - {name: ELASTICSEARCH_PASSWORD, valueFrom: {secretKeyRef: {name: {{json .}}, key: password}}}
            {{- end}}
          ports:
            - {name: masters, containerPort: 4318, protocol: TCP}
          startupProbe: # it would log each readiness probe as a failed handshake
            tcpSocket: {port: masters}
            periodSeconds: 2
            failureThreshold: 150
          resources:
            requests: {cpu: 20m, memory: 100Mi}
            limits: {memory: 512Mi}
          {{template "confined"}}
          volumeMounts:
            - {name: config, mountPath: /etc/otelcol-contrib, readOnly: true}
            - {name: certificate, mountPath: /etc/certificate, readOnly: true}
            - {name: logs, mountPath: /var/log/pods, readOnly: true}
            - {name: queue, mountPath: /var/lib/otelcol}
            {{- if .Elasticsearch.CASecret}}
            - {name: elasticsearch, mountPath: /etc/elasticsearch, readOnly: true}
            {{- end}}
      volumes:
        - {name: config, configMap: {name: collector}}
        - name: certificate
          secret:
            secretName: certificate
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
        - {name: logs, hostPath: {path: /var/log/pods}}
        - {name: queue, hostPath: {path: /var/lib/private/hactl-logging/collector, type: DirectoryOrCreate}}
        {{- with .Elasticsearch.CASecret}}
        - {name: elasticsearch, secret: {secretName: {{json .}}, items: [{key: ca.crt, path: ca.crt}]}}
        {{- end}}
{{- if not .Elasticsearch.URL}}
---
# The store asks for no password, and has the audit logs.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: store, namespace: hactl-logging}
spec:
  podSelector: {matchLabels: {k8s-app: store}}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {k8s-app: collector}}}]
      ports: [{port: 9428, protocol: TCP}]
---
apiVersion: v1
kind: Service
metadata: {name: store, namespace: hactl-logging}
spec:
  selector: {k8s-app: store}
  ports:
    - {name: http, port: 9428, protocol: TCP, targetPort: http}
---
{{template "claim" .Store}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: store
  namespace: hactl-logging
  labels: {k8s-app: store}
spec:
  replicas: 1
  revisionHistoryLimit: 2
  strategy: {type: Recreate}
  selector: {matchLabels: {k8s-app: store}}
  template:
    metadata:
      labels: {k8s-app: store}
    spec:
      {{template "place" .Store}}
      automountServiceAccountToken: false
      containers:
        - name: store
          image: docker.io/victoriametrics/victoria-logs:v1.52.0
          args:
            - -storageDataPath=/victoria-logs-data
            - -retentionPeriod={{.Store.Hours}}
            - -retention.maxDiskSpaceUsageBytes={{.Store.Bytes}}
            - -envflag.enable
            - -memory.allowedBytes=256MiB
            - -enableTCP6
          env: # unlike an argument, this yields to the command that the agents set on a short disk
            - {name: storage_minFreeDiskSpaceBytes, value: {{if .Store.Class}}100MiB{{else}}2GiB{{end}}}
          ports:
            - {name: http, containerPort: 9428, protocol: TCP}
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 256Mi}
            limits: {memory: 2Gi}
          {{template "confined"}}
          volumeMounts:
            - {name: data, mountPath: /victoria-logs-data}
      volumes:
        - {{template "data" .Store}}
{{- end}}
