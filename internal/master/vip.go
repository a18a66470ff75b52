package master

import (
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/units"
)

// VIP is the unit that moves the virtual IP, if the configuration has one.
const VIP = config.VIPUnit

// vip stops before the balancer, which closes its clients' connections for the hand-over.
func (h *Host) vip() units.Unit {
	u := h.hactl(VIP, "virtual IP, on one master at a time", 10*time.Second, "vip")
	u.After = []string{Balancer}
	u.StopTimeout += h.config.FrontDoor.VIPHooks.Limit()
	return u
}
