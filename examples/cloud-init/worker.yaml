#cloud-config
# User data for every worker. The image has the packages hactl and hactl-node, and each machine has its own
# host name. Replace TOKEN by the output of this, on a master: hactl token create --worker
write_files:
  - path: /etc/start-hactl.token
    permissions: "0600"
    content: TOKEN
  - path: /etc/systemd/system/start-hactl.service
    content: |
      [Unit]
      Description=Make this machine a worker, and try again until that has worked
      Wants=network-online.target
      After=network-online.target
      ConditionPathExists=!/var/lib/start-hactl.done
      StartLimitIntervalSec=0

      [Service]
      # Not oneshot, which would hold up the boot while other machines are missing.
      Type=exec
      ExecStart=/bin/sh -c 'hactl join --worker --token-file /etc/start-hactl.token && touch /var/lib/start-hactl.done && rm /etc/start-hactl.token'
      Restart=on-failure
      RestartSec=10

      [Install]
      WantedBy=multi-user.target
runcmd:
  - [systemctl, enable, --now, --no-block, start-hactl.service]
