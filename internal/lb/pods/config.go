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
	Service netip.AddrPort // of the kubernetes Service
	From    []netip.Prefix // the pods' ranges; those of the other family are ignored
	To      netip.AddrPort // where the balancer listens
	Admin   Balancer
	Logger  *slog.Logger
	// RestartWithin is how long connections wait for a successor before the service proxy takes over;
	// default 10 s. A tenth of it is how long they wait for a client that does not read.
	RestartWithin time.Duration
}

// failed begins the unit's status text if the kernel has refused something.
const failed = "failed: "

// Failure returns why the unit does not work, if its status text says so.
func Failure(status string) (why string, ok bool) { return strings.CutPrefix(status, failed) }
