package distress

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestOnlyItsOwnTokenIsACallAndOnlyOnce(t *testing.T) {
	for name, c := range map[string]struct {
		sends func(own []byte) [][]byte
		want  int
	}{
		"its token":   {func(own []byte) [][]byte { return [][]byte{own, nil} }, 1},
		"twice":       {func(own []byte) [][]byte { return [][]byte{own, own, nil} }, 1},
		"another one": {func(own []byte) [][]byte { return [][]byte{make([]byte, len(own)), nil} }, 0},
		"a longer":    {func(own []byte) [][]byte { return [][]byte{append(own, 0), nil} }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			beacon, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
			if err != nil {
				t.Fatal(err)
			}
			defer beacon.Close()
			conn, err := net.DialUDP("udp", nil, beacon.LocalAddr().(*net.UDPAddr))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			go func() {
				own := make([]byte, len(token{}))
				if _, from, err := beacon.ReadFromUDP(own); err == nil {
					for _, p := range c.sends(own) {
						_, _ = beacon.WriteToUDP(p, from)
					}
				}
			}()
			got := 0
			if follow(conn, func() { got++ }); got != c.want {
				t.Errorf("%d calls, want %d", got, c.want)
			}
		})
	}
}

func TestFollowersAreLimitedAndForgotten(t *testing.T) {
	b := &Beacon{followers: map[netip.AddrPort]follower{}}
	at := func(n int) netip.AddrPort { return netip.AddrPortFrom(netip.IPv6Loopback(), uint16(n)) }
	now := time.Unix(1000, 0)
	for n := range mostFollowers + 10 {
		b.record(at(n), token{}, now)
	}
	if len(b.followers) != mostFollowers {
		t.Errorf("%d followers", len(b.followers))
	}
	b.record(at(0), token{1}, now.Add(forgetAfter/2))
	b.record(at(1), token{}, now.Add(forgetAfter+time.Second))
	if len(b.followers) != 2 || b.followers[at(0)].token != (token{1}) {
		t.Errorf("%d followers, the first with %v", len(b.followers), b.followers[at(0)].token)
	}
}

func TestSuccessorListensBesideItsPredecessor(t *testing.T) {
	address := "127.0.0.1:0"
	for range 2 {
		b, err := Listen(t.Context(), address)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = b.Run(t.Context()) }()
		address = b.conn.LocalAddr().String()
	}
}
