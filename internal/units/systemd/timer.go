package systemd

import (
	"errors"
	"time"

	"github.com/hactl/hactl/internal/units"
)

// RenderTimer returns the service and the timer that run u's command repeatedly, the first time
// soon after boot.
func RenderTimer(u units.Unit, box Sandbox, every time.Duration) (service, timer []byte, err error) {
	r := &renderer{unit: u.Name}
	if !unitName.MatchString(u.Name) || every <= 0 {
		r.fault("not a unit's name, or no time to repeat it after")
	}
	r.header(rendered+" Add a drop-in instead: systemctl edit "+FileName(u.Name), u.Description)
	r.set("Documentation", "https://github.com/hactl/hactl")
	r.set("After", "network-online.target")
	r.section("Service")
	r.set("Type", "oneshot")
	r.words("ExecStart", true, u.Exec...)
	if u.StartTimeout != 0 {
		r.span("TimeoutStartSec", u.StartTimeout)
	}
	r.comment("A run that has nothing to say writes nothing to the journal.")
	r.set("SyslogLevel", "notice")
	r.set("LogLevelMax", "notice")
	r.resources(box)
	r.confine(u, box, ThisMachine(0))
	t := &renderer{unit: u.Name}
	t.header(rendered+" Add a drop-in instead: systemctl edit "+u.Name+".timer", u.Description)
	t.section("Timer")
	t.span("OnActiveSec", every/10)
	t.span("OnUnitInactiveSec", every)
	t.comment("Not all machines at the same moment.")
	t.span("RandomizedDelaySec", every/10)
	t.section("Install")
	t.set("WantedBy", "timers.target")
	return r.out.Bytes(), t.out.Bytes(), errors.Join(append(r.errs, t.errs...)...)
}

// RenderCommand returns a service that runs u's command once each time it is started, unconfined.
func RenderCommand(u units.Unit) ([]byte, error) {
	r := &renderer{unit: u.Name}
	r.header(rendered, u.Description)
	r.section("Service")
	r.set("Type", "oneshot")
	r.words("ExecStart", true, u.Exec...)
	return r.out.Bytes(), errors.Join(r.errs...)
}
