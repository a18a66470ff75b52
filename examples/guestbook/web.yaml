apiVersion: v1
kind: Service
metadata: {name: web, namespace: guestbook}
spec:
  selector: {app: web, slot: blue}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: blue, namespace: guestbook}
spec:
  replicas: 3
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0} # an old pod only goes when a new one is ready
  selector: {matchLabels: {app: web, slot: blue, track: stable}}
  template:
    metadata: {labels: {app: web, slot: blue, track: stable}}
    spec:
      topologySpreadConstraints: # one on each node that is up
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector: {matchLabels: {app: web}}
          matchLabelKeys: [pod-template-hash]
      tolerations: # leave a lost node after 10 seconds, instead of 300
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
      containers:
        - name: web
          image: example.com/guestbook:1
          args: [web, store]
          envFrom: [{secretRef: {name: store}}]
          readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
          lifecycle:
            preStop: {sleep: {seconds: 10}} # serve until every node has stopped sending requests here
