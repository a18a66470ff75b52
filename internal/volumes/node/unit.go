package node

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/volumes/mirror"
)

// pauseRecords begins the names of the records of pauses, one for each namespace.
const pauseRecords = "/run/hactl-volumes/paused"

// Unit is the name of the unit's file.
const Unit = "hactl-volumes.service"

// UnitFile returns its content.
func UnitFile(hactl, node, version string) []byte {
	return fmt.Appendf(nil, `# Rendered by hactl; changes are lost.
[Unit]
Description=hactl: look after this node's volumes
Documentation=https://github.com/hactl/hactl
After=hactl-lb.service
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStart=%q volume-agent --node %s
ExecStopPost=/bin/sh -c '%s'
Restart=always
RestartSec=5s
TimeoutStopSec=10s
MemoryMax=25%%
OOMPolicy=continue
OOMScoreAdjust=500
RuntimeDirectory=hactl-volumes
CapabilityBoundingSet=CAP_DAC_OVERRIDE CAP_CHOWN CAP_FOWNER CAP_FSETID CAP_SETFCAP
NoNewPrivileges=yes
PrivateDevices=yes
ProtectSystem=full
ReadWritePaths=-/usr/local

[Install]
WantedBy=multi-user.target

[X-Hactl]
Fingerprint=%q
`, hactl, node, strings.ReplaceAll("set -- "+pauseRecords+"*; "+mirror.ThawScript, "$", "$$"), version)
}
