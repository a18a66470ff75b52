//go:build lab

package hosts

import (
	"net"
	"testing"
)

func TestDialerConnectsFromAHost(t *testing.T) {
	t.Parallel()
	lab := up(t, Config{Hosts: 2})
	listener, err := lab.Listen(t.Context(), "tcp4", "10.245.1.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	dial, err := lab.Host(2).Dialer(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := dial(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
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
