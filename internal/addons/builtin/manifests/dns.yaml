{{template "account" "coredns"}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "hactl:coredns"}
rules:
  - {apiGroups: [""], resources: [namespaces, pods, services], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: coredns, namespace: kube-system}
data:
  Corefile: {{json .Corefile}}
---
apiVersion: v1
kind: Service
metadata:
  name: kube-dns
  namespace: kube-system
  labels: {k8s-app: kube-dns, kubernetes.io/cluster-service: "true", kubernetes.io/name: CoreDNS}
spec:
  clusterIP: {{json .Address}}
  {{- if .OnNodes}}
  trafficDistribution: PreferSameNode # a node without a ready CoreDNS asks the others
  {{- end}}
  selector: {k8s-app: kube-dns}
  ports:
    - {name: dns, port: 53, protocol: UDP, targetPort: 53}
    - {name: dns-tcp, port: 53, protocol: TCP, targetPort: 53}
    - {name: metrics, port: 9153, protocol: TCP, targetPort: 9153}
---
# Its name resolves to the pods' addresses of every family, which the check at the end of a join needs.
apiVersion: v1
kind: Service
metadata:
  name: kube-dns-pods
  namespace: kube-system
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  selector: {k8s-app: kube-dns}
  ports:
    - {name: dns, port: 53, protocol: UDP, targetPort: 53}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: coredns, namespace: kube-system}
spec:
  selector:
    matchLabels: {k8s-app: kube-dns}
    {{- if .OnNodes}}
    # A budget with maxUnavailable allows no eviction at all if it selects a DaemonSet's pod.
    matchExpressions: [{key: hactl.dev/dns, operator: DoesNotExist}]
    {{- end}}
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: coredns
  namespace: kube-system
  labels: {k8s-app: kube-dns}
spec:
  replicas: {{.Replicas}}
  {{template "rollout"}}
  selector: {matchLabels: {k8s-app: kube-dns}}
  template:
    metadata:
      labels: {k8s-app: kube-dns}
    spec:
      {{template "spread" "kube-dns"}}
      {{- if .Cloud}}
        - {key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists, effect: NoSchedule} # the cloud controller may need DNS
      {{- end}}
      serviceAccountName: coredns
      dnsPolicy: Default # the node's name servers
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
        sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "53"}]
      containers:
        - name: coredns
          image: registry.k8s.io/coredns/coredns:v1.14.7
          args: [-conf, /etc/coredns/Corefile]
          ports:
            - {name: dns, containerPort: 53, protocol: UDP}
            - {name: dns-tcp, containerPort: 53, protocol: TCP}
            - {name: metrics, containerPort: 9153, protocol: TCP}
          readinessProbe:
            httpGet: {path: /ready, port: 8181}
            periodSeconds: 2
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /health, port: 8080}
            initialDelaySeconds: 60
            timeoutSeconds: 5
            failureThreshold: 5
          resources:
            requests: {cpu: 50m, memory: 70Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            # The image's binary has this file capability, and cannot be executed without it.
            capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}
          volumeMounts:
            - {name: config, mountPath: /etc/coredns, readOnly: true}
      volumes:
        - {name: config, configMap: {name: coredns}}
{{- if .OnNodes}}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: hactl-node-dns}
value: 1000000000
preemptionPolicy: Never
description: A full node asks the other nodes' CoreDNS, instead of evicting a pod for its own.
---
# The rest of its pod is the Deployment's, after the patches: see completeNodeDNS. It must be the last object.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: coredns-node
  namespace: kube-system
  labels: {k8s-app: kube-dns}
spec:
  selector: {matchLabels: {hactl.dev/dns: node}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 10%}}
  template:
    metadata:
      labels: {hactl.dev/dns: node}
    spec:
      priorityClassName: hactl-node-dns
      tolerations: [{operator: Exists}]
{{- end}}
