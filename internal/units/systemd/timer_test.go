package systemd

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/units"
)

func TestRenderTimer(t *testing.T) {
	u := units.Unit{Name: "hactl-config", Description: "who the masters are", Exec: []string{"/usr/bin/hactl", "config", "fetch"}, StartTimeout: time.Minute}
	service, timer, err := RenderTimer(u, Sandbox{ReadWrite: []string{"/etc/hactl"}}, 5*time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"# Rendered by hactl", "\nType=oneshot\n", "\nExecStart=/usr/bin/hactl config fetch\n", "\nTimeoutStartSec=60\n", "\nReadWritePaths=-/etc/hactl\n", "\nNoNewPrivileges=yes\n", "\nSyslogLevel=notice\nLogLevelMax=notice\n"} {
		if !strings.Contains(string(service), want) {
			t.Errorf("the service has no %q:\n%s", want, service)
		}
	}
	for _, want := range []string{"# Rendered by hactl", "\nOnActiveSec=30\n", "\nOnUnitInactiveSec=300\n", "\nWantedBy=timers.target\n"} {
		if !strings.Contains(string(timer), want) {
			t.Errorf("the timer has no %q:\n%s", want, timer)
		}
	}
	if _, _, err := RenderTimer(u, Sandbox{}, 0); err == nil {
		t.Error("no error without a pause")
	}
	u.Name = "a b"
	if _, _, err := RenderTimer(u, Sandbox{}, time.Minute); err == nil {
		t.Error("no error for a name that is none")
	}
}
