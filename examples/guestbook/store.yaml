apiVersion: v1
kind: Service
metadata: {name: store, namespace: guestbook}
spec:
  selector: {app: store}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: store, namespace: guestbook}
spec:
  strategy: {type: Recreate} # never two writers of the file
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      nodeSelector: {guestbook: store} # the node that has the file
      containers:
        - name: store
          image: example.com/guestbook:1
          args: [store, /data/entries]
          envFrom: [{secretRef: {name: store}}]
          readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
          securityContext: {runAsUser: 0, capabilities: {drop: [ALL]}} # the kubelet creates the directory for root
          volumeMounts: [{name: data, mountPath: /data}]
      volumes:
        - {name: data, hostPath: {path: /var/lib/guestbook, type: DirectoryOrCreate}}
