package etcdtest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/testwait"
)

// claimPort is bound on an address while the address is reserved.
const claimPort = 2378

// Address reserves a loopback address until the test ends. Every port except 2378 is free
// there. It does not use 127.0.0.0/16, which has localhost and the addresses of hactl dev.
func Address(tb testing.TB) string {
	tb.Helper()
	var last error
	for range 200 {
		addr := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
		ln, err := net.Listen("tcp", net.JoinHostPort(addr, fmt.Sprint(claimPort)))
		if err != nil {
			last = err
			continue
		}
		tb.Cleanup(func() { _ = ln.Close() })
		return addr
	}
	tb.Fatalf("no free loopback address: %v", last)
	return ""
}

// AwaitListener waits until a member accepts connections at its client URL. A client that is refused
// would pause for a second.
func AwaitListener(tb testing.TB, clientURL string) {
	tb.Helper()
	_, address, _ := strings.Cut(clientURL, "://")
	testwait.For(tb, "a listener at "+address, patience, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
