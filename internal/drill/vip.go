package drill

import (
	"slices"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
)

// VIPFaults lists the failures that only a cluster with frontDoor.vip has.
func VIPFaults() []Fault {
	p := part{"vip", "the process that holds the virtual IP", config.VIPUnit, vipHolder, all}
	return []Fault{p.fault(Kill), p.fault(Freeze), p.fault(Stop)}
}

// faultsOf lists the failures that r's cluster has.
func faultsOf(r *status.Report) []Fault {
	if r.VIP == nil {
		return Faults()
	}
	return append(Faults(), VIPFaults()...)
}

func vipHolder(r *status.Report) []string {
	if holder := r.VIP.HeldBy(); holder != "" {
		return []string{holder}
	}
	return nil
}

// ChooseTarget is like Judge, but prefers the holder of the virtual IP, through which the clients go.
func ChooseTarget(r *status.Report, f Fault, on, here string) (string, error) {
	if can, _ := Candidates(r, f, here); on == "" && slices.Contains(can, r.VIP.HeldBy()) {
		on = r.VIP.HeldBy()
	}
	return Judge(r, f, on, here)
}
