//go:build linux

package pods

import (
	"encoding/binary"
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
	filterName = "hactl-vxlan"
	// podBridge is that of the add-on's CNI configuration.
	podBridge = "cni0"
	// elementsPerMessage is within the 64 KiB of a netlink attribute.
	elementsPerMessage = 500
)

// filter is the nftables table that closes the pod network. For each device it has these rules:
//
//	input:    udp  payload @secrets  iif . saddr != @senders  update @paths @detours;  udp dport PORT  jump DEVICE
//	DEVICE:   vni != VNI  return;  iif . saddr @senders  return;  update @detours;
//	          iif . saddr @paths  return;  a ping for the node  return;  drop
//	forward:  iifname cni0  udp dport PORT  oif . daddr @senders  drop
//
// Other overlays on that port pass, and so do the probes of hactl apply. Pods must not send to it, because they
// would get their node's address. What passes is still subject to the host's firewall.
type filter struct {
	owned
	input, forward *nftables.Chain
	sets, paths    map[int]*nftables.Set // of senders, announced and learned; by the bits of an address
	secrets        *nftables.Set
	detours        *nftables.Set
	pinged         time.Time // all peers
	met            map[peer]time.Time
	devices        []device
	senders        map[sender]bool
}

// newFilter creates a table that drops nothing.
func newFilter() (*filter, error) {
	table, err := newOwned(filterName, nftables.TableFamilyINet)
	if err != nil {
		return nil, err
	}
	f := &filter{owned: table, sets: map[int]*nftables.Set{}, paths: map[int]*nftables.Set{}, met: map[peer]time.Time{}}
	f.input = f.chain("input", nftables.ChainTypeFilter, nftables.ChainHookInput, -10)
	f.forward = f.chain("forward", nftables.ChainTypeFilter, nftables.ChainHookForward, -10)
	for bits, address := range map[int]nftables.SetDatatype{32: nftables.TypeIPAddr, 128: nftables.TypeIP6Addr} {
		// Without an ID, package nftables would count in a variable that the diversion uses, too.
		key := nftables.MustConcatSetType(nftables.TypeIFIndex, address)
		f.sets[bits] = &nftables.Set{Table: f.table, ID: uint32(bits), Name: "senders-" + address.Name, KeyType: key}
		f.paths[bits] = &nftables.Set{
			Table: f.table, ID: uint32(bits + 1), Name: "paths-" + address.Name, KeyType: key, Dynamic: true, HasTimeout: true, Timeout: pathLasts,
		}
		err = errors.Join(err, f.conn.AddSet(f.sets[bits], nil), f.conn.AddSet(f.paths[bits], nil))
	}
	// An IPv6 address is nftables' type for 16 bytes.
	f.secrets = &nftables.Set{Table: f.table, ID: 1, Name: "secrets", KeyType: nftables.TypeIP6Addr, HasTimeout: true, Timeout: secretLasts}
	f.detours = &nftables.Set{Table: f.table, ID: 2, Name: "detours", KeyType: nftables.TypeNFProto, Dynamic: true, HasTimeout: true, Timeout: pathLasts}
	err = errors.Join(err, f.conn.AddSet(f.secrets, nil), f.conn.AddSet(f.detours, nil))
	f.learn()
	if err = errors.Join(err, f.conn.Flush()); err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

// admit lets only the senders reach the devices. The rules come last, so no sender's packet is ever dropped.
func (f *filter) admit(devices []device, senders map[sender]bool) error {
	if err := errors.Join(f.change(f.conn.SetAddElements, senders, f.senders), f.change(f.conn.SetDeleteElements, f.senders, senders)); err != nil {
		return err
	}
	f.senders = senders
	if slices.Equal(devices, f.devices) {
		return nil
	}
	f.conn.FlushTable(f.table)
	f.learn()
	for _, d := range devices {
		f.guard(d)
	}
	f.devices = devices
	return f.conn.Flush()
}

// change adds or deletes those of the senders that are not in except.
func (f *filter) change(do func(*nftables.Set, []nftables.SetElement) error, senders, except map[sender]bool) error {
	elements := map[int][]nftables.SetElement{}
	for s := range senders {
		if bits := s.address.BitLen(); !except[s] {
			elements[bits] = append(elements[bits], nftables.SetElement{Key: append(native(uint32(s.link)), s.address.AsSlice()...)})
		}
	}
	for bits, all := range elements {
		for some := range slices.Chunk(all, elementsPerMessage) {
			if err := errors.Join(do(f.sets[bits], some), f.conn.Flush()); err != nil {
				return err
			}
		}
	}
	return nil
}

// guard adds a device's rules to the next transaction.
func (f *filter) guard(d device) {
	verdict := func(kind expr.VerdictKind, chain string) []expr.Any {
		return []expr.Any{&expr.Verdict{Kind: kind, Chain: chain}}
	}
	drop := append([]expr.Any{&expr.Counter{}}, verdict(expr.VerdictDrop, "")...)
	chain := f.conn.AddChain(&nftables.Chain{Table: f.table, Name: fmt.Sprint("device-", d.index)})
	f.add(f.input, toPort(unix.IPPROTO_UDP, uint16(d.port)), verdict(expr.VerdictJump, chain.Name))
	f.add(chain, []expr.Any{ // a fragment that is too short for this is dropped below
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 12, Len: 3},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: binary.BigEndian.AppendUint32(nil, uint32(d.vni))[1:]},
	}, verdict(expr.VerdictReturn, ""))
	fromPods := []expr.Any{&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, equals([]byte(podBridge + "\x00"))}
	families, pass := []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}, verdict(expr.VerdictReturn, "")
	for _, family := range families {
		announced := []expr.Any{lookup(f.sets[family.BitLen()])}
		f.add(chain, loadSender(family, false), announced, pass)
		f.add(f.forward, toPort(unix.IPPROTO_UDP, uint16(d.port)), fromPods, loadSender(family, true), announced, drop)
	}
	f.add(chain, f.noteDetour())
	for _, family := range families {
		f.add(chain, loadSender(family, false), []expr.Any{lookup(f.paths[family.BitLen()])}, pass)
		f.add(chain, d.isPing(family), pass)
	}
	f.add(chain, drop)
}

// loadSender matches a packet of a family, and loads the interface and address that it comes from, or goes to.
func loadSender(family netip.Addr, destination bool) []expr.Any {
	protocol, link, address := byte(unix.NFPROTO_IPV4), expr.MetaKeyIIF, loadAddress(family, destination)
	if family.Is6() {
		protocol = unix.NFPROTO_IPV6
	}
	if destination {
		link = expr.MetaKeyOIF
	}
	address.DestRegister = unix.NFT_REG32_01
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, equals([]byte{protocol}), &expr.Meta{Key: link, Register: 1}, address}
}

func lookup(s *nftables.Set) expr.Any {
	return &expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID}
}
