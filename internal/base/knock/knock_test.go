package knock

import (
	"errors"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/test/must"
)

// listen returns a listener whose packets pass the filter, if there is one.
func listen(t *testing.T, filter ...unix.SockFilter) *net.TCPListener {
	var lc net.ListenConfig
	lc.SetMultipathTCP(len(filter) == 0) // an MPTCP socket takes no filter
	ln := must.Get(lc.Listen(t.Context(), "tcp", "127.0.0.1:0"))(t).(*net.TCPListener)
	t.Cleanup(func() { _ = ln.Close() })
	if len(filter) > 0 {
		must.Do(t, localnet.Control(ln, func(fd int) error {
			return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
		}))
	}
	return ln
}

func TestSeries(t *testing.T) {
	const loadRandom = 0xfffff000 + 56 // SKF_AD_OFF + SKF_AD_RANDOM
	drop := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
	half := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: loadRandom},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: 1, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 1 << 20},
		drop,
	}
	deaf, closed := listen(t), listen(t)
	addresses := map[string]string{
		"deaf": deaf.Addr().String(), "closed": closed.Addr().String(),
		"off": listen(t, drop).Addr().String(), "lossy": listen(t, half...).Addr().String(),
	}
	must.Do(t, closed.Close())
	got := Series(t.Context(), addresses, time.Hour)
	for _, name := range []string{"deaf", "closed"} {
		if len(got[name]) != Count || got[name].Losses() != 0 {
			t.Errorf("%s: %v", name, got[name])
		}
	}
	if len(got["off"]) != 0 || got["lossy"].Losses() == 0 {
		t.Errorf("off: %v; lossy: %v", got["off"], got["lossy"])
	}
	accepted := 0 // only if this process is held up for 0.2 s
	must.Do(t, localnet.Control(deaf, func(fd int) error {
		for ; ; accepted++ {
			c, _, err := unix.Accept(fd)
			if errors.Is(err, unix.EAGAIN) {
				return nil
			}
			if err = errors.Join(err, unix.Close(c)); err != nil {
				return err
			}
		}
	}))
	if accepted > Count/2 {
		t.Errorf("the server has seen %d knocks", accepted)
	}
}
