package master

import (
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/units"
)

// VIP is the unit that moves the virtual IP, if the configuration has one.
const VIP = config.VIPUnit

// VIPUnit is not among Units, since it needs a supervisor that opens the balancer's sockets. It stops before the
// balancer, which closes its clients' connections for the hand-over.
func (h *Host) VIPUnit() units.Unit {
	u := h.hactl(VIP, "virtual IP, on one master at a time", 10*time.Second, "vip")
	u.After, u.LogFile = []string{Balancer}, h.layout.LogFile(VIP)
	hooks := h.config.FrontDoor.VIPHooks
	u.StopTimeout += hooks.Limit()
	cert, key := h.leaseClient(len(hooks.Take)+len(hooks.Release) > 0)
	u.Env = []string{"HACTL_VIP_CERTFILE=" + cert, "HACTL_VIP_KEYFILE=" + key} // an older hactl would not start with flags
	return u
}
