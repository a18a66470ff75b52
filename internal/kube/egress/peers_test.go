package egress

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/pki"
)

// The nodes do not know the new master yet, and of the old ones the first is frozen.
func TestAMasterWithoutTunnelsBorrowsThem(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	old, added := newMaster(t, ca, patient), newMaster(t, ca, patient)
	old.join(t, "w1", newPod(t, nil).dial)
	frozen := must(net.Listen("tcp", "127.0.0.1:0"))
	defer frozen.Close()
	added.others.Store(&[]string{frozen.Addr().String(), old.address.String()})
	mustCall(t, added.client(t), service)
	conn := hold(t, added)
	old.stop()
	wantClosed(t, conn)
}

func TestMastersWithoutTunnelsDoNotAskInCircles(t *testing.T) {
	t.Parallel()
	times := patient
	times.grace = time.Nanosecond
	ca := newAuthority(t)
	m1, m2 := newMaster(t, ca, times), newMaster(t, ca, times)
	m1.others.Store(&[]string{m2.address.String()})
	m2.others.Store(&[]string{m1.address.String()})
	_, err := m1.borrow(t.Context(), m2.address.String(), service)
	if err == nil || err.Error() != errNoTunnel.Error() || m2.asked.Load() > 0 {
		t.Errorf("got %v; m2 looked for others %d times", err, m2.asked.Load())
	}
}

func TestOnlyMastersBorrowAndOnlyForTheRanges(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	m, p := newMaster(t, ca, patient), newPod(t, nil)
	m.join(t, "w1", p.dial)
	borrow := func(cert []byte, protocol, target string) error {
		pair := write(filepath.Join(t.TempDir(), "pair.pem"), cert)
		cfg := must(clientTLS(pki.Files{Cert: pair, Key: pair, CA: ca.file}, protocol))
		conn, err := connect(t.Context(), tls.Client(must(net.Dial("tcp", m.address.String())), cfg), target)
		if err == nil {
			_ = conn.Close()
		}
		return err
	}
	if err := borrow(ca.forMaster(), peerProtocol, service); err != nil {
		t.Fatal(err)
	}
	if err := borrow(ca.forMaster(), peerProtocol, p.Listener.Addr().String()); err == nil || !strings.Contains(err.Error(), outOfRange) {
		t.Errorf("outside the ranges: %v", err)
	}
	for who, cert := range map[string][]byte{
		"a node":                   ca.forNode("w2"),
		"a node called kubernetes": ca.issue(x509.ExtKeyUsageServerAuth, nodePrefix+"kubernetes", nodesGroup),
		"a user with its name":     ca.issue(x509.ExtKeyUsageClientAuth, apiServerName),
		"another cluster's master": newAuthority(t).forMaster(),
	} {
		if borrow(cert, peerProtocol, service) == nil {
			t.Errorf("%s is served", who)
		}
	}
}
