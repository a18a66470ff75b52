package node

import "fmt"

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
Restart=always
RestartSec=5s
CapabilityBoundingSet=CAP_DAC_READ_SEARCH
NoNewPrivileges=yes
ProtectSystem=strict

[Install]
WantedBy=multi-user.target

[X-Hactl]
Fingerprint=%q
`, hactl, node, version)
}
