package divert

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	name     = "hactl-adopt"
	priority = -110 // ahead of kube-proxy
	tcpSYN   = 0x02
)

// Set diverts new connections, also this machine's own, from those addresses that have the family of to.
func Set(to netip.AddrPort, from ...netip.AddrPort) error {
	var conn nftables.Conn
	table, destination := &nftables.Table{Name: name, Family: nftables.TableFamilyIPv4}, uint32(16)
	if to.Addr().Is6() {
		table.Family, destination = nftables.TableFamilyIPv6, 24
	}
	conn.FlushTable(conn.AddTable(table))
	for hookName, hook := range map[string]*nftables.ChainHook{"prerouting": nftables.ChainHookPrerouting, "output": nftables.ChainHookOutput} {
		chain := conn.AddChain(&nftables.Chain{Table: table, Name: hookName, Type: nftables.ChainTypeNAT, Hooknum: hook, Priority: nftables.ChainPriorityRef(priority)})
		for _, f := range from {
			if f.Addr().BitLen() != to.Addr().BitLen() {
				continue
			}
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: slices.Concat(
				opensConnection(),
				has(expr.PayloadBaseNetworkHeader, destination, f.Addr().AsSlice()),
				has(expr.PayloadBaseTransportHeader, 2, port(f)),
				[]expr.Any{
					&expr.Immediate{Register: 1, Data: to.Addr().AsSlice()},
					&expr.Immediate{Register: 2, Data: port(to)},
					&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(table.Family), RegAddrMin: 1, RegProtoMin: 2},
				},
			)})
		}
	}
	return commit(&conn)
}

// Lift lets new connections through again. Diverted ones go on: for them, the kernel needs the empty chains,
// and some rule that uses connection tracking.
func Lift() error {
	return change(func(conn *nftables.Conn, table *nftables.Table) {
		conn.FlushTable(table)
		unused := conn.AddChain(&nftables.Chain{Table: table, Name: "keep-tracking"})
		conn.AddRule(&nftables.Rule{Table: table, Chain: unused, Exprs: []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeySTATE}}})
	})
}

// Remove deletes the table, which may break diverted connections.
func Remove() error { return change((*nftables.Conn).DelTable) }

// change does nothing if there is no table.
func change(do func(*nftables.Conn, *nftables.Table)) error {
	var conn nftables.Conn
	tables, _ := conn.ListTables() // without nftables, Set has failed too
	for _, table := range tables {
		if table.Name == name {
			do(&conn, table)
		}
	}
	return commit(&conn)
}

func commit(conn *nftables.Conn) error {
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("change the nftables table %s: %w", name, err)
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

func has(header expr.PayloadBase, offset uint32, data []byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: header, Offset: offset, Len: uint32(len(data))},
		&expr.Cmp{Register: 1, Data: data},
	}
}

func port(a netip.AddrPort) []byte { return binary.BigEndian.AppendUint16(nil, a.Port()) }
