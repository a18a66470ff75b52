package node

import (
	"context"

	"github.com/hactl/hactl/test/hosts"
)

// Watchdog gives a host what stands for a watchdog device, which the lab's kernel lacks: a named pipe, and a unit
// that resets the host if nothing is written to it for four seconds.
func Watchdog(ctx context.Context, h *hosts.Host) error {
	err := write(ctx, h, []file{
		text("/usr/local/sbin/lab-watchdog", watchdogScript, 0o755),
		text("/etc/systemd/system/lab-watchdog.service", watchdogUnit, 0o644),
	})
	if err == nil {
		_, err = h.Exec(ctx, "systemctl", "enable", "--now", "lab-watchdog")
	}
	return err
}

const (
	watchdogUnit = `[Unit]
Before=hactl-fence.service

[Service]
ExecStartPre=-/usr/bin/mkfifo /dev/watchdog0
ExecStart=/usr/local/sbin/lab-watchdog
Nice=-20

[Install]
WantedBy=multi-user.target
`
	watchdogScript = `#!/bin/bash
exec 3<>/dev/watchdog0
armed=
while read -r -N 1 -u 3 ${armed:+-t 4} fed; do
	armed=yes
	test "$fed" != V || armed=
done
exec reboot --force --no-sync --no-wtmp
`
)
