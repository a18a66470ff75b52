{{/* It follows config/manifests/metallb-native.yaml of go.universe.tf/metallb, whose programs rely on many of these names. */}}
{{template "hostNamespace" "metallb-system"}}
{{- range $name := .Accounts}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{$name}}, namespace: metallb-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "metallb-system:{{$name}}"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "metallb-system:{{$name}}"}
subjects: [{kind: ServiceAccount, name: {{$name}}, namespace: metallb-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{$name}}, namespace: metallb-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{$name}}}
subjects: [{kind: ServiceAccount, name: {{$name}}, namespace: metallb-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{$name}}, namespace: metallb-system}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get, list]}
  - {apiGroups: [""], resources: [secrets, configmaps], verbs: [get, list, watch]}
  - apiGroups: [metallb.io]
    resources: [bfdprofiles, bgpadvertisements, bgppeers, communities, ipaddresspools, l2advertisements]
    verbs: [get, list, watch]
  - {apiGroups: [metallb.io], resources: [servicebgpstatuses, servicebgpstatuses/status], verbs: ["*"]}
  {{- if eq $name "controller"}}
  - {apiGroups: [""], resources: [secrets], verbs: [create, delete, patch, update]}
  - {apiGroups: [apps], resources: [deployments], resourceNames: [controller], verbs: [get]}
  - {apiGroups: [metallb.io], resources: [ipaddresspools/status], verbs: [update]}
  {{- end}}
{{- end}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "metallb-system:controller"}
rules:
  - {apiGroups: [""], resources: [services, namespaces], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [nodes], verbs: [list]}
  - {apiGroups: [""], resources: [services/status], verbs: [update]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - {apiGroups: [admissionregistration.k8s.io], resources: [validatingwebhookconfigurations], verbs: [list, watch]}
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [metallb-webhook-configuration]
    verbs: [create, delete, get, patch, update]
  - {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], verbs: [list, watch]}
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames:
      - bfdprofiles.metallb.io
      - bgpadvertisements.metallb.io
      - bgppeers.metallb.io
      - communities.metallb.io
      - configurationstates.metallb.io
      - ipaddresspools.metallb.io
      - l2advertisements.metallb.io
    verbs: [create, delete, get, patch, update]
  - {apiGroups: [metallb.io], resources: [configurationstates], verbs: [create, delete, get, list, patch, update, watch]}
  - {apiGroups: [metallb.io], resources: [configurationstates/status], verbs: [get, patch, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "metallb-system:speaker"}
rules:
  - {apiGroups: [""], resources: [services, endpoints, nodes, namespaces], verbs: [get, list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - apiGroups: [metallb.io]
    resources: [servicel2statuses, servicel2statuses/status, configurationstates, configurationstates/status]
    verbs: ["*"]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: metallb-excludel2, namespace: metallb-system}
data:
  excludel2.yaml: |
    announcedInterfacesToExclude: ["^docker.*", "^cbr.*", "^dummy.*", "^virbr.*", "^lxcbr.*", "^veth.*", "^lo$", "^cali.*", "^tunl.*", "^flannel.*", "^kube-ipvs.*", "^cni.*", "^nodelocaldns.*", "^lxc.*"]
---
# memberlist's defaults for a LAN, but for the first three: a lost node is given up after 2 to 4 s, instead of 5 to 25 s.
apiVersion: v1
kind: ConfigMap
metadata: {name: metallb-memberlist-config, namespace: metallb-system}
data:
  config.json: |
    {
      "ProbeInterval": "400ms", "ProbeTimeout": "200ms", "SuspicionMaxTimeoutMult": 2,
      "SuspicionMult": 4, "IndirectChecks": 3, "RetransmitMult": 4, "AwarenessMaxMultiplier": 8,
      "TCPTimeout": "10s", "PushPullInterval": "30s", "DisableTcpPings": false,
      "GossipNodes": 3, "GossipInterval": "200ms", "GossipToTheDeadTime": "30s",
      "GossipVerifyIncoming": true, "GossipVerifyOutgoing": true, "EnableCompression": true,
      "HandoffQueueDepth": 1024, "UDPBufferSize": 1400, "QueueCheckInterval": "30s"
    }
---
apiVersion: v1
kind: Secret
metadata: {name: metallb-webhook-cert, namespace: metallb-system} # the controller fills it
---
apiVersion: v1
kind: Service
metadata: {name: metallb-webhook-service, namespace: metallb-system}
spec:
  selector: {component: controller}
  ports: [{port: 443, protocol: TCP, targetPort: 9443}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: controller, namespace: metallb-system}
spec:
  strategy: {type: Recreate} # it elects no leader
  selector: {matchLabels: {app: metallb, component: controller}}
  template:
    metadata:
      labels: {app: metallb, component: controller}
    spec:
      {{template "controller"}}
      serviceAccountName: controller
      terminationGracePeriodSeconds: 0
      containers:
        - name: controller
          image: quay.io/metallb/controller:v0.16.2
          args: [--port=0, --log-level=info]
          env:
            - {name: METALLB_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: METALLB_ML_SECRET_NAME, value: memberlist}
            - {name: METALLB_DEPLOYMENT, value: controller}
          ports:
            - {name: webhook-server, containerPort: 9443, protocol: TCP}
          readinessProbe:
            httpGet: {path: /readyz, port: 17472}
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /healthz, port: 17472}
            initialDelaySeconds: 60
            timeoutSeconds: 5
          resources:
            requests: {cpu: 10m, memory: 48Mi}
          {{template "confined"}}
          volumeMounts:
            - {name: cert, mountPath: /tmp/k8s-webhook-server/serving-certs, readOnly: true}
      volumes:
        - {name: cert, secret: {secretName: metallb-webhook-cert}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: speaker, namespace: metallb-system}
spec:
  selector: {matchLabels: {app: metallb, component: speaker}}
  template:
    metadata:
      labels: {app: metallb, component: speaker}
    spec:
      {{template "onEveryNode"}}
      serviceAccountName: speaker
      terminationGracePeriodSeconds: 2
      containers:
        - name: speaker
          image: quay.io/metallb/speaker:v0.16.2
          args: [--port=0, --log-level=info, --ignore-exclude-lb] # tainted masters have that label, and may run the ingress
          env:
            {{template "nodeEnv" .Port}}
            - {name: METALLB_NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: METALLB_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: METALLB_ML_BIND_ADDR, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: METALLB_ML_BIND_PORT, value: "{{.Gossip}}"}
            - {name: METALLB_ML_LABELS, value: "app=metallb,component=speaker"}
            - {name: METALLB_ML_SECRET_KEY_PATH, value: /etc/ml_secret_key}
          ports:
            - {name: memberlist-tcp, containerPort: {{.Gossip}}, protocol: TCP}
            - {name: memberlist-udp, containerPort: {{.Gossip}}, protocol: UDP}
          readinessProbe:
            httpGet: {host: 127.0.0.1, path: /readyz, port: {{.Health}}}
            periodSeconds: 5
            timeoutSeconds: 3
          # It does not depend on the API. A speaker that started again without one would announce nothing.
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /healthz, port: {{.Health}}}
            initialDelaySeconds: 60
            timeoutSeconds: 5
            failureThreshold: 5
          resources:
            requests: {cpu: 20m, memory: 48Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {add: [NET_RAW], drop: [ALL]}
          volumeMounts:
            - {name: memberlist, mountPath: /etc/ml_secret_key, readOnly: true}
            - {name: metallb-excludel2, mountPath: /etc/metallb, readOnly: true}
            - {name: memberlist-config, mountPath: /etc/metallb/memberlist, readOnly: true}
      volumes:
        - {name: memberlist, secret: {secretName: memberlist}} # the applier creates it first
        - {name: metallb-excludel2, configMap: {name: metallb-excludel2}}
        - {name: memberlist-config, configMap: {name: metallb-memberlist-config}}
{{- if .Ranges}}
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: default, namespace: metallb-system}
spec:
  addresses: {{json .Ranges}}
  avoidBuggyIPs: {{not .BGP.Peers}} # in the nodes' network, .0 and .255 are usually no hosts' addresses
---
apiVersion: metallb.io/v1beta1
kind: {{if .BGP.Peers}}BGPAdvertisement{{else}}L2Advertisement{{end}}
metadata: {name: default, namespace: metallb-system}
spec: {ipAddressPools: [default]}
{{- end}}
{{- range .BGP.Peers}}
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: {name: {{json .Address}}, namespace: metallb-system}
spec:
  myASN: {{$.BGP.ASN}}
  peerASN: {{.ASN}}
  peerAddress: {{json .Address}}
  holdTime: 9s # how long the router keeps the routes of a lost node; the default is 90s
{{- end}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: metallb-webhook-configuration}
webhooks:
{{- range .Webhooks}}
  - name: {{.Kind}}validationwebhook.metallb.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    clientConfig:
      service: {name: metallb-webhook-service, namespace: metallb-system, path: /validate-metallb-io-{{.Version}}-{{.Kind}}}
    rules: [{apiGroups: [metallb.io], apiVersions: [{{.Version}}], resources: [{{.Resource}}], operations: [CREATE, {{.Also}}]}]
    # hactl has checked its own objects. They need no running controller, and change one at a time.
    objectSelector: {matchExpressions: [{key: {{json $.Label}}, operator: NotIn, values: [loadBalancer]}]}
{{- end}}
