# A second set of pods, which gets no requests until the Service selects its slot.
apiVersion: apps/v1
kind: Deployment
metadata: {name: green, namespace: guestbook}
spec:
  replicas: 3
  selector: {matchLabels: {app: web, slot: green}}
  template:
    metadata: {labels: {app: web, slot: green}}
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
