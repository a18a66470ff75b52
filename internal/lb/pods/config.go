package pods

import (
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/lb"
)

// Balancer is the admin API of the node's balancer, as in lb.Client.
type Balancer interface {
	Status(context.Context) (lb.Status, error)
	StatusAfter(ctx context.Context, known time.Time) (lb.Status, error)
}

// Config is what Run needs.
type Config struct {
	Service netip.AddrPort // of the kubernetes Service; zero: nothing is diverted
	From    []netip.Prefix // the pods' ranges; those of the other family are ignored
	To      netip.AddrPort // where the balancer listens
	Admin   Balancer
	Logger  *slog.Logger
	// VXLANSenders is a file with a list in JSON of the nodes' addresses that flannel does not announce. VXLAN is
	// filtered from when it exists; empty: never.
	VXLANSenders string
	// RestartWithin is how long connections wait for a successor before the service proxy takes over;
	// default 10 s. A tenth of it is how long they wait for a client that does not read.
	RestartWithin time.Duration

	rereadEvery time.Duration // the longest pause between two readings of VXLANSenders; default 10 s
}

// failed begins a part of the unit's status text if the kernel has refused something.
const failed = "failed: "

// Failure returns why the unit does not work, if its status text says so.
func Failure(status string) (why string, ok bool) {
	_, why, ok = strings.Cut(status, failed)
	return why, ok
}
