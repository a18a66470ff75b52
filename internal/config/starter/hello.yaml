# A page on port 80 of every machine. To remove it, delete its line from cluster.yaml, and apply that with --prune.
apiVersion: apps/v1
kind: DaemonSet # a pod on each node, so that any one may be off
metadata: {name: hello}
spec:
  selector: {matchLabels: {app: hello}}
  template:
    metadata: {labels: {app: hello}}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: hello
          image: docker.io/library/busybox:1.37.0
          command: [sh, -c, 'echo "Hello from $NODE" >/www/index.html && exec httpd -f -p 8080 -h /www']
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: www, mountPath: /www}]
      volumes: [{name: www, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: hello}
spec:
  selector: {app: hello}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: hello}
spec:
  rules:
    - http:
        paths:
          - {path: /, pathType: Exact, backend: {service: {name: hello, port: {number: 80}}}}
