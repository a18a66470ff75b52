//go:build linux

package pods

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/localnet"
)

const (
	// name is that of the nftables table and of the interface.
	name = "hactl-pods"
	// The packet mark. kube-proxy, portmap, Calico, Cilium and the AWS plugin use higher bits.
	mark, markMask = 0x68, 0x7f
	// metaTime is NFT_META_TIME_NS.
	metaTime = 30
)

// rules is the nftables table. Both hooks, prerouting for pods and output for the node, have two chains:
//
//	filter, priority -120:  [saddr PODS] daddr SERVICE tcp dport 443  set the mark
//	nat, priority -110:     marked, daddr SERVICE tcp dport 443       dnat to a target
//
// The node uses the first target, and pods the one that fallback finds. Service proxies have the priority
// -100. Their choice counts while there is no target.
type rules struct {
	owned
	podsNAT, nodeNAT *nftables.Chain
	fallback         fallback
	service          netip.AddrPort
	targets          []netip.AddrPort
}

// newRules creates a table without a target. It has no effect after the time until; zero: no limit.
func newRules(table string, cfg Config, until time.Time) (*rules, error) {
	service, family := cfg.Service, nftables.TableFamilyIPv4
	if service.Addr().Is6() {
		family = nftables.TableFamilyIPv6
	}
	r := &rules{service: service}
	var err error
	if r.owned, err = newOwned(table, family); err != nil {
		return nil, err
	}
	if r.fallback, err = newFallback(r.conn, r.table, service.Addr()); err != nil {
		return nil, errors.Join(err, r.close())
	}
	pods := r.chain("mark-prerouting", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -120)
	for _, p := range cfg.From {
		if p.Addr().BitLen() == service.Addr().BitLen() {
			r.add(pods, r.toService(), address(p, false), before(until), setMark())
		}
	}
	r.add(pods, r.toService(), r.fallback.answered())
	// Replies are marked for filters that check the reverse path, such as firewalld's.
	r.add(pods, []expr.Any{&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, equals([]byte(name + "\x00"))}, setMark())
	r.add(r.chain("mark-output", nftables.ChainTypeFilter, nftables.ChainHookOutput, -120), r.toService(), before(until), setMark())
	r.podsNAT = r.chain("nat-prerouting", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, -110)
	r.nodeNAT = r.chain("nat-output", nftables.ChainTypeNAT, nftables.ChainHookOutput, -110)
	if err := r.conn.Flush(); err != nil {
		return nil, errors.Join(err, r.close())
	}
	return r, nil
}

// point addresses new connections to the targets, if there are any.
func (r *rules) point(targets []netip.AddrPort) error {
	if slices.Equal(targets, r.targets) {
		return nil
	}
	r.conn.FlushChain(r.podsNAT)
	r.conn.FlushChain(r.nodeNAT)
	if len(targets) > 0 {
		r.add(r.nodeNAT, r.toService(), isMarked(), dnat(targets[0]))
		for _, rule := range r.fallback.rules(targets) {
			r.add(r.podsNAT, r.toService(), isMarked(), rule)
		}
	}
	if err := r.conn.Flush(); err != nil {
		return fmt.Errorf("change the nftables table %s: %w", r.table.Name, err)
	}
	r.targets = targets
	return nil
}

// addTo makes the table last as long as the fdStore.
func (r *rules) addTo(p fdStore) error {
	return localnet.Control(r.socket, func(fd int) error { return p.addFD(kindRules, uintptr(fd)) })
}

func (r *rules) toService() []expr.Any {
	a := r.service.Addr()
	return append(address(netip.PrefixFrom(a, a.BitLen()), true), toPort(unix.IPPROTO_TCP, r.service.Port())...)
}

func toPort(protocol byte, port uint16) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, equals([]byte{protocol}),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		equals(binary.BigEndian.AppendUint16(nil, port)),
	}
}

// address matches a packet whose source, or destination, is in p.
func address(p netip.Prefix, destination bool) []expr.Any {
	load := loadAddress(p.Addr(), destination)
	return []expr.Any{
		load,
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: load.Len, Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen()), Xor: make([]byte, load.Len)},
		equals(p.Masked().Addr().AsSlice()),
	}
}

// loadAddress loads the source, or destination, of a packet that has the family of like.
func loadAddress(like netip.Addr, destination bool) *expr.Payload {
	size, offset := uint32(4), uint32(12)
	if like.Is6() {
		size, offset = 16, 8
	}
	if destination {
		offset += size
	}
	return &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: size}
}

func dnat(to netip.AddrPort) []expr.Any {
	family := uint32(unix.NFPROTO_IPV4)
	if to.Addr().Is6() {
		family = unix.NFPROTO_IPV6
	}
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: to.Addr().AsSlice()},
		&expr.Immediate{Register: 2, Data: binary.BigEndian.AppendUint16(nil, to.Port())},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: family, RegAddrMin: 1, RegProtoMin: 2},
	}
}

// before matches until a time; zero: always.
func before(t time.Time) []expr.Any {
	if t.IsZero() {
		return nil
	}
	return []expr.Any{
		&expr.Meta{Key: metaTime, Register: 1},
		&expr.Byteorder{SourceRegister: 1, DestRegister: 1, Op: expr.ByteorderHton, Len: 8, Size: 8},
		&expr.Cmp{Op: expr.CmpOpLt, Register: 1, Data: binary.BigEndian.AppendUint64(nil, uint64(t.UnixNano()))},
	}
}

func isMarked() []expr.Any { return append(loadMark(markMask, 0), equals(native(mark))) }

func setMark() []expr.Any {
	return append(loadMark(^uint32(markMask), mark), &expr.Meta{Key: expr.MetaKeyMARK, Register: 1, SourceRegister: true})
}

func loadMark(and, xor uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: native(and), Xor: native(xor)},
	}
}

func equals(data []byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data} }

func native(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }
