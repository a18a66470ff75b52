package report

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/vip/link"
)

// RegisterVIP adds a gauge for each of f's virtual IPs. It asks the kernel, not the lease, so it also
// shows a holder whose process hangs, and two masters with the same address.
func RegisterVIP(reg prometheus.Registerer, f config.FrontDoor, self config.Master) {
	for _, p := range link.Places(f, self) {
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hactl_vip_present", Help: "1 while this master has the virtual IP.", ConstLabels: prometheus.Labels{"address": p.Address.String()},
		}, func() float64 {
			l, err := p.Find()
			return health.Bool(err == nil && l.Has)
		}))
	}
}
