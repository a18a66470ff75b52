//go:build linux

package pods

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	// usualPort is where the API is on most clusters, and so in most NetworkPolicies.
	usualPort = 6443
	// destinations is how many a pod tries in turn: two ports on each of three servers.
	destinations = 6
	// repeatedWithin is longer than the pauses between a connection's first SYNs.
	repeatedWithin = 10 * time.Second
	// dynsetDelete is NFT_DYNSET_OP_DELETE.
	dynsetDelete = 2
)

// atUsualPort returns the second address of a server, which only the relay has to listen on.
func atUsualPort(server netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(server.Addr(), usualPort)
}

// destination returns the i-th address that a pod tries. Its port does not depend on the servers, so a
// pod keeps its port when one is lost.
func destination(servers []netip.AddrPort, i int) netip.AddrPort {
	server := servers[i/2%len(servers)]
	if i%2 == 1 {
		return atUsualPort(server)
	}
	return server
}

// fallback finds, for each pod, a destination that its NetworkPolicies allow, without reading them.
//
// The kernel does not track a connection whose SYN was dropped, so the repeated SYN passes the nat chain
// again. The pod then moves on to the next destination, and stays there until that is dropped, too.
type fallback struct {
	service netip.Addr // for its family
	// For each destination, pods has the addresses that use it, and unanswered the addresses and ports that
	// have only sent a SYN to it. All other pods use the first destination, which has no set of pods.
	pods, unanswered [destinations]*nftables.Set
}

// newFallback adds the sets to the next transaction.
func newFallback(conn *nftables.Conn, table *nftables.Table, service netip.Addr) (f fallback, err error) {
	f.service = service
	address := nftables.TypeIPAddr
	if service.Is6() {
		address = nftables.TypeIP6Addr
	}
	set := func(name string, key nftables.SetDatatype, timeout time.Duration) *nftables.Set {
		// Some kernels only free deleted elements in a set that has the flag for timeouts.
		s := &nftables.Set{Table: table, Name: name, KeyType: key, Dynamic: true, HasTimeout: true, Timeout: timeout}
		err = errors.Join(err, conn.AddSet(s, nil))
		return s
	}
	for i := range destinations {
		f.unanswered[i] = set(fmt.Sprint("unanswered-", i), nftables.MustConcatSetType(address, nftables.TypeInetService), repeatedWithin)
		if i > 0 {
			f.pods[i] = set(fmt.Sprint("pods-", i), address, 0)
		}
	}
	return f, err
}

// rules returns those of the nat chain. What changes a set has a rule of its own, since a full set ends the rule.
func (f fallback) rules(servers []netip.AddrPort) (rules [][]expr.Any) {
	for i, sent := range f.unanswered {
		rules = append(rules, slices.Concat(f.isIn(sent),
			f.change(dynsetDelete, sent), f.change(dynsetDelete, f.pods[i]), f.change(unix.NFT_DYNSET_OP_ADD, f.pods[(i+1)%destinations])))
	}
	for i, pods := range slices.Backward(f.pods[:]) {
		rules = append(rules,
			slices.Concat(f.isIn(pods), f.change(unix.NFT_DYNSET_OP_ADD, f.unanswered[i])),
			slices.Concat(f.isIn(pods), dnat(destination(servers, i))))
	}
	return rules
}

// answered forgets a connection at its first packet that is no SYN, or the next one from the same port would
// look like a repetition.
func (f fallback) answered() []expr.Any {
	const flags, syn = 13, 2
	rule := []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flags, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{syn}, Xor: []byte{0}},
		equals([]byte{0}),
	}
	for _, sent := range f.unanswered {
		rule = append(rule, f.change(dynsetDelete, sent)...)
	}
	return rule
}

// isIn matches a packet whose source is in a set; nil: every packet.
func (f fallback) isIn(s *nftables.Set) []expr.Any {
	if s == nil {
		return nil
	}
	return append(f.loadKey(s), &expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID})
}

// change adds a packet's source to a set, or deletes it; nil: it does nothing.
func (f fallback) change(operation uint32, s *nftables.Set) []expr.Any {
	if s == nil {
		return nil
	}
	return append(f.loadKey(s), &expr.Dynset{SrcRegKey: 1, SetName: s.Name, SetID: s.ID, Operation: operation})
}

// loadKey loads the source address, followed by the port if the set's keys have one.
func (f fallback) loadKey(s *nftables.Set) []expr.Any {
	source := loadAddress(f.service, false)
	if s.KeyType.Bytes == source.Len {
		return []expr.Any{source}
	}
	return []expr.Any{source, &expr.Payload{DestRegister: unix.NFT_REG32_00 + source.Len/4, Base: expr.PayloadBaseTransportHeader, Len: 2}}
}
