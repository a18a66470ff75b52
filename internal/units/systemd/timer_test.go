package systemd

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

func TestRenderTimer(t *testing.T) {
	u := units.Unit{Name: "hactl-config", Description: "who the masters are", Exec: []string{"/usr/bin/hactl", "config", "fetch"}, StartTimeout: time.Minute}
	service, timer, err := RenderTimer(u, Sandbox{ReadWrite: []string{"/etc/hactl"}}, 5*time.Minute)
	must.Do(t, err)
	checkParts(t, "the service", string(service), []string{"# Rendered by hactl", "\nType=oneshot\n", "\nExecStart=/usr/bin/hactl config fetch\n", "\nTimeoutStartSec=60\n", "\nReadWritePaths=-/etc/hactl\n", "\nNoNewPrivileges=yes\n", "\nSyslogLevel=notice\nLogLevelMax=notice\n"}, nil)
	checkParts(t, "the timer", string(timer), []string{"# Rendered by hactl", "\nOnActiveSec=30\n", "\nOnUnitInactiveSec=300\n", "\nWantedBy=timers.target\n"}, nil)
	if _, _, err := RenderTimer(u, Sandbox{}, 0); err == nil {
		t.Error("no error without a pause")
	}
	u.Name = "a b"
	if _, _, err := RenderTimer(u, Sandbox{}, time.Minute); err == nil {
		t.Error("no error for a name that is none")
	}
}
