//go:build lab

package hosts

import (
	"net"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestDialerConnectsFromAHost(t *testing.T) {
	t.Parallel()
	lab := up(t, Config{Hosts: 2})
	listener := must.Get(lab.Listen(t.Context(), "tcp4", "10.245.1.1:0"))(t)
	defer listener.Close()
	dial := must.Get(lab.Host(2).Dialer(t.Context(), 1))(t)
	conn := must.Get(dial(t.Context(), "tcp", listener.Addr().String()))(t)
	defer conn.Close()
	if got, want := conn.LocalAddr().(*net.TCPAddr).IP.String(), lab.Host(2).Address().String(); got != want {
		t.Errorf("it connects from %s, want %s", got, want)
	}
	for _, h := range lab.Hosts() {
		if has, err := h.Has(t.Context(), lab.Host(2).Address()); err != nil || has != (h.Name() == "m2") {
			t.Errorf("does %s have m2's address? %v, %v", h.Name(), has, err)
		}
	}
}
