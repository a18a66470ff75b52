//go:build linux

package pods

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/sleep"
)

// A node cannot tell from its own settings where another's packets arrive, or what a NAT makes of their source. So it
// pings the others through the pod network with a secret, and admits the interface and address that bring the secret back.
// The pings only go on while VXLAN takes a detour, which is a path that is not announced.
const (
	secretLasts = 10 * time.Second
	// pathLasts is how long a path stays admitted without a new answer.
	pathLasts = 90 * time.Second
	// A new peer may have no route back yet, so it gets pings for a while.
	greetFor, greetEvery = 5 * time.Second, time.Second
)

// peer is another node's address in the pod network, and the device that leads there.
type peer struct {
	link    int
	address netip.Addr
}

// survey learns the paths before the filter drops anything, since the node may have traffic already.
func (f *filter) survey(ctx context.Context, senders map[sender]bool, peers map[peer]bool) error {
	err := f.admit(nil, senders)
	for range 3 { // a ping can be lost
		err = errors.Join(err, f.ping(peers))
		sleep.For(ctx, time.Second/3)
	}
	return err
}

// due returns the peers that are new, and when to ask again. While there are detours, it returns all peers once in a period.
func (f *filter) due(peers map[peer]bool, period time.Duration) (due map[peer]bool, next time.Duration) {
	due, next = map[peer]bool{}, period
	maps.DeleteFunc(f.met, func(p peer, _ time.Time) bool { return !peers[p] })
	for p := range peers {
		if f.met[p].IsZero() {
			f.met[p] = time.Now()
		}
		if time.Since(f.met[p]) < greetFor {
			due[p], next = true, min(period, greetEvery)
		}
	}
	if time.Since(f.pinged) >= period && f.hasDetours() {
		due, f.pinged = peers, time.Now()
	}
	if left := period - time.Since(f.pinged); left > 0 { // a reading in between must not put the next round off
		next = min(next, left)
	}
	return due, next
}

// hasDetours reports whether VXLAN may lately have arrived on a path that is not announced.
func (f *filter) hasDetours() bool {
	families, err := f.conn.GetSetElements(f.detours)
	return len(families) > 0 || err != nil
}

// noteDetour records the packet's family for hasDetours.
func (f *filter) noteDetour() []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, renew(f.detours)}
}

func renew(s *nftables.Set) expr.Any {
	return &expr.Dynset{SrcRegKey: 1, SetName: s.Name, SetID: s.ID, Operation: unix.NFT_DYNSET_OP_UPDATE}
}

// ping sends the peers an echo request with a new secret.
func (f *filter) ping(peers map[peer]bool) error {
	if len(peers) == 0 {
		return nil
	}
	echo := &icmp.Echo{Data: make([]byte, f.secrets.KeyType.Bytes)}
	rand.Read(echo.Data)
	err := errors.Join(f.conn.SetAddElements(f.secrets, []nftables.SetElement{{Key: echo.Data}}), f.conn.Flush())
	for p := range peers {
		if err == nil {
			err = p.ping(echo)
		}
	}
	return err
}

// ping has a socket of its own, since packets for dead nodes would fill a shared buffer.
func (p peer) ping(echo *icmp.Echo) error {
	family, level, hopLimit, kind := unix.AF_INET6, unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, icmp.Type(ipv6.ICMPTypeEchoRequest)
	var to unix.Sockaddr = &unix.SockaddrInet6{Addr: p.address.As16()}
	if p.address.Is4() {
		family, level, hopLimit, kind, to = unix.AF_INET, unix.IPPROTO_IP, unix.IP_TTL, ipv4.ICMPTypeEcho, &unix.SockaddrInet4{Addr: p.address.As4()}
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, kind.Protocol())
	if err != nil {
		return fmt.Errorf("open a socket for pings, which needs CAP_NET_RAW: %w", err)
	}
	defer unix.Close(fd)
	request, err := (&icmp.Message{Type: kind, Body: echo}).Marshal(nil)
	if err = errors.Join(err, unix.SetsockoptInt(fd, level, hopLimit, 1), unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, p.link)); err == nil {
		_ = unix.Sendto(fd, request, 0, to) // the peer may just have left
	}
	return err
}

// Where the inner packet's destination, Ethernet type and IP header are, counted from the outer UDP header.
const innerMAC, innerType, innerIP = 16, 28, 30

// learn adds the rules that record the answers' paths to the next transaction.
func (f *filter) learn() {
	for family, header := range map[netip.Addr]uint32{netip.IPv4Unspecified(): ipv4.HeaderLen, netip.IPv6Unspecified(): ipv6.HeaderLen} {
		senders, paths := f.sets[family.BitLen()], f.paths[family.BitLen()]
		f.add(f.input, []expr.Any{
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, equals([]byte{unix.IPPROTO_UDP}),
			loadUDP(innerIP+header+8, f.secrets.KeyType.Bytes), lookup(f.secrets),
		}, loadSender(family, false), []expr.Any{
			&expr.Lookup{SourceRegister: 1, SetName: senders.Name, SetID: senders.ID, Invert: true}, renew(paths),
		}, f.noteDetour())
	}
}

// isPing matches an echo request for the device whose hop limit is 1, so that it reaches no pod. It must pass from
// anywhere, or two nodes that have both restarted could never learn each other's path.
func (d device) isPing(family netip.Addr) []expr.Any {
	has := func(at uint32, data ...byte) []expr.Any {
		return []expr.Any{loadUDP(at, uint32(len(data))), equals(data)}
	}
	request := slices.Concat(has(innerType, 0x86, 0xdd), has(innerIP+6, unix.IPPROTO_ICMPV6, 1), has(innerIP+ipv6.HeaderLen, byte(ipv6.ICMPTypeEchoRequest)))
	if family.Is4() { // 0x45: a header without options
		request = slices.Concat(has(innerType, 0x08, 0x00, 0x45), has(innerIP+8, 1, unix.IPPROTO_ICMP), has(innerIP+ipv4.HeaderLen, byte(ipv4.ICMPTypeEcho)))
	}
	return append(has(innerMAC, []byte(d.mac)...), request...)
}

func loadUDP(offset, size uint32) expr.Any {
	return &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: size}
}
