# One pod of version 2. The Service selects it too, because it has the same app and slot.
apiVersion: apps/v1
kind: Deployment
metadata: {name: canary, namespace: guestbook}
spec:
  replicas: 1
  selector: {matchLabels: {app: web, slot: blue, track: canary}}
  template:
    metadata: {labels: {app: web, slot: blue, track: canary}}
    spec:
      tolerations:
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
      containers:
        - name: web
          image: example.com/guestbook:2
          args: [web, store]
          envFrom: [{secretRef: {name: store}}]
          readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
          lifecycle:
            preStop: {sleep: {seconds: 10}}
