// Package knock finds out within a second whether packets to a machine are lost.
//
// A knock is a TCP handshake that is reset before its last packet. The other machine's kernel answers it
// however busy the server is, and the server never sees it. Requests over one connection would take several
// seconds, because each loss holds up the next ones, for ever longer.
package knock

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// Count is the number of knocks at each address.
	Count = 32
	pause = 10 * time.Millisecond
	// maxPatience ends a knock before TCP repeats it.
	maxPatience = 900 * time.Millisecond
)

// Answers has an element for each knock that was answered: true if the knock before it was not. So an
// outage counts as one loss, however long it lasts.
type Answers []bool

// Losses returns how many answers have followed a lost knock.
func (a Answers) Losses() (n int) {
	for _, lost := range a {
		if lost {
			n++
		}
	}
	return n
}

// Series knocks at all addresses (IP:PORT) at the same moments, so that trouble on this machine shows on
// all paths. A knock is lost if it has no answer within patience.
func Series[K comparable](ctx context.Context, addresses map[K]string, patience time.Duration) map[K]Answers {
	answered := map[K]*[Count]bool{}
	for key := range addresses {
		answered[key] = new([Count]bool)
	}
	var knocks sync.WaitGroup
	for n := 0; n < Count && sleep.For(ctx, pause); n++ {
		for key, address := range addresses {
			knocks.Go(func() { answered[key][n] = once(ctx, address, patience) })
		}
	}
	knocks.Wait()
	all := map[K]Answers{}
	for key, series := range answered {
		for n, ok := range series {
			if ok {
				all[key] = append(all[key], n > 0 && !series[n-1])
			}
		}
	}
	return all
}

func once(ctx context.Context, address string, patience time.Duration) bool {
	d := net.Dialer{Timeout: min(patience, maxPatience), KeepAlive: -1, Control: localnet.BeforeBind(func(fd int) error {
		// The kernel holds the last packet back for 0.2 s, and Close sends a reset in its place.
		return errors.Join(unix.SetsockoptInt(fd, unix.IPPROTO_TCP, linux.TCP_QUICKACK, 0),
			unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}))
	})}
	c, err := d.DialContext(ctx, "tcp", address)
	if err == nil {
		_ = c.Close()
	}
	return err == nil || errors.Is(err, syscall.ECONNREFUSED)
}
