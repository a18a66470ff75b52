package recovery

import (
	"fmt"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
)

func TestIsSilent(t *testing.T) {
	t.Parallel()
	serving := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer serving.Close()
	closed := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	closed.Close()
	open, refused, mute := serving.Addr().String(), closed.Addr().String(), muteAddress(t)
	for _, c := range []struct {
		name      string
		addresses []string
		want      bool
	}{
		{"neither port answers", []string{mute, mute}, true},
		{"one serves", []string{mute, open}, false},
		{"one refuses: the host runs", []string{refused, mute}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if got := isSilent(t.Context(), c.addresses...); got != c.want {
				t.Errorf("isSilent: %v, want %v", got, c.want)
			}
		})
	}
}

// muteAddress returns an address at which the kernel accepts no new connections, because the
// queue of unaccepted ones is full.
func muteAddress(t *testing.T) string {
	t.Helper()
	fd := must.Get(unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))(t)
	t.Cleanup(func() { unix.Close(fd) })
	must.Do(t, unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	must.Do(t, unix.Listen(fd, 0))
	name := must.Get(unix.Getsockname(fd))(t)
	address := fmt.Sprintf("127.0.0.1:%d", name.(*unix.SockaddrInet4).Port)
	first, err := net.Dial("tcp", address) // the queue holds one more than its length
	must.Do(t, err)
	t.Cleanup(func() { first.Close() })
	return address
}
