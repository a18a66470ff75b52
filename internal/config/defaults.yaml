# The configuration of a hactl cluster: the same file on every master, at
# /etc/hactl/cluster.yaml. It lists all fields. A field that you leave out has
# the value shown here, except name and masters, which have no default.
# Lines that begin with #- are examples of what is off by default.

# hactl/v1alpha1 is only a control plane. Write hactl/v1 for a whole cluster: then
# mastersAsNodes, addons, nodeFailover and a few other fields have other defaults,
# which docs/compatibility.md lists. hactl config init writes such a file.
apiVersion: hactl/v1alpha1
kind: Cluster

# A DNS label. It is part of certificates, of etcd's cluster token and of the
# gossip label, so that clusters never mix.
name: prod

token:
  file: /etc/hactl/token          # the token for joining: hactl token create > FILE; chmod 600 FILE

# How hactl apply logs in; what is left out is up to ~/.ssh/config. A master or a
# worker may have its own ssh, and in it a host: a name for ssh in place of its address.
#- ssh:
#-   user: admin                  # root, or a user who may use sudo
#-   port: 22
#-   key: ~/.ssh/id_ed25519
#-   jump: bastion.example.com
#-   sudoPassword: shared         # perRole: workers never get the masters' password for sudo

# The machines of the control plane: 1, 3 or 5 (an even number tolerates no more
# failures than one master fewer). name: a host name; address: an IP address.
masters:
  - name: m1
    address: 10.245.1.11
  - name: m2
    address: 10.245.1.12
  - name: m3
    address: 10.245.1.13
  #- - name: m4
  #-   address: 10.245.1.14
  #-   spare: true                # in addition to the 1, 3 or 5: replaces one that is lost
# Instead of listing all masters, name some, and let hactl bootstrap find the others:
#- discovery:
#-   seeds: [10.245.1.11, m2.example.com]
#-   expect: 3

# Machines that only run pods. They can also join without being listed.
#- workers:
#-   - name: w1
#-     address: 10.245.1.21
#-     secondAddress: ""          # with dual stack, its address of the other family; masters that are nodes need one, too
#-     labels: {disktype: ssd}
#-     taints: ["dedicated=db:NoSchedule"]

# For all nodes. A machine's entry can have its own, and a master's also labels and taints.
#- kubelet: {maxPods: 200}      # fields of KubeletConfiguration
#- sysctls: {vm.max_map_count: "262144"}

# none, tainted or schedulable. With hactl/v1, the default is tainted if workers are
# listed, else schedulable.
#- mastersAsNodes: tainted

# external: a cloud controller, which is one of your add-ons, gives the nodes their addresses and zones.
#- cloudProvider: external

# What the masters do when a node falls silent: off, traffic (its pods leave their Services),
# evict (Deployments' pods are replaced, too) or fence (and StatefulSets', once they have stopped).
# With hactl/v1, the default is traffic.
#- nodeFailover: fence
#- fenceHook: [/usr/local/bin/power-off] # for nodes without a watchdog device

# systemd, or kubelet: kube-apiserver, kube-scheduler and kube-controller-manager are
# static pods. Masters must then be nodes.
#- supervisor: systemd

# strict or legacy. The default is strict, except in a cluster that was adopted, or
# created by a release without these fields.
#- security:
#-   configMaps: strict           # only cluster administrators write the ConfigMaps that machines follow
#-   singletons: strict           # your singletons and hooks are kept from the cluster's keys

# The built-in add-ons. With hactl/v1, the first four are on by default.
#- addons:
#-   network:                     # flannel and kube-network-policies
#-     enabled: true
#-     openVXLAN: false           # true: nodes take VXLAN from anyone, instead of only from each other
#-   kube-proxy: {enabled: true}
#-   dns:                         # CoreDNS
#-     enabled: true
#-     replicas: 2
#-     everyNode: true            # each node runs one, too; default: unless nodeFailover is off
#-     forward: [10.245.1.1]      # name servers for outside names, or [none]; default: the node's
#-     plugins: log               # lines for the Corefile's server block
#-     servers: ""                # further server blocks
#-   metrics:                     # metrics-server
#-     enabled: true
#-     patches:                   # every add-on has them: a strategic merge patch or a JSON patch
#-       - target: {kind: Deployment, name: metrics-server}
#-         patch: |
#-           spec: {replicas: 1}
#-   storage:                     # local-path-provisioner: volumes on the nodes' disks, as the default class
#-     enabled: true
#-     path: /opt/local-path-provisioner
#-     keepDeleted: 7d            # for hactl undelete; default: a volume is deleted with its claim
#-     backup:                    # restic copies the volumes
#-       to: s3://volumes/prod    # or dir:///directory, on a share that all nodes mount
#-       every: 15m
#-       daily: 7
#-       maxPause: 3s
#-       s3:                      # as etcd.backup.s3, but with keys of its own
#-         endpoint: https://s3.example.com:9000
#-         region: eu-central-1
#-         caFile: s3-ca.crt
#-         proxy: http://proxy.example.com:3128
#-         addressing: path
#-         credentialsFile: ./volumes-credentials
#-   loadBalancer:                # MetalLB: addresses for Services of the type LoadBalancer
#-     enabled: true              # the default if there are addresses
#-     addresses: [10.245.1.50-10.245.1.60]
#-     bgp:                       # instead of ARP and neighbour discovery
#-       asn: 64512
#-       peers: [{address: 10.245.1.1, asn: 64513}]
#-   ingress:                     # Traefik; without loadBalancer, on the nodes' ports 80 and 443
#-     enabled: true
#-     withoutGatewayAPI: false
#-     cloudBalancer: false       # instead of loadBalancer: a cloud controller orders a balancer for it
#-     proxyProtocolFrom: [10.245.1.0/24] # balancers that name their clients by the PROXY protocol
#-   logging:                     # into VictoriaLogs, with a storage as below; or into your server:
#-     enabled: true
#-     elasticsearch:             # or OpenSearch
#-       url: https://logs.example.com:9200
#-       index: hactl-logs
#-       credentialsSecret: login # in the namespace hactl-logging; has username and password
#-       caSecret: login          # has ca.crt
#-   monitoring:                  # Prometheus and Grafana
#-     enabled: true
#-     storage: {class: ssd, node: w1, size: 10Gi, retention: 168h}
#-     alertmanagers: ["alerts.example.com:9093"]
#-     withoutGrafana: false

#- images:
#-   mirror: registry.example.com # [http://]HOST[:PORT][/PREFIX]: nodes pull every image from there
#-   mirrors: # instead of mirror: tried in this order, and then the registry itself; "*" is every other registry
#-     docker.io: [harbor.example.com/hub, mirror.gcr.io]
#-   noFallback: false # true: never try a registry that has mirrors
#-   caFile: ca.crt # hactl apply copies these files to the machines
#-   credentialsFile: auth.json # logins, as in Docker's config.json

# For images and downloads. The cluster's own addresses never use it.
#- proxy:
#-   url: http://proxy.example.com:3128
#-   noProxy: [example.com, 10.0.0.0/8]
#-   credentialsFile: proxy-login # one line, USER:PASSWORD
#-   apiServer: false # true: for OIDC issuers and webhooks, too; not with a login

# Where clients reach the API: the load balancers.
frontDoor:
  host: ""                        # a name or address in front of all masters; empty: each master's own balancer
  port: 6443                      # every balancer listens here
  sans: []                        # further names and addresses for the API servers' certificate
  #- virtual: false               # true: host is an address that keepalived, say, moves among the masters; all listen there
  #- allAddresses: false          # true: each balancer listens on all addresses of its master, as kubeadm's API server does
  #- vip: 10.245.1.10             # a free address that hactl moves among the masters; for dual stack two, with a comma
  #- vipInterface: eth0           # by default the one in its subnet
  #- vipHooks:                    # for clouds and routed networks, in place of ARP and neighbour discovery
  #-   take: [/usr/local/bin/take-vip]
  #-   release: [/usr/local/bin/release-vip]
  #-   timeout: 10s
  #-   repeat: true               # run take again every 30 s, which repairs a route; it must be safe to repeat

kubernetes:
  version: v1.36.3                # for hactl/v1, delete this line: the default is then the packages' version
  binDir: /opt/hactl/kube         # kube-apiserver, kube-scheduler, kube-controller-manager, kubectl
  serviceCIDR: 10.96.0.0/16
  clusterCIDR: 10.244.0.0/16      # pods; with dual stack, both have two ranges: 10.244.0.0/16,fd00:10:244::/56
  #- clusterDomain: cluster.local
  #- schedulerStandby: auto       # warm: every master keeps a scheduler's caches full; cold saves that memory
  #- shutdownGracePeriod: 30s     # a shutdown ends a node's pods for good; default: they restart in place

# hactl apply copies a file with a relative path to the masters. An absolute path is one on the masters.
apiServer:
  port: 6444                      # behind the balancers
  authorizationModes: [Node, RBAC] # in this order; also ABAC, Webhook
  #- abacPolicyFile: ./abac.jsonl # with ABAC in authorizationModes
  #- tokenAuthFile: tokens.csv    # static tokens
  #- oidc:
  #-   issuerURL: https://login.example.com
  #-   clientID: kubernetes
  #-   caFile: oidc-ca.crt        # default: the system's CAs
  #-   usernameClaim: sub
  #-   usernamePrefix: "oidc:"               # "-": none
  #-   groupsClaim: groups                   # default: no groups
  #-   groupsPrefix: "oidc:"
  #- authenticationFile: authentication.yaml # Kubernetes' AuthenticationConfiguration, instead of oidc
  #- authorizationFile: authorization.yaml   # its AuthorizationConfiguration, instead of authorizationModes
  egress:                         # the way to webhooks and aggregated APIs
    mode: auto                    # tunnel: through nodes; direct; auto: tunnel with hactl/v1 and mastersAsNodes: none
    port: 8132                    # where masters accept nodes' tunnels
    #- extraRanges: [10.97.0.0/16] # besides serviceCIDR and clusterCIDR
  #- podAccess: endpoints         # the kubernetes Service: balancer (default of hactl/v1), endpoints or stock
  #- extraArgs: {max-requests-inflight: "800"} # flags without dashes; they override hactl's

# Components that run once in the whole cluster. hactl can run these two by name;
# others need a command. Your list replaces this one, so include these two.
singletons:
  - name: kube-scheduler
    ttl: 3s                       # if its master is lost, another takes over after this time, or sooner: docs/reference/config.md
  - name: kube-controller-manager
    ttl: 3s
    #- extraArgs: {node-monitor-grace-period: 20s}
  #- - name: nightly-report
  #-   ttl: 10s
  #-   command: [/usr/local/bin/report, --serve]
  #-   healthURL: http://127.0.0.1:8080/healthz

etcd:
  heartbeat: 100ms                # 0.5 to 1.5 times the round-trip time between masters; less costs CPU, more delays failover
  election: 1s                    # at least 5 times heartbeat (etcd suggests 10); at most 50s
  quota: 8Gi                      # maximum size of the database; beyond it, only reads and deletes work
  #- defrag: 50%                  # unused share of the file at which a member is defragmented, one at a time; or never
  #- replaceAfter: 1h             # a spare replaces a master that has been lost for that long; default: never
  #- disable: [standIn]           # hactl's additions to turn off: earlyElection, grayFailover, repeatWrites, standIn, detour, autoRebuild
  #- stock: false                 # true turns them all off
  backup:
    every: 1h
    keep: 48
    to: ["dir:///var/backups/hactl"] # dir:///directory or s3://bucket/prefix; []: no backups
    #- continuous: true           # also store every change within seconds, for a restore to any moment; default: false
    #- hourly: 0                  # also keep the last one of each of that many hours, days, weeks
    #- daily: 14
    #- weekly: 8
    #- recipients: [age1…]        # public keys of others who can open them, besides the recovery key (hactl backup key)
    #- rehearse: 24h              # how often the newest one gets a test restore; or never
    #- s3:
    #-   endpoint: https://s3.example.com:9000
    #-   region: us-east-1
    #-   caFile: s3-ca.crt
    #-   addressing: path         # or host
    #-   proxy: http://proxy.example.com:3128
    #-   credentialsFile: ./s3-credentials # like ~/.aws/credentials; default: the AWS environment variables

loadBalancer:
  check:                          # health check of each API server's /readyz
    every: 500ms
    timeout: 1s                   # at most 10 times every
    rise: 1                       # successful checks that make it ready
    fall: 2                       # failed checks that eject it

agent:
  port: 9443                      # API and dashboard
  gossipPort: 7946                # TCP and UDP
  joinPort: 7947                  # TCP and UDP; for machines that join with the token

watchdog:                         # restarts processes that ended or hang
  every: 1s                       # between two probes of one process
  timeout: 2s                     # a probe that takes longer has failed; at most 10 times every
  fall: 3                         # failed probes in a row that count as hung
  window: 10m                     # the time to which budget applies
  budget: 5                       # restarts of one process within window
  clusterBudget: 10               # restarts of API servers and etcd members within window, by all masters together
  reboot: never                   # or allowed: whether a host that cannot be repaired reboots
  limits:                         # a process that exceeds one for as long as hold is restarted; 0: no limit
    hold: 5m
    files: 90                     # open files, as a percentage of the process's own limit
    diskFree: 10                  # free space, as a percentage, below which it warns
    etcd:                         # memory is counted without mapped files
      memory: 8Gi
      goroutines: 200000
    apiServer:                    # what it needs grows with the cluster
      memory: 0
      goroutines: 0
    loadBalancer:
      memory: 2Gi
      goroutines: 50000
    podmaster:
      memory: 512Mi
      goroutines: 5000
