package egress

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// offered returns the outcome of one offer of a tunnel.
func offered(t *testing.T, n *Tunnels, m *master) error {
	n.timing = n.timing.orDefaults()
	w, _, err := n.connect(t.Context(), m.address.String())
	if err == nil {
		_ = w.Close()
	}
	return err
}

func TestOnlyNodesOpenTunnels(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	m := newMaster(t, ca, patient)
	n := node(t, ca, "w1", blackHole)
	if err := offered(t, n, m); err != nil {
		t.Fatal(err)
	}
	for who, cert := range map[string][]byte{
		"another cluster's node":          newAuthority(t).forNode("w1"),
		"a user with a node's name":       ca.issue(x509.ExtKeyUsageClientAuth, nodePrefix+"w1", "developers"),
		"a user in the nodes' group":      ca.issue(x509.ExtKeyUsageClientAuth, "alice", nodesGroup),
		"a kubelet's serving certificate": ca.issue(x509.ExtKeyUsageServerAuth, nodePrefix+"w1", nodesGroup),
	} {
		if write(n.Cert, cert); offered(t, n, m) == nil {
			t.Errorf("%s is accepted", who)
		}
	}
}

func TestOnlyMastersUseTunnels(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	m := newMaster(t, ca, patient)
	for who, cert := range map[string][]byte{
		"another cluster's master": newAuthority(t).forMaster(),
		"a node called kubernetes": ca.issue(x509.ExtKeyUsageServerAuth, nodePrefix+"kubernetes", nodesGroup),
		"a user with its name":     ca.issue(x509.ExtKeyUsageClientAuth, apiServerName),
	} {
		if write(m.cert, cert); offered(t, node(t, ca, "w1", blackHole), m) == nil {
			t.Errorf("%s is accepted", who)
		}
	}
}

func TestANodeOnlyDialsItsRanges(t *testing.T) {
	t.Parallel()
	m := newMaster(t, newAuthority(t), patient)
	n := node(t, m.ca, "w1", newPod(t, nil).dial)
	write(n.Settings, must(json.Marshal(Settings{[]netip.AddrPort{m.address}, testRanges[1:]})))
	background(t, n.Run)
	mustCall(t, m.client(t), service6)
	if err := call(m.client(t), service, 1); err == nil || !strings.Contains(err.Error(), outOfRange) {
		t.Errorf("got %v", err)
	}
}

// Each end closes the tunnel by itself, and it comes back with the new certificates.
func TestTunnelsFollowACARotation(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"master", "node"} {
		t.Run(end+" retires the CA", func(t *testing.T) {
			t.Parallel()
			old, next := newAuthority(t), newAuthority(t)
			both := slices.Concat(old.pem(), next.pem())
			write(old.file, both)
			m := newMaster(t, old, patient)
			n := node(t, old, "w1", newPod(t, nil).dial, m.address)
			n.CA = write(filepath.Join(t.TempDir(), "ca.crt"), both)
			background(t, n.Run)
			conn := hold(t, m)
			write(m.cert, next.forMaster())
			write(n.Cert, next.forNode("w1"))
			write(map[string]string{"master": old.file, "node": n.CA}[end], next.pem())
			wantClosed(t, conn)
			eventually(t, "calls that work", 1, func() int {
				return map[bool]int{true: 1}[call(m.client(t), service, 1) == nil]
			})
		})
	}
}

func TestStrangersDoNotKeepNodesOut(t *testing.T) {
	t.Parallel()
	m := newMaster(t, newAuthority(t), patient)
	ended := make(chan struct{}, 3*maxHandshakesPerHost)
	for range cap(ended) {
		conn := must(net.Dial("tcp", m.address.String()))
		context.AfterFunc(t.Context(), func() { _ = conn.Close() })
		go func() { _, _ = conn.Read(make([]byte, 1)); ended <- struct{}{} }()
	}
	eventually(t, "silent connections closed", cap(ended)-maxHandshakesPerHost, func() int { return len(ended) })
	m.join(t, "w1", blackHole)
}

func TestADeletedOrRevokedNodeCarriesNothing(t *testing.T) {
	t.Parallel()
	m, p := newMaster(t, newAuthority(t), patient), newPod(t, nil)
	turnedAway := func(name string) bool {
		n := node(t, m.ca, name, blackHole)
		n.timing = n.timing.orDefaults()
		w, wait, err := n.connect(t.Context(), m.address.String())
		if err != nil {
			t.Fatal(err)
		}
		_ = w.Close()
		return wait > 0
	}
	must(0, WriteNodes(m.nodes, []string{"w1", "w22"}))
	m.join(t, "w1", p.dial)
	conn := hold(t, m)
	if !turnedAway("w2") {
		t.Error("a node that is not in the list is accepted")
	}

	must(0, WriteNodes(m.nodes, nil))
	wantClosed(t, conn)
	m.await(t, 0)
	if !turnedAway("w1") {
		t.Error("the node comes back")
	}

	must(0, errors.Join(os.Remove(m.nodes), os.Mkdir(m.nodes, 0o700)))
	if !turnedAway("w1") {
		t.Error("the node is accepted while the list cannot be read")
	}

	must(0, os.Remove(m.nodes)) // the mutant, which is also a master whose agent is not upgraded yet
	if turnedAway("w2") {
		t.Error("a node is refused without a list")
	}
}
