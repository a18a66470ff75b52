{{/* It follows docs/content/reference/dynamic-configuration/kubernetes-*.yml of github.com/traefik/traefik. */}}
{{template "hostNamespace" "traefik"}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik, namespace: traefik}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "hactl:traefik"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "hactl:traefik"}
subjects: [{kind: ServiceAccount, name: traefik, namespace: traefik}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "hactl:traefik"}
rules:
  - {apiGroups: [""], resources: [services, secrets, nodes, configmaps], verbs: [get, list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [ingresses, ingressclasses], verbs: [get, list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [ingresses/status], verbs: [update]}
  - apiGroups: [traefik.io]
    resources: [ingressroutes, ingressroutetcps, ingressrouteudps, middlewares, middlewaretcps, serverstransports, serverstransporttcps, tlsoptions, tlsstores, traefikservices]
    verbs: [get, list, watch]
  {{- if .Gateway}}
  - {apiGroups: [""], resources: [namespaces], verbs: [list, watch]}
  - apiGroups: [gateway.networking.k8s.io]
    resources: [backendtlspolicies, gatewayclasses, gateways, grpcroutes, httproutes, referencegrants, tcproutes, tlsroutes]
    verbs: [get, list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [backendtlspolicies/status, gatewayclasses/status, gateways/status, grpcroutes/status, httproutes/status, referencegrants/status, tcproutes/status, tlsroutes/status]
    verbs: [update]
  {{- end}}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: traefik
  annotations: {ingressclass.kubernetes.io/is-default-class: "true"}
spec: {controller: traefik.io/ingress-controller}
{{- if .Gateway}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: traefik}
spec: {controllerName: traefik.io/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: traefik, namespace: traefik}
spec:
  gatewayClassName: traefik
  listeners:
    - {name: web, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
{{- end}}
---
# A request that gets no connection is tried again, because Kubernetes counts on the pods of a lost node for a while.
apiVersion: v1
kind: ConfigMap
metadata: {name: traefik, namespace: traefik}
data:
  dynamic.yaml: |
    http:
      middlewares:
        retry: {retry: {attempts: 3}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{.Service}}
  namespace: traefik
  {{- if ne .Service "traefik"}}
  labels: {service.kubernetes.io/service-proxy-name: none} # a service proxy that ignores ipMode would take the nodes' addresses over
  {{- end}}
spec:
  type: LoadBalancer
  {{- if eq .Service "traefik"}}
  externalTrafficPolicy: Local # keeps the clients' addresses, and sends nothing to the pod on a lost node
  {{- else}}
  loadBalancerClass: hactl.dev/nodes # no cloud orders a balancer for it; the agents give it the nodes' addresses
  allocateLoadBalancerNodePorts: false
  {{- end}}
  ipFamilyPolicy: PreferDualStack
  selector: {k8s-app: traefik}
  ports:
    - {name: web, port: 80, protocol: TCP, targetPort: web}
    - {name: websecure, port: 443, protocol: TCP, targetPort: websecure}
{{- if not .OnNodes}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: traefik, namespace: traefik}
spec:
  selector: {matchLabels: {k8s-app: traefik}}
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
{{- end}}
---
apiVersion: apps/v1
kind: {{if .OnNodes}}DaemonSet{{else}}Deployment{{end}}
metadata: {name: traefik, namespace: traefik}
spec:
  {{- if not .OnNodes}}
  replicas: 2
  {{template "rollout"}}
  {{- end}}
  selector: {matchLabels: {k8s-app: traefik}}
  template:
    metadata:
      labels: {k8s-app: traefik}
    spec:
      {{- if .OnNodes}}
      priorityClassName: system-cluster-critical
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}]
      {{- else}}
      {{template "spread" "traefik"}}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, preference: {matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}]}}
      {{- end}}
      serviceAccountName: traefik
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
        # It listens on 80 and 443 itself, because a Gateway's listeners must name the ports of its entry points.
        sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "0"}]
      containers:
        - name: traefik
          image: docker.io/library/traefik:v3.7.13
          args: # with a flag first, the image's entry point runs traefik
            - --entryPoints.web.address=:80
            - --entryPoints.web.http.middlewares=retry@file
            - --entryPoints.web.transport.lifeCycle.requestAcceptGraceTimeout=10s
            - --entryPoints.websecure.address=:443
            - --entryPoints.websecure.http.middlewares=retry@file
            - --entryPoints.websecure.transport.lifeCycle.requestAcceptGraceTimeout=10s
            - --entryPoints.websecure.http.tls
            - --serversTransport.forwardingTimeouts.dialTimeout=1s
            - --global.checkNewVersion=false
            - --ping
            - --providers.file.directory=/etc/traefik/dynamic
            - --providers.file.watch=false
            - --providers.kubernetescrd
            - --providers.kubernetesingress
            {{- if .Publish}}
            - --providers.kubernetesingress.ingressEndpoint.publishedService=traefik/{{.Service}}
            {{- end}}
            {{- if .Gateway}}
            - --providers.kubernetesgateway
            - --providers.kubernetesgateway.statusAddress.service.namespace=traefik
            - --providers.kubernetesgateway.statusAddress.service.name={{.Service}}
            {{- end}}
            {{- with .ProxyFrom}}
            - --entryPoints.web.proxyProtocol.trustedIPs={{.}}
            - --entryPoints.websecure.proxyProtocol.trustedIPs={{.}}
            {{- end}}
          ports:
            - {name: web, containerPort: 80, protocol: TCP{{if .OnNodes}}, hostPort: 80{{end}}}
            - {name: websecure, containerPort: 443, protocol: TCP{{if .OnNodes}}, hostPort: 443{{end}}}
          readinessProbe:
            httpGet: {path: /ping, port: 8080}
            periodSeconds: 2
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /ping, port: 8080}
            initialDelaySeconds: 60
            timeoutSeconds: 5
            failureThreshold: 5
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          {{template "confined"}}
          volumeMounts:
            - {name: dynamic, mountPath: /etc/traefik/dynamic, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: dynamic, configMap: {name: traefik}}
        - {name: tmp, emptyDir: {}}
