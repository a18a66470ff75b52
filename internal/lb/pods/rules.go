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
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/localnet"
)

const (
	// name is that of the nftables table and of the interface.
	name = "hactl-pods"
	// The packet mark. kube-proxy, portmap, Calico, Cilium and the AWS plugin use higher bits.
	mark, markMask = 0x68, 0x7f
	// tableOwner is NFT_TABLE_F_OWNER: only the socket that created the table can change it, and the
	// table ends with that socket.
	tableOwner = 2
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
	conn             *nftables.Conn
	socket           *netlink.Conn // conn's
	table            *nftables.Table
	podsNAT, nodeNAT *nftables.Chain
	fallback         fallback
	service          netip.AddrPort
	targets          []netip.AddrPort
}

// newRules creates a table without a target. It has no effect after the time until; zero: no limit.
func newRules(table string, cfg Config, until time.Time) (*rules, error) {
	service := cfg.Service
	r := &rules{service: service, table: &nftables.Table{Name: table, Family: nftables.TableFamilyIPv4}}
	if service.Addr().Is6() {
		r.table.Family = nftables.TableFamilyIPv6
	}
	var err error
	r.conn, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error { r.socket = c; return nil }))
	if err != nil {
		return nil, err
	}
	if err := createOwned(r.socket, r.table); err != nil {
		return nil, errors.Join(err, r.close())
	}
	if r.fallback, err = newFallback(r.conn, r.table, service.Addr()); err != nil {
		return nil, errors.Join(err, r.close())
	}
	chain := func(name string, kind nftables.ChainType, hook *nftables.ChainHook, priority nftables.ChainPriority) *nftables.Chain {
		return r.conn.AddChain(&nftables.Chain{Table: r.table, Name: name, Type: kind, Hooknum: hook, Priority: &priority})
	}
	pods := chain("mark-prerouting", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -120)
	for _, p := range cfg.From {
		if p.Addr().BitLen() == service.Addr().BitLen() {
			r.add(pods, r.toService(), address(p, false), before(until), setMark())
		}
	}
	r.add(pods, r.toService(), r.fallback.answered())
	// Replies are marked for filters that check the reverse path, such as firewalld's.
	r.add(pods, []expr.Any{&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, equals([]byte(name + "\x00"))}, setMark())
	r.add(chain("mark-output", nftables.ChainTypeFilter, nftables.ChainHookOutput, -120), r.toService(), before(until), setMark())
	r.podsNAT = chain("nat-prerouting", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, -110)
	r.nodeNAT = chain("nat-output", nftables.ChainTypeNAT, nftables.ChainHookOutput, -110)
	if err := r.conn.Flush(); err != nil {
		return nil, errors.Join(err, r.close())
	}
	return r, nil
}

// createOwned creates a table with the flag tableOwner, which package nftables does not send.
func createOwned(socket *netlink.Conn, t *nftables.Table) error {
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_TABLE_NAME, Data: []byte(t.Name + "\x00")},
		{Type: unix.NFTA_TABLE_FLAGS, Data: binary.BigEndian.AppendUint32(nil, tableOwner)},
	})
	if err != nil {
		return err
	}
	batch := []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES}
	if _, err := socket.SendMessages([]netlink.Message{
		{Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_BEGIN, Flags: netlink.Request}, Data: batch},
		{
			Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWTABLE, Flags: netlink.Request | netlink.Acknowledge | netlink.Create},
			Data:   append([]byte{byte(t.Family), unix.NFNETLINK_V0, 0, 0}, attributes...),
		},
		{Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_END, Flags: netlink.Request}, Data: batch},
	}); err != nil {
		return err
	}
	_, err = socket.Receive()
	return err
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

// close removes the table.
func (r *rules) close() error { return r.conn.CloseLasting() }

func (r *rules) add(c *nftables.Chain, parts ...[]expr.Any) {
	r.conn.AddRule(&nftables.Rule{Table: r.table, Chain: c, Exprs: slices.Concat(parts...)})
}

func (r *rules) toService() []expr.Any {
	a := r.service.Addr()
	return append(address(netip.PrefixFrom(a, a.BitLen()), true),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, equals([]byte{unix.IPPROTO_TCP}),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		equals(binary.BigEndian.AppendUint16(nil, r.service.Port())),
	)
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
