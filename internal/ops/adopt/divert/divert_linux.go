package divert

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
	name     = "hactl-adopt"
	priority = -110 // ahead of kube-proxy
	tcpSYN   = 0x02
)

// Set diverts new connections, also this machine's own, from each key of routes to its value, which has the
// same family. Other addresses are no longer diverted, but their connections go on.
func Set(routes map[netip.AddrPort]netip.AddrPort) error {
	return errors.Join(set(nftables.TableFamilyIPv4, routes), set(nftables.TableFamilyIPv6, routes))
}

// set changes one family's table, since a kernel may lack the other family.
func set(family nftables.TableFamily, routes map[netip.AddrPort]netip.AddrPort) error {
	var rules [][]expr.Any
	for from, to := range routes {
		if from.Addr().Is6() == (family == nftables.TableFamilyIPv6) {
			rules = append(rules, rule(family, from, to))
		}
	}
	var conn nftables.Conn
	if len(rules) == 0 && !slices.ContainsFunc(tables(&conn), func(t *nftables.Table) bool { return t.Family == family }) {
		return nil
	}
	table := conn.AddTable(&nftables.Table{Name: name, Family: family})
	conn.FlushTable(table)
	for hookName, hook := range map[string]*nftables.ChainHook{"prerouting": nftables.ChainHookPrerouting, "output": nftables.ChainHookOutput} {
		chain := conn.AddChain(&nftables.Chain{Table: table, Name: hookName, Type: nftables.ChainTypeNAT, Hooknum: hook, Priority: nftables.ChainPriorityRef(priority)})
		for _, exprs := range rules {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: exprs})
		}
	}
	// For connections that were diverted, the kernel needs those chains, and some rule that uses connection tracking.
	unused := conn.AddChain(&nftables.Chain{Table: table, Name: "keep-tracking"})
	conn.AddRule(&nftables.Rule{Table: table, Chain: unused, Exprs: []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeySTATE}}})
	return commit(&conn)
}

func rule(family nftables.TableFamily, from, to netip.AddrPort) []expr.Any {
	destination := uint32(16) // its offset in the IP header
	if family == nftables.TableFamilyIPv6 {
		destination = 24
	}
	return slices.Concat(
		opensConnection(),
		has(expr.PayloadBaseNetworkHeader, destination, from.Addr().AsSlice()),
		has(expr.PayloadBaseTransportHeader, 2, port(from)),
		[]expr.Any{
			&expr.Immediate{Register: 1, Data: to.Addr().AsSlice()},
			&expr.Immediate{Register: 2, Data: port(to)},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(family), RegAddrMin: 1, RegProtoMin: 2},
		},
	)
}

// Remove deletes the tables, which may break diverted connections.
func Remove() error {
	var conn nftables.Conn
	for _, table := range tables(&conn) {
		conn.DelTable(table)
	}
	return commit(&conn)
}

// tables returns those that Set has made.
func tables(conn *nftables.Conn) []*nftables.Table {
	all, _ := conn.ListTables() // without nftables, Set has failed too
	return slices.DeleteFunc(all, func(t *nftables.Table) bool { return t.Name != name })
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
