# Like a database, the pod writes its first passwords into its volume, and does not start with others.
{{- $old := lookup "v1" "Secret" .Release.Namespace "db" }}
apiVersion: v1
kind: Secret
metadata: {name: db}
data:
  admin: {{ dig "data" "admin" (randAlphaNum 16 | b64enc) $old }}
  password: {{ .Values.password | default (randAlphaNum 16) | b64enc }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db, color: {{ .Values.color }}}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: db
          image: docker.io/library/busybox:latest
          envFrom: [{secretRef: {name: db}}]
          command: [sh, -ec, 'test -e /data/first || echo $admin $password $(date) >/data/first; grep -q "$admin $password" /data/first; exec httpd -f -p 8080']
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: seed, annotations: {helm.sh/hook: post-install}}
spec:
  template:
    spec: {restartPolicy: Never, containers: [{name: seed, image: docker.io/library/busybox:latest, command: [echo, seeded]}]}
