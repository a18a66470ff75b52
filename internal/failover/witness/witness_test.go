package witness

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/test/must"
)

type authority struct {
	tb   testing.TB
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(tb testing.TB) authority {
	cert, key := must.CA(tb, "ca")
	return authority{tb, cert, key}
}

func (a authority) issue(usage x509.ExtKeyUsage, name string, groups ...string) *Trust {
	leaf := &x509.Certificate{Subject: pkix.Name{CommonName: name, Organization: groups}, NotAfter: a.cert.NotAfter, ExtKeyUsage: []x509.ExtKeyUsage{usage}}
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(a.tb)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must.Get(x509.CreateCertificate(rand.Reader, leaf, a.cert, key.Public(), a.key))(a.tb)}),
		pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: must.Get(x509.MarshalECPrivateKey(key))(a.tb)})...)
	file := filepath.Join(a.tb.TempDir(), "pair.pem")
	must.Do(a.tb, os.WriteFile(file, text, 0o600))
	return &Trust{file, file, func() []*x509.Certificate { return []*x509.Certificate{a.cert} }}
}

func (a authority) node(name string) *Trust {
	return a.issue(x509.ExtKeyUsageClientAuth, "system:node:"+name, "system:nodes")
}

func (a authority) master() *Trust { return a.issue(x509.ExtKeyUsageServerAuth, "kube-apiserver") }

func (a authority) serve(t *Trust, node string) failover.Witness { return a.serveAs(t, node, nil) }

func (a authority) serveAs(t *Trust, node string, master Master) failover.Witness {
	ln, ended := must.Get(net.Listen("tcp", "127.0.0.1:0"))(a.tb), make(chan error)
	go func() { ended <- Serve(a.tb.Context(), ln, t, master) }()
	a.tb.Cleanup(func() { must.Do(a.tb, <-ended) })
	return failover.Witness{Node: node, Address: ln.Addr().String()}
}

func (a authority) client(t *Trust) *Client {
	c := &Client{Trust: t}
	a.tb.Cleanup(c.Close)
	return c
}

func TestOnlyTheRightMachinesAreBelieved(t *testing.T) {
	ca := newAuthority(t)
	foreign := newAuthority(t).node("n1")
	foreign.authorities = ca.master().authorities
	master, peer := ca.serve(ca.master(), ""), ca.serve(ca.node("n2"), "n2")
	for _, tc := range []struct {
		name string
		from *Trust
		to   failover.Witness
		ok   bool
	}{
		{"to a master", ca.node("n1"), master, true},
		{"to a peer", ca.node("n1"), peer, true},
		{"another node has the peer's address", ca.node("n1"), failover.Witness{Node: "n3", Address: peer.Address}, false},
		{"a node has the master's address", ca.node("n1"), failover.Witness{Address: peer.Address}, false},
		{"a user has a master's name", ca.node("n1"), ca.serve(ca.issue(x509.ExtKeyUsageClientAuth, "kube-apiserver"), ""), false},
		{"the peer is of another cluster", ca.node("n2"), ca.serve(foreign, "n1"), false},
		{"the node is of another cluster", foreign, master, false},
		{"a user has a node's name", ca.issue(x509.ExtKeyUsageClientAuth, "system:node:n1"), master, false},
		{"a master is no node", ca.master(), peer, false},
	} {
		if err := ca.client(tc.from).Vouch(t.Context(), tc.to); (err == nil) != tc.ok {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}

// lacking is a master whose list of nodes lacks one.
type lacking string

func (lacking) Terms(string) (failover.Promise, bool) { return failover.Promise{}, true }

func (l lacking) Gone(node string) bool { return node == string(l) }

// The mutant is a master that has not learnt of the deletion.
func TestAMasterRefusesANodeThatIsGone(t *testing.T) {
	ca := newAuthority(t)
	n1 := ca.client(ca.node("n1"))
	for master, answers := range map[lacking]bool{"n1": false, "n2": true} {
		w := ca.serveAs(ca.master(), "", master)
		_, err := n1.Terms(t.Context(), w)
		if vouch := n1.Vouch(t.Context(), w); (err == nil) != answers || (vouch == nil) != answers {
			t.Errorf("without %s: the terms: %v; the heartbeat: %v", master, err, vouch)
		}
		must.Do(t, ca.client(ca.master()).ask(t.Context(), w, http.MethodGet, "/quiet/n1", new(time.Duration)))
	}
}

func TestAHeartbeatEndsTheQuiet(t *testing.T) {
	ca := newAuthority(t)
	peer, master := ca.serve(ca.node("n2"), "n2"), ca.client(ca.master())
	quiet := func(node string) (d time.Duration) {
		must.Do(t, master.ask(t.Context(), peer, http.MethodGet, "/quiet/"+node, &d))
		return d
	}
	quiet("n1") // it has started
	began := time.Now()
	must.Do(t, ca.client(ca.node("n1")).Vouch(t.Context(), peer))
	if d := quiet("n1"); d > time.Since(began) || quiet("n3") <= d {
		t.Errorf("quiet for %v", d)
	}
	one := failover.Quorum{Need: 1, Witnesses: []failover.Witness{peer}}
	gone := failover.Quorum{Need: 1, Witnesses: []failover.Witness{{Node: "n3", Address: peer.Address}}}
	if master.Kept(t.Context(), "n1", failover.Promise{Seconds: 3600, Masters: one, Peers: one}) || master.Kept(t.Context(), "n1", failover.Promise{Seconds: 1, Masters: gone, Peers: gone}) {
		t.Error("a recent heartbeat, or no answer, is a proof")
	}
}

// BenchmarkHeartbeats reports the share of a core that a master and all nodes together spend on a heartbeat a second.
func BenchmarkHeartbeats(b *testing.B) {
	for _, nodes := range []int{100, 1000} {
		b.Run(fmt.Sprint(nodes, " nodes"), func(b *testing.B) {
			ca := newAuthority(b)
			master, clients := ca.serve(ca.master(), ""), []*Client{}
			for i := range nodes {
				clients = append(clients, ca.client(ca.node(fmt.Sprint(i))))
				must.Do(b, clients[i].Vouch(b.Context(), master))
			}
			var before, after syscall.Rusage
			_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before)
			for b.Loop() {
				for _, c := range clients {
					must.Do(b, c.Vouch(b.Context(), master))
				}
			}
			_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
			cpu := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
			b.ReportMetric(100*float64(cpu)/float64(b.N)/float64(time.Second), "%core")
		})
	}
}
