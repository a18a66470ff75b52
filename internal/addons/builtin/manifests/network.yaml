{{define "flannelImage"}}ghcr.io/flannel-io/flannel:v0.28.11{{end -}}
{{template "account" "flannel"}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "hactl:flannel"}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [nodes/status], verbs: [patch]}
---
# Every node has a token of this account, and the API server writes that node's name into it. A change of the status
# can also change the metadata, and NodeRestriction only checks kubelets.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: hactl-flannel}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [nodes/status], operations: [UPDATE]}]
  matchConditions:
    - {name: flannel, expression: "request.userInfo.username == 'system:serviceaccount:kube-system:flannel'"}
  validations:
    - expression: "request.userInfo.?extra[?'authentication.kubernetes.io/node-name'].orValue([]) == [object.metadata.name]"
      reason: Forbidden
      message: flannel may only change the node that its pod runs on
    - expression: >-
        object.metadata.?labels == oldObject.metadata.?labels && object.metadata.?finalizers == oldObject.metadata.?finalizers &&
        object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
      reason: Forbidden
      message: flannel may only change a node's annotations and status
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: hactl-flannel}
spec: {policyName: hactl-flannel, validationActions: [Deny]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: flannel, namespace: kube-system}
data:
  net-conf.json: {{json .Conf}}
  # What flannel's CNI plugin would pass to the bridge plugin for each pod, written once. The node is not
  # Ready before this file exists, so no pod starts before flannel has its routes and rules.
  install-cni.sh: |
    set -eu
    . "${SUBNET_FILE:-/run/flannel/subnet.env}"
    ranges= routes=
    family() {
      ranges="${ranges:+$ranges, }[{\"subnet\": \"$1\"}]"
      routes="${routes:+$routes, }{\"dst\": \"$2\"}"
    }
    # flannel names the subnet by its gateway, the first address; host-local wants the one before it.
    if [ -n "${FLANNEL_SUBNET:-}" ]; then
      gateway=${FLANNEL_SUBNET%/*}
      family "${gateway%.*}.$((${gateway##*.} - 1))/${FLANNEL_SUBNET#*/}" "$FLANNEL_NETWORK"
    fi
    if [ -n "${FLANNEL_IPV6_SUBNET:-}" ]; then
      family "${FLANNEL_IPV6_SUBNET%1/*}0/${FLANNEL_IPV6_SUBNET#*/}" "$FLANNEL_IPV6_NETWORK"
    fi
    cd "${CNI_DIR:-/etc/cni/net.d}"
    cat >.hactl.tmp <<END
    {
      "cniVersion": "1.0.0",
      "name": "hactl",
      "plugins": [
        {
          "type": "bridge", "bridge": "cni0", "mtu": $FLANNEL_MTU,
          "isDefaultGateway": true, "forceAddress": true, "hairpinMode": true,
          "ipam": {"type": "host-local", "dataDir": "/run/cni/networks", "ranges": [$ranges], "routes": [$routes]}
        },
        {"type": "portmap", "capabilities": {"portMappings": true}}
      ]
    }
    END
    mv .hactl.tmp 10-hactl.conflist
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: flannel
  namespace: kube-system
  labels: {k8s-app: flannel}
spec:
  selector: {matchLabels: {k8s-app: flannel}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 10%}}
  template:
    metadata:
      labels: {k8s-app: flannel}
    spec:
      {{template "onEveryNode"}}
      serviceAccountName: flannel
      containers:
        - name: flannel
          image: {{template "flannelImage"}}
          command: [/opt/bin/flanneld]
          args:
            - --ip-masq
            - --kube-subnet-mgr
            - --iface=$(NODE_IP)
            {{- if .IPv6First}}
            - --public-ipv6=$(NODE_IP) # with dual stack, --iface alone does not find an IPv6 address
            {{- end}}
          env:
            {{template "nodeEnv" .Port}}
            - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
          # flannel has started once it has written subnet.env, and the CNI configuration is made from it.
          # The probe waits for the file, because each failure is a warning among the cluster's events.
          startupProbe:
            exec:
              command:
                - /bin/sh
                - -c
                - for i in 1 2 3 4 5 6 7 8; do [ -e /run/flannel/subnet.env ] || sleep 1; done; . /etc/kube-flannel/install-cni.sh
            periodSeconds: 1
            timeoutSeconds: 15
            failureThreshold: 75 # flannel itself waits ten minutes for the list of nodes
          resources:
            requests: {cpu: 50m, memory: 50Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {add: [NET_ADMIN, NET_RAW]}
          volumeMounts:
            - {name: config, mountPath: /etc/kube-flannel, readOnly: true}
            - {name: run, mountPath: /run/flannel}
            - {name: cni, mountPath: /etc/cni/net.d}
            - {name: xtables-lock, mountPath: /run/xtables.lock}
      volumes:
        - {name: config, configMap: {name: flannel}}
        - {name: run, emptyDir: {}} # not the host's, which may have the subnet of an earlier Node
        - {name: cni, hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}}
        - {name: xtables-lock, hostPath: {path: /run/xtables.lock, type: FileOrCreate}}
---
{{template "account" "kube-network-policies"}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "hactl:kube-network-policies"}
rules:
  - {apiGroups: [""], resources: [namespaces, pods], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [list, watch]}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-network-policies
  namespace: kube-system
  labels: {k8s-app: kube-network-policies}
spec:
  selector: {matchLabels: {k8s-app: kube-network-policies}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  template:
    metadata:
      labels: {k8s-app: kube-network-policies}
    spec:
      {{template "onEveryNode"}}
      serviceAccountName: kube-network-policies
      containers:
        - name: kube-network-policies
          image: registry.k8s.io/networking/kube-network-policies:v1.1.1
          command: [/bin/netpol]
          args:
            - --hostname-override=$(NODE_NAME)
            - --nfqueue-id=98
            - --fail-open=false
            - --metrics-bind-address=127.0.0.1:9080
          env:
            {{template "nodeEnv" .Port}}
          resources:
            requests: {cpu: 50m, memory: 50Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [NET_ADMIN]}
          volumeMounts:
            - {name: nri, mountPath: /var/run/nri} # a runtime with NRI tells a pod's address before the pod starts
        # kube-network-policies only logs that the kernel refuses its rules, and has no health check. Its image has no
        # shell, so this container looks for it: the pod is ready if the rules are loaded, and their queue has a reader.
        - name: enforcement
          image: {{template "flannelImage"}}
          command: [/bin/sh, -c, "trap exit TERM; while :; do sleep 86400 & wait; done"]
          startupProbe:
            exec: &enforced
              command:
                - /bin/sh
                - -c
                - |
                  for i in 1 2 3 4 5 6 7 8; do
                    nft list tables inet | grep -q ' kube-network-policies$' && grep -q . /proc/net/netfilter/nfnetlink_queue && exit
                    sleep 1
                  done
                  echo 'NetworkPolicies are not enforced on this node: it needs the kernel modules nft_queue and nfnetlink_queue'
                  exit 1
            periodSeconds: 10
            timeoutSeconds: 20
            failureThreshold: 8640 # another restart would cure nothing
          # Seldom, since each probe starts runc, which costs a slow machine seconds. A readiness probe this seldom would
          # hold up a new node: a kubelet that has just started waits for up to a period before its first probe. If this one
          # fails, the container restarts, and is not ready until the startup probe passes.
          livenessProbe: {exec: *enforced, periodSeconds: 60, timeoutSeconds: 20, failureThreshold: 2}
          resources:
            requests: {memory: 4Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [NET_ADMIN]}
      volumes:
        - {name: nri, hostPath: {path: /var/run/nri, type: DirectoryOrCreate}}
