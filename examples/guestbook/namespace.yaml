apiVersion: v1
kind: Namespace
metadata: {name: guestbook}
---
# What all pods in the namespace may ask for together.
apiVersion: v1
kind: ResourceQuota
metadata: {name: guestbook, namespace: guestbook}
spec:
  hard: {pods: "20", requests.cpu: 500m, requests.memory: 512Mi}
---
# What a container gets if it does not say. Under a quota, a pod without requests would be refused.
apiVersion: v1
kind: LimitRange
metadata: {name: guestbook, namespace: guestbook}
spec:
  limits:
    - type: Container
      defaultRequest: {cpu: 20m, memory: 16Mi}
      default: {memory: 128Mi}
