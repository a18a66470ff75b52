apiVersion: v1
kind: Pod
metadata: {name: load, namespace: guestbook}
spec:
  nodeSelector: {guestbook: store} # the node that stays on
  restartPolicy: Never
  containers:
    - {name: load, image: "example.com/guestbook:1", args: [load, web]}
