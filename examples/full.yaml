# A larger set-up: five masters behind a name of their own, OpenID Connect,
# flags of the components, another singleton, snapshots in two places.
apiVersion: hactl/v1alpha1
kind: Cluster
name: prod-eu
token: {file: /etc/hactl/token}
masters:
  - {name: m1, address: 10.245.1.11}
  - {name: m2, address: 10.245.1.12}
  - {name: m3, address: 10.245.1.13}
  - {name: m4, address: 10.245.1.14}
  - {name: m5, address: 10.245.1.15}
frontDoor:
  host: k8s.example.com
  port: 6443
  sans: [k8s.internal.example.com, 192.0.2.10]
kubernetes:
  version: v1.37.3
  binDir: /opt/hactl/kube
  serviceCIDR: 10.96.0.0/16
  clusterCIDR: 10.244.0.0/16
apiServer:
  oidc:
    issuerURL: https://login.example.com
    clientID: kubernetes
    groupsClaim: groups
  extraArgs:
    max-requests-inflight: 800
    event-ttl: 2h
singletons:
  - {name: kube-scheduler, ttl: 3s}
  - name: kube-controller-manager
    ttl: 3s
    extraArgs: {node-monitor-grace-period: 20s}
  - name: nightly-report
    ttl: 10s
    command: [/usr/local/bin/report, --serve, "127.0.0.1:8085"]
    healthURL: http://127.0.0.1:8085/healthz
etcd:
  quota: 6Gi
  backup:
    every: 30m
    keep: 96
    to: ["dir:///var/backups/hactl", "s3://backups/hactl/prod-eu"]
