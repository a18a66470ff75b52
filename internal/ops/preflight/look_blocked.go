package preflight

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/config"
)

// BlockedPort is a port of another master that cannot be reached from here.
type BlockedPort struct {
	Master  string
	Address string // IP:PORT, of TCP
	Why     string
}

// portTimeout is how long another machine may take to answer: its kernel does that, and ours
// repeats a lost packet after one second and after two more.
const portTimeout = 4 * time.Second

// BlockedPorts tries, concurrently, the ports on which other masters must reach m, and returns those
// from which no answer comes. The machine must be known to be on. It does not matter whether a
// program listens there: a refusal is an answer.
func BlockedPorts(ctx context.Context, c *config.Cluster, m config.Master) (closed []BlockedPort) {
	ports, errs := DialPorts(ctx, c, m, portTimeout)
	if ctx.Err() != nil {
		return nil // there was no time to wait for answers
	}
	for i, p := range ports {
		if why := Blocked(errs[i]); why != "" {
			closed = append(closed, BlockedPort{m.Name, p.String(), why})
		}
	}
	return closed
}

// DialPorts connects to all ports on which other masters must reach m, at the same time. It returns them with the
// error of each.
func DialPorts(ctx context.Context, c *config.Cluster, m config.Master, timeout time.Duration) ([]config.Port, []error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ports := slices.DeleteFunc(c.Ports(m), func(p config.Port) bool { return p.Address != m.Address }) // others are local to the machine
	errs := make([]error, len(ports))
	var wg sync.WaitGroup
	for i, p := range ports {
		wg.Go(func() {
			conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", p.String())
			if err == nil {
				_ = conn.Close()
			}
			errs[i] = err
		})
	}
	wg.Wait()
	return ports, errs
}

// Blocked returns why a connection got no answer from the machine; empty: it was accepted or
// refused.
func Blocked(err error) string {
	var op *net.OpError
	switch {
	case !errors.As(err, &op) || op.Op != "dial":
		return ""
	case op.Timeout():
		return "no answer"
	case errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.ENETUNREACH), errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		return errors.Unwrap(op.Err).Error()
	default:
		return ""
	}
}
