package adopt

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	divertTable    = "hactl-adopt"
	divertPriority = -110 // ahead of kube-proxy
	tcpSYN         = 0x02
)

// divert sends new TCP connections, also this machine's own, from each key of routes to its value, which has the
// same family. Other addresses are no longer diverted, but their connections go on. The nftables tables outlast
// the process, but not a reboot.
func divert(routes map[netip.AddrPort]netip.AddrPort) error {
	return errors.Join(divertFamily(nftables.TableFamilyIPv4, routes), divertFamily(nftables.TableFamilyIPv6, routes))
}

// divertFamily changes one family's table, since a kernel may lack the other family.
func divertFamily(family nftables.TableFamily, routes map[netip.AddrPort]netip.AddrPort) error {
	var rules [][]expr.Any
	for from, to := range routes {
		if from.Addr().Is6() == (family == nftables.TableFamilyIPv6) {
			rules = append(rules, divertRule(family, from, to))
		}
	}
	var conn nftables.Conn
	if len(rules) == 0 && !slices.ContainsFunc(divertTables(&conn), func(t *nftables.Table) bool { return t.Family == family }) {
		return nil
	}
	table := conn.AddTable(&nftables.Table{Name: divertTable, Family: family})
	conn.FlushTable(table)
	for hookName, hook := range map[string]*nftables.ChainHook{"prerouting": nftables.ChainHookPrerouting, "output": nftables.ChainHookOutput} {
		chain := conn.AddChain(&nftables.Chain{
			Table: table, Name: hookName, Type: nftables.ChainTypeNAT, Hooknum: hook, Priority: nftables.ChainPriorityRef(divertPriority),
		})
		for _, exprs := range rules {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: exprs})
		}
	}
	// For connections that were diverted, the kernel needs those chains, and some rule that uses connection tracking.
	unused := conn.AddChain(&nftables.Chain{Table: table, Name: "keep-tracking"})
	conn.AddRule(&nftables.Rule{Table: table, Chain: unused, Exprs: []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeySTATE}}})
	return flushTables(&conn)
}

func divertRule(family nftables.TableFamily, from, to netip.AddrPort) []expr.Any {
	destination := uint32(16) // the offset of the destination address in the IP header
	if family == nftables.TableFamilyIPv6 {
		destination = 24
	}
	return slices.Concat(
		opensConnection(),
		payloadIs(expr.PayloadBaseNetworkHeader, destination, from.Addr().AsSlice()),
		payloadIs(expr.PayloadBaseTransportHeader, 2, portBytes(from)),
		[]expr.Any{
			&expr.Immediate{Register: 1, Data: to.Addr().AsSlice()},
			&expr.Immediate{Register: 2, Data: portBytes(to)},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(family), RegAddrMin: 1, RegProtoMin: 2},
		},
	)
}

// undivert deletes the tables, which may break diverted connections.
func undivert() error {
	var conn nftables.Conn
	for _, table := range divertTables(&conn) {
		conn.DelTable(table)
	}
	return flushTables(&conn)
}

// divertTables returns the tables that divert has made.
func divertTables(conn *nftables.Conn) []*nftables.Table {
	all, _ := conn.ListTables() // without nftables, divert has failed too
	return slices.DeleteFunc(all, func(t *nftables.Table) bool { return t.Name != divertTable })
}

func flushTables(conn *nftables.Conn) error {
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("change the nftables table %s: %w", divertTable, err)
	}
	return nil
}

// opensConnection matches a SYN. If tracking begins with this table, the kernel takes old connections for new.
func opensConnection() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Register: 1, Data: []byte{unix.IPPROTO_TCP}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 13, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{tcpSYN}, Xor: []byte{0}},
		&expr.Cmp{Register: 1, Data: []byte{tcpSYN}},
	}
}

func payloadIs(header expr.PayloadBase, offset uint32, data []byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: header, Offset: offset, Len: uint32(len(data))},
		&expr.Cmp{Register: 1, Data: data},
	}
}

func portBytes(a netip.AddrPort) []byte { return binary.BigEndian.AppendUint16(nil, a.Port()) }
