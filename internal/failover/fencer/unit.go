package fencer

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
)

// The names of the unit, and of the kubelet's drop-in that makes it wait at the gate.
const (
	Unit   = layout.FenceUnit
	DropIn = "kubelet.service.d/30-hactl-fence.conf"
)

// promisedFile exists while the machine's Node may have a promise. The other two files do not outlive a boot.
func promisedFile(l layout.Layout) string { return filepath.Join(l.State(), layout.FencePromisedName) }
func gateFile(l layout.Layout) string     { return l.Under("/run/hactl-fence/open") }
func stateFile(l layout.Layout) string    { return l.Under("/run/hactl-fence/state.json") }

// Promised reports whether the machine's Node may have a promise.
func Promised(l layout.Layout) bool { return ondisk.Exists(promisedFile(l)) }

// Forget removes the files of a fencer that has been removed, which opens the kubelet's gate for good.
func Forget(l layout.Layout) error {
	return errors.Join(ondisk.Remove(promisedFile(l)), ondisk.Remove(gateFile(l)), ondisk.Remove(stateFile(l)))
}

// Files returns the unit and the drop-in. version makes the unit differ between releases.
//
// The unit has no WatchdogSec: Linux feeds a watchdog device when its owner is killed, which would delay the reset.
// CAP_SYS_PTRACE lets it see all processes if /proc is mounted with hidepid.
func Files(l layout.Layout, hactl, node, version string) map[string][]byte {
	return map[string][]byte{
		Unit: fmt.Appendf(nil, `# Rendered by hactl; changes are lost.
[Unit]
Description=hactl: stop this node's pods before the cluster gives it up
Documentation=https://github.com/hactl/hactl
Wants=network-online.target
After=network-online.target hactl-lb.service
Before=kubelet.service
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStartPre=-+/sbin/modprobe -q softdog
ExecStart=%q fence --node %s
Restart=always
RestartSec=100ms
Nice=-20
OOMScoreAdjust=-1000
CapabilityBoundingSet=CAP_KILL CAP_IPC_LOCK CAP_SYS_PTRACE
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=read-only
ReadWritePaths=%s
RuntimeDirectory=hactl-fence
RuntimeDirectoryPreserve=yes

[Install]
WantedBy=multi-user.target

[X-Hactl]
Fingerprint=%q
`, hactl, node, l.State(), version),
		DropIn: fmt.Appendf(nil, `# Rendered by hactl; changes are lost.
# A node that has promised to fence itself starts no pods until hactl-fence knows that it may.
[Service]
ExecStartPre=/bin/sh -c 'while test -e %s && ! test -e %s; do sleep 0.2; done'
`, promisedFile(l), gateFile(l)),
	}
}
