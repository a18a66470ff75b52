{{/* account: a ServiceAccount in kube-system with the given name, bound to the ClusterRole hactl:NAME. */}}
{{define "account" -}}
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{.}}, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "hactl:{{.}}"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "hactl:{{.}}"}
subjects: [{kind: ServiceAccount, name: {{.}}, namespace: kube-system}]
{{- end}}

{{/* onEveryNode: fields of a pod that a node needs before it has a network. */}}
{{define "onEveryNode" -}}
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
{{- end}}

{{/* nodeEnv: variables of such a pod. They send client-go to the node's own load balancer, at the given port. */}}
{{define "nodeEnv" -}}
            - {name: KUBERNETES_SERVICE_HOST, value: 127.0.0.1}
            - {name: KUBERNETES_SERVICE_PORT, value: "{{.}}"}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
{{- end}}

{{/*
spread: fields of the pods, with the given label k8s-app, of a Deployment that must survive the loss of a node.
With minDomains the second pod waits for a second node. Each revision is spread on its own, so a rollout also
works on one node.
*/}}
{{define "spread" -}}
      priorityClassName: system-cluster-critical
      nodeSelector: {kubernetes.io/os: linux}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          labelSelector: {matchLabels: {k8s-app: {{.}}}}
          matchLabelKeys: [pod-template-hash]
          maxSkew: 1
          minDomains: 2
          nodeTaintsPolicy: Honor
          whenUnsatisfiable: DoNotSchedule
      tolerations:
        - {key: CriticalAddonsOnly, operator: Exists}
        - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 15}
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 15}
{{- end}}

{{/* rollout: fields of such a Deployment. It has no deadline, because it may wait for a second node forever. */}}
{{define "rollout" -}}
  progressDeadlineSeconds: 2147483647
  revisionHistoryLimit: 2
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 50%, maxSurge: 1}}
{{- end}}
