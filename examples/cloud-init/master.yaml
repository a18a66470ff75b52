#cloud-config
# User data for every master. The image has the packages hactl, hactl-kube and hactl-node, and each machine
# has its own host name. Replace TOKEN by the output of: hactl token create
write_files:
  - path: /etc/hactl/token
    permissions: "0600"
    content: TOKEN
  - path: /etc/hactl/cluster.yaml
    content: |
      apiVersion: hactl/v1
      kind: Cluster
      name: prod
      discovery:
        seeds: [10.245.1.11]    # the masters whose addresses or DNS names you know; better two than one
        expect: 3
  - path: /etc/systemd/system/start-hactl.service
    content: |
      [Unit]
      Description=Make this machine a master, and try again until that has worked
      Wants=network-online.target
      After=network-online.target
      ConditionPathExists=!/var/lib/start-hactl.done
      StartLimitIntervalSec=0

      [Service]
      # Not oneshot, which would hold up the boot while other machines are missing.
      Type=exec
      ExecStart=/bin/sh -c 'hactl bootstrap && touch /var/lib/start-hactl.done'
      Restart=on-failure
      RestartSec=10

      [Install]
      WantedBy=multi-user.target
runcmd:
  - [systemctl, enable, --now, --no-block, start-hactl.service]
