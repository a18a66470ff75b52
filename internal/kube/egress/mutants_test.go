package egress

import (
	"bufio"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// rules are the decisions on which safety rests.
type rules struct {
	node    func(pkix.Name) (string, bool)
	master  func(pkix.Name) bool
	trusted func([][]*x509.Certificate, []*x509.Certificate, time.Time) bool
	has     func(Ranges, string) bool
	hello   func(*bufio.Reader) []byte
}

// broken returns what r gets wrong.
func (r rules) broken() (wrong []string) {
	want := func(what string, ok bool) {
		if !ok {
			wrong = append(wrong, what)
		}
	}
	isNode := func(name string, groups ...string) bool {
		_, ok := r.node(pkix.Name{CommonName: name, Organization: groups})
		return ok
	}
	want("a node is one", isNode("system:node:w1", "system:nodes"))
	want("a user with a node's name is none", !isNode("system:node:w1", "developers"))
	want("a user in the nodes' group is none", !isNode("alice", "system:nodes"))
	want("an API server is a master", r.master(pkix.Name{CommonName: "kube-apiserver"}))
	want("a node called kubernetes is none", !r.master(pkix.Name{CommonName: "system:node:kubernetes"}))

	old, next := &x509.Certificate{Raw: []byte("old")}, &x509.Certificate{Raw: []byte("next")}
	chains := [][]*x509.Certificate{{{NotAfter: epoch}, old}}
	want("trust lasts during a rotation", r.trusted(chains, []*x509.Certificate{next, old}, epoch.Add(-1)))
	want("trust ends with the CA", !r.trusted(chains, []*x509.Certificate{next}, epoch.Add(-1)))
	want("trust ends with the certificate", !r.trusted(chains, []*x509.Certificate{old}, epoch.Add(1)))

	for target, in := range map[string]bool{
		service: true, service6: true, "[::ffff:198.51.100.7]:1": true,
		"198.51.101.7:443": false, "198.51.100.7": false, "198.51.100.7.example:443": false, "[2001:db8::7%eth0]:443": false, "": false,
	} {
		want("the range of "+target, r.has(testRanges, target) == in)
	}

	const hello = "\x16\x03\x01\x00\x02hi"
	for text, again := range map[string]string{
		hello + ", more": hello, hello[:6]: "", hello[:2]: "",
		"\x17" + hello[1:]: "", "POST / HTTP/1.1\r\n\r\n": "", "\x16\x03\x01\xff\xff" + strings.Repeat("x", 0xffff): "",
	} {
		from := bufio.NewReader(strings.NewReader(text))
		got := string(r.hello(from))
		want("only a hello is sent twice, and no byte is lost", got == again && got+string(must(io.ReadAll(from))) == text)
	}
	return wrong
}

func TestMutantsAreCaught(t *testing.T) {
	right := rules{nodeOf, isMaster, trusted, Ranges.has, readHello}
	if wrong := right.broken(); len(wrong) > 0 {
		t.Fatalf("the real rules: %q", wrong)
	}
	for name, mutate := range map[string]func(*rules){
		"a name makes a node": func(r *rules) {
			r.node = func(s pkix.Name) (string, bool) { s.Organization = []string{nodesGroup}; return nodeOf(s) }
		},
		"a group makes a node": func(r *rules) {
			r.node = func(s pkix.Name) (string, bool) { s.CommonName = nodePrefix + s.CommonName; return nodeOf(s) }
		},
		"any server is a master": func(r *rules) { r.master = func(pkix.Name) bool { return true } },
		"a retired CA stays trusted": func(r *rules) {
			r.trusted = func(chains [][]*x509.Certificate, cas []*x509.Certificate, now time.Time) bool {
				return trusted(chains, slices.Concat(cas, chains[0]), now)
			}
		},
		"certificates do not expire": func(r *rules) {
			r.trusted = func(chains [][]*x509.Certificate, cas []*x509.Certificate, _ time.Time) bool {
				return trusted(chains, cas, time.Time{})
			}
		},
		"any address is dialled": func(r *rules) {
			r.has = func(_ Ranges, target string) bool { _, err := netip.ParseAddrPort(target); return err == nil }
		},
		"host names are dialled": func(r *rules) {
			r.has = func(in Ranges, target string) bool {
				_, err := netip.ParseAddrPort(target)
				return err != nil || in.has(target)
			}
		},
		"whatever comes first is sent twice": func(r *rules) { r.hello = func(from *bufio.Reader) []byte { return must(io.ReadAll(from)) } },
	} {
		mutant := right
		if mutate(&mutant); len(mutant.broken()) == 0 {
			t.Errorf("not caught: %s", name)
		}
	}
}
