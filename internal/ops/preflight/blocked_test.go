package preflight

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

func TestBlocked(t *testing.T) {
	dial := func(err error) error { return fmt.Errorf("x: %w", &net.OpError{Op: "dial", Err: err}) }
	for _, c := range []struct {
		err  error
		want string
	}{
		{nil, ""},
		{dial(fmt.Errorf("connect: %w", unix.ECONNREFUSED)), ""},
		{dial(fmt.Errorf("connect: %w", unix.EHOSTUNREACH)), "no route to host"},
		{dial(fmt.Errorf("connect: %w", unix.EPERM)), "operation not permitted"},
		{dial(context.DeadlineExceeded), "no answer"},
		{&net.OpError{Op: "read", Err: context.DeadlineExceeded}, ""}, // it connected
		{errors.New("tls: bad certificate"), ""},
	} {
		if got := Blocked(c.err); got != c.want {
			t.Errorf("%v: %q, want %q", c.err, got, c.want)
		}
	}
}

// Two machines in one network, one of which drops packets for etcd's peer port. Nobody listens on
// its other ports, which is not a problem.
func TestAFirewall(t *testing.T) {
	var closed []BlockedPort
	inside(t, "firewall", &closed)
	if want := []BlockedPort{{"m2", "10.9.9.2:2380", "no answer"}}; !slices.Equal(closed, want) {
		t.Errorf("got %v, want %v", closed, want)
	}
}

func insideFirewall() (any, error) {
	n, err := newNeighbour()
	if err != nil {
		return nil, err
	}
	defer n.end()
	for _, command := range []string{
		"ip address add 10.9.9.2/24 dev there",
		// Dropped by routing, for which ip is enough. The rule for local addresses must come first.
		"ip rule add pref 10 ipproto tcp dport 2380 blackhole",
		"ip rule add pref 20 lookup local",
		"ip rule del pref 0",
	} {
		if err := n.do(command); err != nil {
			return nil, err
		}
	}
	return BlockedPorts(context.Background(), config.Default(), config.Master{Name: "m2", Address: "10.9.9.2"}), nil
}

func TestFirewallRules(t *testing.T) {
	c := good(t).Cluster
	c.Masters[2].Address = "2001:db8::13"
	must.Golden(t, "firewall.txt", FirewallRules(c), *update)
	// A rule exists for each port that others must reach, whatever its number.
	c.Agent.Port, c.FrontDoor.Port = 19443, 443
	text := FirewallRules(c)
	for _, p := range c.Ports(c.Masters[0]) {
		if open := strings.Contains(text, strconv.Itoa(p.Port)); open != (p.Address == c.Masters[0].Address) {
			t.Errorf("%s, of %s: opened is %v", p, p.User, open)
		}
	}
}
