apiVersion: v1
kind: ServiceAccount
metadata: {name: kube-proxy, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "hactl:kube-proxy"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:node-proxier"}
subjects: [{kind: ServiceAccount, name: kube-proxy, namespace: kube-system}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-proxy
  namespace: kube-system
  labels: {k8s-app: kube-proxy}
spec:
  selector: {matchLabels: {k8s-app: kube-proxy}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 10%}}
  template:
    metadata:
      labels: {k8s-app: kube-proxy}
    spec:
      {{template "onEveryNode"}}
      serviceAccountName: kube-proxy
      containers:
        - name: kube-proxy
          image: {{json .Image}}
          command: [/usr/local/bin/kube-proxy]
          # Flags instead of a file: a patch can add one without repeating the others.
          args:
            - --proxy-mode=nftables
            - --hostname-override=$(NODE_NAME)
            - --cluster-cidr={{.PodRanges}}
          env:
            {{template "nodeEnv" .Port}}
          readinessProbe:
            httpGet: {path: /livez, port: 10256}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 50Mi}
          securityContext: {privileged: true} # it sets conntrack's sysctls
          volumeMounts:
            - {name: lib-modules, mountPath: /lib/modules, readOnly: true}
      volumes:
        - {name: lib-modules, hostPath: {path: /lib/modules}}
